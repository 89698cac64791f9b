//! Copies and moves of volumes to other remotes.

use anyhow::{Context as _, bail, ensure};
use reqwest::Response;
use serde::de::IgnoredAny;
use serde_json::json;
use shared_api::migration::Peer;
use shared_api::paths;
use shared_api::volumes::{CUSTOM, Volume, VolumePost, VolumesPost};

use super::Located;
use super::copy::{describe, find};
use crate::client::Upload;
use crate::client::migration::{Mode, Side, can_migrate, migrate};
use crate::commands::exports::{Backup, Format};

/// Creates or refreshes the copy that a request describes.
pub(super) async fn copy(
    source: &Located,
    new: &Located,
    request: &VolumesPost,
    mode: Option<Mode>,
) -> anyhow::Result<()> {
    let collection = new.at(&format!("{}/{CUSTOM}", paths::storage_volumes(&new.pool)));
    if !can_migrate(&source.client, &new.client).await? {
        return export_and_import(source, new, request, &collection).await;
    }
    let volume_only = request.source.volume_only;
    let offer = |target: Option<Peer>| {
        json!(VolumePost { migration: true, volume_only, target, ..VolumePost::default() })
    };
    let create = |peer: Option<Peer>| {
        json!(VolumesPost { source: request.source.clone().sent_by(peer), ..request.clone() })
    };
    let sender = Side { client: &source.client, path: source.path(), request: &offer };
    let receiver = Side { client: &new.client, path: collection, request: &create };
    migrate(&sender, &receiver, mode).await.map(drop)
}

/// Copies a volume without users with its snapshots, and then deletes the original.
pub(super) async fn relocate(
    source: &Located,
    new: &Located,
    mode: Option<Mode>,
) -> anyhow::Result<()> {
    ensure!(source.snapshot.is_none(), "Snapshots can only be moved with their volume");
    let original: Volume = source.client.get(&source.path()).await?;
    ensure!(original.used_by.is_empty(), "The storage volume is still in use");
    let backups = source.at(&paths::storage_volume_backups(&source.pool, &source.volume));
    let backups: Vec<String> = source.client.get(&backups).await?;
    ensure!(
        backups.is_empty(),
        "Stored backups cannot move to another remote; delete those of the storage volume first"
    );
    copy(source, new, &describe(source, &new.volume).await?, mode).await?;
    let deleted = source.client.delete(&source.path()).await;
    deleted.context("The volume was copied, but the original was not deleted")
}

/// Passes a backup from one server to the other, which also works with LXD.
async fn export_and_import(
    source: &Located,
    new: &Located,
    request: &VolumesPost,
    collection: &str,
) -> anyhow::Result<()> {
    ensure!(
        source.snapshot.is_none(),
        "Snapshots cannot be copied from or to LXD; copy the snapshot to a volume first"
    );
    // Otherwise, the server would report errors after it has received everything.
    let _: IgnoredAny = new.client.get(&paths::storage_pool(&new.pool)).await?;
    match find(&new.client, &new.path()).await? {
        None => {}
        Some(_) if request.source.refresh => {
            bail!("Copies cannot be refreshed from or to LXD")
        }
        Some(_) => bail!("Volume by that name already exists"),
    }
    let import = async |file: Response| {
        let upload = Upload::relay(file).named(&new.volume);
        let answer = new.client.upload(collection, &upload, "Copying the storage volume").await?;
        new.client.finish(&answer).await.map(drop)
    };
    let has_snapshots = !request.source.volume_only;
    Backup { has_snapshots, ..source.backup(Format::plain()) }.receive(import).await
}
