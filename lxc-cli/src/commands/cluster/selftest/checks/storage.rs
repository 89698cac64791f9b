//! The checks of custom volumes and snapshots.

use anyhow::Context as _;
use reqwest::Method;
use shared_api::instances::{InstancePut, InstanceSnapshotsPost};
use shared_api::paths;
use shared_api::projects::SELFTEST;
use shared_api::volumes::{CUSTOM, FILESYSTEM, VolumeSnapshotsPost, VolumesPost};

use super::Run;
use crate::commands::cluster::selftest::guest::Guest;
use crate::commands::cluster::selftest::plan::Storage;
use crate::commands::cluster::selftest::report::{Check, PlacedCheck};
use crate::commands::cluster::selftest::{map, wait};

const SNAPSHOT: &str = "selftest";

/// Creates and deletes a custom volume with a snapshot on each member.
pub(super) async fn volumes(run: &Run<'_>, pool: &Storage) {
    let checks = run.plan.online().enumerate().map(|(number, host)| {
        let subject = PlacedCheck::new(Check::Volume).in_pool(&pool.name).on(&host.name);
        run.journal.check(subject, volume(run, &pool.name, &host.name, number))
    });

    wait::all(checks).await;
}

/// Restores damaged data from a snapshot of the running instance.
pub(super) async fn snapshot(guest: &Guest<'_>) -> anyhow::Result<()> {
    let client = guest.client;
    let path = client.in_project(&paths::instance_snapshots(&guest.name), &[]);
    let request = InstanceSnapshotsPost { name: SNAPSHOT.to_owned(), ..Default::default() };
    client.run(Method::POST, &path, &request).await?;

    guest.damage_data().await?;

    let restore = InstancePut { restore: SNAPSHOT.to_owned(), ..InstancePut::default() };
    let restored = client.run(Method::PUT, &guest.url(&[]), &restore).await;
    restored.context("Failed to restore the snapshot")?;

    guest.verify().await
}

async fn volume(run: &Run<'_>, pool: &str, member: &str, number: usize) -> anyhow::Result<()> {
    let client = run.client;
    let url = |path: String| client.in_project(&path, &run.plan.target(member));

    // In a remote pool, the volumes of all members need different names.
    let name = format!("volume-{number}");
    let request = VolumesPost {
        config: map([(SELFTEST, client.project())]),
        name: name.clone(),
        kind: CUSTOM.to_owned(),
        content_type: FILESYSTEM.to_owned(),
        ..VolumesPost::default()
    };
    client.create(&url(paths::storage_volumes(pool)), &request).await?;

    let snapshot = VolumeSnapshotsPost { name: SNAPSHOT.to_owned(), ..Default::default() };
    let snapshots = url(paths::storage_volume_snapshots(pool, CUSTOM, &name));
    client.run(Method::POST, &snapshots, &snapshot).await?;

    client.delete(&url(paths::storage_volume(pool, CUSTOM, &name))).await
}
