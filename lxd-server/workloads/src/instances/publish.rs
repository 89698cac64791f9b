//! Images of instances and snapshots.

use super::{available_pool, lock_here, on_host};
use crate::data::exports::choose_compression;
use crate::data::reading::{LocalVolume, read_volumes};
use base::clock;
use base::id::TemporaryId;
use host::{facts, image, instance};
use lxd_member::access::{Action, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots;
use lxd_member::error::{Error, Result};
use lxd_member::operations::NewOperation;
use lxd_resources::images::{self, Alias, Upload};
use lxd_resources::model::allowances::Allowance;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::projects::Place;
use shared_api::config::{Map, machine};
use shared_api::exports::Compression;
use shared_api::images::{ImageMetadata, ImagePut, ImagesPost};
use shared_api::instances::application;
use shared_api::operations::Operation;
use std::path::Path;

/// The key with the default for [`ImagesPost::compression_algorithm`].
const COMPRESSION: &str = "images.compression_algorithm";

/// Creates an image with the files of a stopped instance of this member, or of one of its snapshots.
pub async fn publish(
    ctx: &Context,
    place: Place<'_>,
    mut request: ImagesPost,
) -> Result<Operation> {
    let source = &request.source;
    let project = if source.project.is_empty() { place.project } else { &source.project };
    authorize(place.who, Action::ManageBackups, &Object::instance(project, &source.name))?;
    let (name, snapshot) = match source.name.split_once('/') {
        Some((name, snapshot)) => (name, Some(snapshot.to_owned())),
        None => (source.name.as_str(), None),
    };
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    if let Some(snapshot) = &snapshot {
        let taken = ctx.db.read(|tx| snapshots::by_name(tx, found.row.id, snapshot)).await?;
        taken.ok_or_else(|| super::snapshots::missing(project, name, snapshot))?;
    }
    let profiles = request.image.profiles.as_deref().unwrap_or_default();
    ctx.db.read(|tx| images::find_profiles(tx, place.project, profiles)).await?;
    let compression =
        choose_compression(ctx, place.project, COMPRESSION, &request.compression_algorithm).await?;
    let task = NewOperation {
        description: "Downloading image".to_owned(),
        project: Some(place.project.to_owned()),
        may_cancel: true,
        ..NewOperation::default()
    };
    let ctx = ctx.clone();
    let who = place.who.clone();
    let project = place.project.to_owned();
    let operations = ctx.operations.clone();
    operations.spawn(task, move |progress| async move {
        let files = images::Files { rootfs: None, ..images::new_files(&ctx)? };
        let (locked, found) = progress.unless_cancelled(lock_here(&ctx, &found.row)).await??;
        let allowance = images::allowance(&ctx, &project).await?;
        if !request.image.properties.is_empty() {
            add_requirements(&found, &mut request.image.properties);
        }
        let file = &files.metadata;
        let packed = pack(&ctx, &found, snapshot, &request.image, &compression, file, &allowance);
        if let Err(error) = packed.await {
            let _ = std::fs::remove_file(&files.metadata);
            return Err(error);
        }
        // The instance does not have to wait for the copies of the image.
        drop(locked);

        let alias = |alias: &shared_api::images::ImageAlias| Alias {
            name: alias.name.clone(),
            description: alias.description.clone(),
            ..Alias::default()
        };
        let upload = Upload {
            files,
            filename: request.filename,
            public: request.image.public,
            properties: request.image.properties,
            aliases: request.aliases.iter().map(alias).collect(),
            profiles: request.image.profiles,
            fingerprint: String::new(),
            hashed: None,
        };
        images::import(&ctx, &who, &project, upload, &progress).await
    })
}

async fn pack(
    ctx: &Context,
    found: &Expanded,
    snapshot: Option<String>,
    request: &ImagePut,
    compression: &Compression,
    file: &Path,
    allowance: &Allowance,
) -> Result<()> {
    let is_running = ctx.runtime().is_running(found.row.id);
    if is_running && snapshot.is_none() {
        return Err(Error::invalid("Cannot export a running instance as an image"));
    }
    if snapshot.is_none() {
        super::exports::from_backup::read_complete(ctx, found.row.id).await?;
    }

    let owners = || instance::owners(&on_host(ctx, found)?).map_err(host_error);
    if !found.row.kind.has_block_disks() && owners()? != "[]" {
        let text = "Instances on this file system cannot be published, because it does not support \
                    idmapped mounts";
        return Err(Error::invalid(text));
    }
    let pool = available_pool(ctx, found).await?;
    let parts = [snapshot];
    let source = LocalVolume::instance(found.row.id, &found.row.project, &found.row.name);
    let packed =
        read_volumes(ctx, &source, &pool, &parts, TemporaryId::random(), async |volumes| {
            for volume in &volumes.directories() {
                let metadata = image::metadata(volume).map_err(host_error)?;
                let architecture = facts::architecture_name(found.row.architecture).to_owned();
                let mut metadata = ImageMetadata { architecture, ..describe(metadata, request) };
                add_requirements(found, &mut metadata.properties);
                let packed = image::pack(volume, &metadata, compression, file, allowance).await;
                packed.map_err(host_error)?;
            }
            Ok(())
        });
    Box::pin(packed).await
}

/// Returns the metadata of the image. Properties of the request replace all others.
fn describe(mut metadata: ImageMetadata, request: &ImagePut) -> ImageMetadata {
    metadata.creation_date = clock::now().as_second();
    metadata.expiry_date = request.expires_at.map_or(0, |expires| expires.as_second().max(0));
    if !request.properties.is_empty() {
        metadata.properties.clone_from(&request.properties);
    }
    metadata
}

/// Lets the instances of an image start like the machine or application from which it is published.
fn add_requirements(found: &Expanded, properties: &mut Map) {
    if found.row.kind.needs_hypervisor() {
        machine::describe_image(&found.config, properties);
    }
    if application::is_application(&found.config) {
        properties.insert("type".to_owned(), application::PROTOCOL.to_owned());
    }
}
