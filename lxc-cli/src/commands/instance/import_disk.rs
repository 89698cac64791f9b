//! `lxc import` of a disk, which becomes a virtual machine by way of a temporary image.

use std::path::Path;
use std::pin::pin;

use anyhow::{Context as _, bail};
use reqwest::Method;
use shared_api::images::ImagePut;
use shared_api::instances::{Instance, InstanceKind, InstancePut, InstanceSource, InstancesPost};
use shared_api::name::InstanceName;
use shared_api::paths;
use uuid::Uuid;

use super::overrides::Overrides;
use crate::client::{Client, is_missing};
use crate::commands::image::disk;
use crate::context::Context;

/// Creates a stopped machine with a request to the path `collection`.
pub(super) async fn run(
    ctx: &Context,
    client: &Client,
    collection: &str,
    file: &Path,
    name: &str,
    overrides: &Overrides,
) -> anyhow::Result<()> {
    // These mistakes are reported before the upload, which can take hours.
    name.parse::<InstanceName>()?;
    match client.get::<Instance>(&client.in_project(&paths::instance(name), &[])).await {
        Ok(_) => bail!("Instance \"{name}\" already exists"),
        Err(error) if is_missing(&error) => {}
        Err(error) => return Err(error),
    }
    let instance = overrides.apply(client, None, InstancePut::default()).await?;

    let comment = format!("Import {}", Uuid::new_v4());
    let fingerprint = disk::upload(client, file, &ImagePut::default(), &comment).await?;
    let image = client.in_project(&paths::image(&fingerprint), &[]);
    let request = InstancesPost {
        instance,
        name: name.to_owned(),
        source: InstanceSource {
            kind: "image".to_owned(),
            fingerprint: fingerprint.clone(),
            ..InstanceSource::default()
        },
        kind: InstanceKind::VirtualMachine.to_string(),
        ..InstancesPost::default()
    };

    let mut creation = pin!(async {
        let created = client.run(Method::POST, collection, &request).await;
        let deleted = client.run_delete(&image).await.map(drop);
        created.and(deleted.with_context(|| {
            format!("The instance was created, but the temporary image {fingerprint} remains")
        }))
    });

    // The server cannot cancel the creation, and only this client deletes the image.
    ctx.forwards_signals.set(true);
    tokio::select! {
        done = &mut creation => return done,
        Ok(()) = tokio::signal::ctrl_c() => {}
    }
    ctx.ui.note(format_args!(
        "Finishing the import; press Ctrl-C again to leave the temporary image {fingerprint} behind"
    ))?;
    tokio::select! {
        done = creation => done,
        Ok(()) = tokio::signal::ctrl_c() => Err(crate::error::Interrupted.into()),
    }
}
