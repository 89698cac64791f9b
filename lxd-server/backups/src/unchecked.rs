//! Backups whose upload has ended, but whose problems and sizes were never recorded.
//!
//! A run records a flaw under its own name before the upload, tags the snapshot with that name, and deletes this *mark* in
//! the transaction that records the checks. Marks also show the runs in progress. Without the database, such a backup is
//! recognised by its missing [notice](super::notices).

use super::access::Access;
use super::catalog::Entry;
use super::{locks, runs};
use lxd_member::context::Context;
use lxd_member::db::tables::backup_records::Record;
use lxd_member::db::tables::backup_targets;
use lxd_member::error::Result;
use shared_api::backups::Backup;

pub(super) const FLAW: &str = "It has not been checked for missing files";

/// Records the flaw for a backup, which is named by its id or by its run.
pub(super) async fn mark(ctx: &Context, access: &Access, name: &str) -> Result<()> {
    ctx.db.write_idempotent(|tx| backup_targets::add_flaw(tx, access.target.id, name, FLAW)).await
}

/// Returns the marks of runs that have ended.
pub(super) async fn ended_marks(ctx: &Context, access: &Access) -> Result<Vec<String>> {
    marks(ctx, access, |is_alive| !is_alive).await
}

/// Returns the marks of runs that are in progress.
pub(super) async fn running_marks(ctx: &Context, access: &Access) -> Result<Vec<String>> {
    marks(ctx, access, |is_alive| is_alive).await
}

/// Deletes the marks without a snapshot. Their runs must have ended before the entries were listed.
pub(super) async fn delete_unused_marks(
    ctx: &Context,
    access: &Access,
    mut marks: Vec<String>,
    entries: &[Entry],
) -> Result<()> {
    marks.retain(|name| entries.iter().all(|entry| entry.run != *name));

    for name in &marks {
        ctx.db
            .write_idempotent(|tx| backup_targets::delete_flaw(tx, access.target.id, name))
            .await?;
    }
    Ok(())
}

/// Returns whether a scheduled backup has followed the latest success in its object's record, which does not name it.
///
/// This finds unchecked backups without a mark: those of earlier releases, and those newer than a restored database.
pub(super) fn is_unrecorded(backup: &Backup, record: &Record) -> bool {
    backup.scheduled
        && Some(backup.created_at) > record.succeeded
        && record.backup.as_ref() != Some(&backup.id)
}

/// Returns the marks whose members answer, and whose runs are in a wanted state.
async fn marks(ctx: &Context, access: &Access, is_wanted: fn(bool) -> bool) -> Result<Vec<String>> {
    let flaws = ctx.db.read(|tx| backup_targets::flaws(tx, access.target.id)).await?;

    let mut found = Vec::new();
    for name in flaws.into_keys() {
        let Some(run) = locks::parse(ctx, &name) else { continue };
        if runs::is_alive(ctx, run).await.is_some_and(is_wanted) {
            found.push(name);
        }
    }
    Ok(found)
}
