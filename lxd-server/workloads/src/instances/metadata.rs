//! The metadata and templates of instances.

use super::on_host;
use super::shared;
use host::instance::metadata;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::Metadata;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::expand;
use lxd_resources::model::names::instance_url;
use serde::Deserialize;
use shared_api::config::{self, Map};
use shared_api::images::{ImageMetadata, ImageMetadataTemplate};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

/// A change of a part of the metadata. Missing fields and keys stay as they are.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MetadataPatch {
    architecture: Option<String>,
    creation_date: Option<i64>,
    expiry_date: Option<i64>,
    #[serde(deserialize_with = "config::lenient")]
    properties: Map,
    templates: BTreeMap<String, ImageMetadataTemplate>,
}

/// An instance of this member whose metadata is used.
struct MetadataOwner<'a> {
    ctx: &'a Context,
    who: &'a Caller,
    project: &'a str,
    name: &'a str,
    volume: PathBuf,
}

/// Returns the metadata of an instance of this member.
pub async fn get_metadata(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
) -> Result<ImageMetadata> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;
    let found = metadata::read(&subject.volume).context("read the metadata of the instance")?;
    subject.publish("instance-metadata-retrieved", None);
    Ok(found)
}

/// Changes the metadata of an instance of this member. `unchanged` fails if the client has seen another version.
pub async fn update_metadata(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    unchanged: impl Fn(&ImageMetadata) -> Result<()>,
    edit: Edit<ImageMetadata, MetadataPatch>,
) -> Result<()> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;

    let changes = &shared::state(ctx).metadata_turn;
    let _locked = changes.lock().await;

    let present = metadata::read(&subject.volume).context("read the metadata of the instance")?;
    unchanged(&present)?;

    match metadata::write(&subject.volume, &edit.apply(present, merge)).await {
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            return Err(Error::invalid(error).prefix("Invalid metadata"));
        }
        written => written.context("write the metadata of the instance")?,
    }
    subject.publish("instance-metadata-updated", None);
    Ok(())
}

fn merge(mut new: ImageMetadata, patch: MetadataPatch) -> ImageMetadata {
    new.architecture = patch.architecture.unwrap_or(new.architecture);
    new.creation_date = patch.creation_date.unwrap_or(new.creation_date);
    new.expiry_date = patch.expiry_date.unwrap_or(new.expiry_date);
    new.properties.extend(patch.properties);
    new.templates.extend(patch.templates);
    new
}

/// Returns the names of the templates of an instance of this member.
pub async fn list_templates(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
) -> Result<Vec<String>> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;
    metadata::templates(&subject.volume).context("list the templates of the instance")
}

/// Returns a template of an instance of this member.
pub async fn read_template(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    template: &str,
) -> Result<Vec<u8>> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;
    check_name(template)?;
    let text = match metadata::read_template(&subject.volume, template) {
        Err(error) if error.kind() == ErrorKind::InvalidData => return Err(Error::invalid(error)),
        text => text.context("read the template")?,
    };
    let text = text.ok_or_else(|| missing(template))?;
    subject.publish("instance-metadata-template-retrieved", Some(template));
    Ok(text)
}

/// Creates or replaces a template of an instance of this member.
pub async fn write_template(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    template: &str,
    text: &[u8],
) -> Result<()> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;
    check_name(template)?;
    metadata::write_template(&subject.volume, template, text)
        .await
        .context("write the template")?;
    subject.publish("instance-metadata-template-created", Some(template));
    Ok(())
}

/// Deletes a template of an instance of this member.
pub async fn delete_template(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    template: &str,
) -> Result<()> {
    let subject = MetadataOwner::find(ctx, who, project, name).await?;
    check_name(template)?;
    let deleted = metadata::delete_template(&subject.volume, template).await;
    if !deleted.context("delete the template")? {
        return Err(missing(template));
    }
    subject.publish("instance-metadata-template-deleted", Some(template));
    Ok(())
}

impl<'a> MetadataOwner<'a> {
    async fn find(
        ctx: &'a Context,
        who: &'a Caller,
        project: &'a str,
        name: &'a str,
    ) -> Result<Self> {
        let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
        super::require_root_disk(ctx, &found).await?;
        Ok(Self { ctx, who, project, name, volume: on_host(ctx, &found)?.volume })
    }

    fn publish(&self, event: &str, path: Option<&str>) {
        let context = path.map(|path| Metadata::from_iter([("path".to_owned(), path.into())]));
        let source = instance_url(self.project, self.name);
        self.ctx.events.lifecycle_in(self.project, event, source, self.who, context);
    }
}

fn check_name(template: &str) -> Result<()> {
    match metadata::is_template_name(template) {
        true => Ok(()),
        false => Err(Error::invalid("Invalid template filename")),
    }
}

fn missing(template: &str) -> Error {
    Error::not_found(format_args!("Template \"{template}\" not found"))
}
