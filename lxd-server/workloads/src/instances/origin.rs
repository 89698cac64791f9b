//! The origins of the root file systems of instances.

use super::copy;
use super::create::Draft;
use super::exports::Restored;
use crate::data::original::Original;
use crate::data::reading::parts;
use base::id::TemporaryId;
use host::image::{Disk, download};
use host::storage::Pool;
use host::storage::volumes::{self, BackupPart, Claim, Quota};
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots::{Saved, Snapshot};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Object;
use lxd_member::operations::Progress;
use lxd_resources::images::{self, Selector, Server};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::projects::Place;
use shared_api::instances::{InstanceKind, InstanceSource};

/// The origin of the root file system, as a client describes it.
#[derive(Clone, Debug)]
pub(super) enum RequestedOrigin {
    Image(Selector),
    Server(Server),
    Copy(copy::Wanted),
    Empty,
}

/// The origin of the root file system on this member.
pub(super) enum Origin {
    /// An image, by fingerprint.
    Image(String),
    Copy(Box<Original<Saved>>),
    Backup(Box<Restored>),
    /// An uploaded disk.
    Disk(Disk),
    Empty,
}

impl Origin {
    /// Returns the snapshots that the instance has from the beginning.
    pub(super) fn snapshots(&self) -> &[Snapshot] {
        match self {
            Self::Copy(original) => &original.snapshots,
            Self::Backup(backup) => &backup.snapshots,
            Self::Image(_) | Self::Disk(_) | Self::Empty => &[],
        }
    }

    /// Returns the length of an uploaded disk.
    pub(super) fn disk_bytes(&self) -> Option<u64> {
        if let Self::Disk(disk) = self { Some(disk.bytes) } else { None }
    }

    pub(super) async fn create_volume(
        &self,
        ctx: &Context,
        pool: &Pool,
        claim: &Claim,
        quota: Quota,
        id: TemporaryId,
    ) -> Result<()> {
        let origin = match self {
            Self::Copy(original) => return original.fetch(ctx, pool, claim).await,
            Self::Image(fingerprint) => {
                unpack_image(ctx, pool, fingerprint, quota).await?;
                volumes::Origin::Image(fingerprint)
            }
            Self::Backup(backup) => {
                let parts = parts(backup.snapshots.iter().map(|snapshot| &snapshot.name), None);
                let parts = parts.into_iter().map(|snapshot| BackupPart {
                    snapshot,
                    block_bytes: backup.disk_bytes,
                    ..BackupPart::default()
                });
                let parts = Vec::from_iter(parts);
                return backup.data.restore(pool, claim, &parts, quota, id).await;
            }
            Self::Disk(disk) => {
                let unpacked = volumes::unpack_disk(pool, claim, disk, quota, id);
                return Box::pin(unpacked).await.map_err(host_error);
            }
            Self::Empty => volumes::Origin::Empty,
        };
        volumes::create_volume(pool, claim, origin, id).await.map(drop).map_err(host_error)
    }
}

impl RequestedOrigin {
    pub(super) fn parse(source: &InstanceSource, place: &Place<'_>) -> Result<Self> {
        let InstanceSource { kind, alias, fingerprint, server, properties, .. } = source;
        match kind.as_str() {
            "none" => return Ok(Self::Empty),
            "image" => {}
            "copy" => return copy::Wanted::parse(source, place).map(Self::Copy),
            _ => return Err(Error::invalid(format_args!("Unknown source type {kind}"))),
        }
        let selector = match (alias.as_str(), fingerprint.as_str()) {
            ("", "") if properties.is_empty() => {
                return Err(Error::invalid(
                    "Must specify one of alias, fingerprint or properties for init from image",
                ));
            }
            ("", "") => Selector::Properties(properties.clone()),
            ("", fingerprint) => Selector::Fingerprint(fingerprint.to_owned()),
            (alias, _) => Selector::Alias(alias.to_owned()),
        };
        if server.is_empty() {
            // Only a fingerprint means the same image in every project.
            let is_foreign = !source.project.is_empty() && source.project != place.project;
            if is_foreign && !matches!(selector, Selector::Fingerprint(_)) {
                return Err(Error::invalid(
                    "\"source.project\" is not supported for local images; copy the image first",
                ));
            }
            return Ok(Self::Image(selector));
        }
        Ok(Self::Server(Server::of(source, None, place.who)))
    }

    /// Finds the origin. The files of an image are on this member afterwards.
    pub(super) async fn resolve(
        &self,
        ctx: &Context,
        draft: &Draft,
        progress: &Progress,
    ) -> Result<Origin> {
        if let Self::Copy(wanted) = self {
            return Ok(Origin::Copy(Box::new(wanted.find(ctx, draft.id, progress).await?)));
        }
        let kind = images::requested_kind(&draft.request.kind)?;
        let image = self.fetch_image(ctx, &draft.project, kind, progress).await?;
        Ok(image.map_or(Origin::Empty, Origin::Image))
    }

    /// Brings the files of the image to this member and returns its fingerprint, if the origin is an image. `kind`
    /// chooses between the images that a server has under one alias.
    pub(super) async fn fetch_image(
        &self,
        ctx: &Context,
        project: &str,
        kind: Option<InstanceKind>,
        progress: &Progress,
    ) -> Result<Option<String>> {
        let report = |done: download::Progress| images::report(progress, done);
        match self {
            Self::Empty | Self::Copy(_) => Ok(None),
            Self::Server(server) => {
                let server = &Server { kind, ..server.clone() };
                images::from_server(ctx, project, server, progress).await.map(Some)
            }
            Self::Image(selector) => {
                let image = ctx.db.read(|tx| images::find(tx, project, selector)).await?;
                images::fetch(ctx, &image.fingerprint, None, report).await?;
                Ok(Some(image.fingerprint))
            }
        }
    }
}

/// Unpacks an image of this member into a pool, unless the pool has it. `quota` is that of the instance that needs it.
pub(super) async fn unpack_image(
    ctx: &Context,
    pool: &Pool,
    fingerprint: &str,
    quota: Quota,
) -> Result<()> {
    let object = Object::named("image", &format!("{fingerprint} in {}", pool.name));
    let _unpacking = ctx.jobs.lock([object]).await;
    let files = images::files(ctx, fingerprint);
    let unpacked = volumes::unpack_image(pool, &files, fingerprint, quota, TemporaryId::random());
    Box::pin(unpacked).await.map_err(host_error)
}
