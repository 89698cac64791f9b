//! The checks of a backup target. All members open it, and one instance of each pool is restored from it.

use std::slice;

use anyhow::Context as _;
use reqwest::Method;
use shared_api::backups::{self, Reach, RestorePost, Selector};
use shared_api::paths;

use super::{Run, subject};
use crate::commands::cluster::selftest::guest::Guest;
use crate::commands::cluster::selftest::project;
use crate::commands::cluster::selftest::report::{Check, PlacedCheck, Status};

/// Returns whether all members can open the target. A backup needs that, because any member may have to delete it.
pub(super) async fn open_target(run: &Run<'_>) -> bool {
    let Some(target) = &run.plan.backup_target else { return false };
    run.journal.announce(&PlacedCheck::new(Check::BackupTarget));

    let reaches =
        run.client.get::<Vec<Reach>>(&paths::of_target(paths::TARGET_STATE, target)).await;
    let mut is_open = true;

    for host in run.plan.online() {
        let is_own = |reach: &&Reach| !run.plan.is_clustered || reach.member == host.name;
        let problem = match reaches.as_ref().map(|all| all.iter().find(is_own)) {
            Ok(Some(reach)) => reach.error.clone(),
            Ok(None) => "The member has not answered".to_owned(),
            Err(error) => error.to_string(),
        };

        let status = if problem.is_empty() { Status::Passed } else { Status::Failed };
        run.journal.note(PlacedCheck::new(Check::BackupTarget).on(&host.name), status, &problem);
        is_open &= problem.is_empty();
    }
    is_open
}

/// Backs up and restores one instance. Each further backup would cost a prune of the repository.
pub(super) async fn one(run: &Run<'_>, guests: &[Guest<'_>], is_open: bool) {
    let Some(target) = &run.plan.backup_target else { return };
    let Some(guest) = guests.iter().find(|guest| guest.is_usable()).or(guests.first()) else {
        return;
    };

    if !is_open {
        return run.skip(subject(Check::Backup, guest), Check::BackupTarget);
    }
    run.each(Check::Backup, slice::from_ref(guest), async |guest| {
        restore(run, guest, target).await
    })
    .await;
}

async fn restore(run: &Run<'_>, guest: &Guest<'_>, target: &str) -> anyhow::Result<()> {
    let client = run.client;
    let url = |template| client.in_project(&paths::of_target(template, target), &[]);
    let subject = backups::Subject {
        project: client.project().to_owned(),
        name: guest.name.clone(),
        ..backups::Subject::default()
    };

    // The record comes first, so that the cleanup of a killed run finds the backup.
    project::set(client, client.project(), project::BACKUP_TARGET, target).await?;
    client.run(Method::POST, &url(paths::TARGET_BACKUPS), &subject).await?;

    guest.damage_data().await?;
    guest.kill().await?;

    let source = Selector { subject, ..Selector::default() };
    let request = RestorePost { source, replace: true, start: true, ..RestorePost::default() };
    let restored = client.run(Method::POST, &url(paths::TARGET_RESTORE), &request).await;
    restored.context("Failed to restore the backup")?;

    guest.verify().await
}
