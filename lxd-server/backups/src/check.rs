//! Checks of repositories, and the record of their damage. Only a check that has read all data ends the damage.

use super::access::Access;
use super::catalog::{Entry, Listing};
use super::duties::{self, Occasion, Work};
use super::lineage::Lineage;
use super::{locks, report};
use futures::{FutureExt, TryFutureExt};
use host::restic::{self, DataSubset};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::new_id;
use lxd_member::db::tables::backup_records::{self, Damage, Key, Record};
use lxd_member::error::Result;
use lxd_member::operations::Progress;
use lxd_resources::model::member::cluster_id;
use shared_api::backups::Backup;
use shared_api::operations::Operation;

/// The result of a check.
pub(super) struct Verdict {
    part: DataSubset,
    pub damage: Option<Damage>,
}

/// Checks all data of a repository now.
pub async fn check(ctx: &Context, who: &Caller, target: &str) -> Result<Operation> {
    duties::request(ctx, who, Access::open(ctx, target).await?, Work::Check)
}

/// Checks the next part of a repository's data, or all of it on request, and finds the backups that damage affects.
pub(super) async fn run(
    ctx: &Context,
    access: &Access,
    occasion: Occasion,
    progress: &Progress,
) -> Result<Verdict> {
    let key = Key::of_checks(access.target.id);
    let record = ctx.db.read(|tx| backup_records::get(tx, key)).await?;

    // Known damage is read first, so that all data is only read once it seems to be repaired.
    let turn = record.damage.as_ref().and_then(|damage| damage.turn).unwrap_or(record.turn);
    let mut part = match occasion.is_scheduled() {
        true => DataSubset::of_turn(turn, access.settings.check_parts),
        false => DataSubset::ALL,
    };

    let mut found = read(ctx, access, part, progress).await?;
    if found.is_none() && record.damage.is_some() && part != DataSubset::ALL {
        part = DataSubset::ALL;
        found = read(ctx, access, part, progress).await?;
    }
    let Some(found) = found else { return Ok(Verdict { part, damage: None }) };

    report(progress, "Finding the affected backups");
    let turn = found.packs.first().and_then(|pack| DataSubset::turn_of(pack));
    let mut damage = Damage { files: found.files(), turn, ..Damage::default() };
    if let Err(error) = add_affected(ctx, access, &found, &mut damage).await {
        progress.check_cancelled()?;
        tracing::warn!("Failed to examine the backups in a damaged repository: {}", error.chain());
    }
    Ok(Verdict { part, damage: Some(damage) })
}

/// Passes on the result of reading a backup. If it has failed because of damage, that is recorded.
pub(super) async fn observe<T, E>(
    ctx: &Context,
    access: &Access,
    backup: &Backup,
    result: std::result::Result<T, E>,
) -> std::result::Result<T, E> {
    if result.is_ok() || access.repository.findings.take().is_none() {
        return result;
    }

    let key = Key::of_checks(access.target.id);
    let id = new_id();
    let recorded = ctx.db.write_idempotent(|tx| {
        let mut record = backup_records::get(tx, key)?;
        if record.damage.is_none() {
            // A check becomes due, and finds the extent of the damage.
            record.served = None;
        }
        add(record.damage.get_or_insert_default(), backup, &Lineage::read(tx)?);
        backup_records::store(tx, id, key, &record)
    });
    if let Err(error) = recorded.await {
        tracing::warn!("Failed to record the damage of a repository: {}", error.chain());
    }
    result
}

impl Verdict {
    /// Updates the record of the checks.
    pub(super) fn apply(&self, record: &mut Record) {
        if self.part == DataSubset::ALL {
            record.damage.clone_from(&self.damage);
            return;
        }

        record.turn = self.part.next_turn();
        if let Some(found) = self.damage.clone() {
            let known = record.damage.get_or_insert_default();
            known.files.extend(found.files);
            known.backups.extend(found.backups);
            known.objects.extend(found.objects);
            known.turn = found.turn.or(known.turn);
        }
    }
}

/// Returns the damage in the structure and in a part of the data. Backups only have to wait if there seems to be some.
async fn read(
    ctx: &Context,
    access: &Access,
    part: DataSubset,
    progress: &Progress,
) -> Result<Option<restic::Damage>> {
    report(progress, "Reading the data");
    if access.repository.check(part).await == Ok(None) {
        return Ok(None);
    }
    progress.check_cancelled()?;

    // Without a lock, a concurrent backup or prune can look like damage.
    report(progress, "Reading the data again, with a lock");
    let failed = |error| access.error(&error);
    let check = || access.repository.check_exclusively(part).map_err(failed).boxed();
    locks::retry(ctx, access, progress, check).await
}

/// Adds the backups that need damaged data, and deletes such first passes if possible, which no client can do.
async fn add_affected(
    ctx: &Context,
    access: &Access,
    found: &restic::Damage,
    damage: &mut Damage,
) -> Result<()> {
    let failed = |error| access.error(&error);
    let affected = access.repository.affected(found).await.map_err(failed)?;
    let Listing { entries, lineage } = access.list(ctx, &[]).await?;

    let mut first_passes = Vec::new();
    for id in affected {
        // A notice is only deleted with its backup.
        let is_affected = |entry: &&Entry| {
            entry.notice.iter().chain([&entry.backup.id]).any(|part| part.starts_with(&id))
        };
        match entries.iter().find(is_affected) {
            Some(Entry { backup, is_partial: false, .. }) => add(damage, backup, &lineage),
            Some(Entry { backup, .. }) if backup.cluster == cluster_id(ctx) => {
                first_passes.push(backup.id.clone());
            }
            _ => drop(damage.backups.insert(id, "an unknown object".to_owned())),
        }
    }

    match access.repository.forget(&first_passes).await {
        Err(restic::Error::AppendOnly) => {
            let unfinished = |id| (id, "an unfinished backup".to_owned());
            damage.backups.extend(first_passes.into_iter().map(unfinished));
            Ok(())
        }
        forgotten => forgotten.map_err(failed),
    }
}

/// Records that a backup and its object are affected by the damage.
fn add(damage: &mut Damage, backup: &Backup, lineage: &Lineage) {
    let subject = lineage.owner(backup).map_or(&backup.subject, |owner| &owner.subject);
    damage.backups.insert(backup.id.clone(), subject.to_string());
    damage.objects.insert(lineage.identity(backup));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intact_parts_rotate_and_do_not_end_known_damage() {
        let mut record = Record { damage: Some(Damage::default()), ..Record::default() };
        for expected in [1, 2, 0, 1] {
            Verdict { part: DataSubset::of_turn(record.turn, 3), damage: None }.apply(&mut record);
            assert_eq!(record.turn, expected);
            assert!(record.damage.is_some());
        }

        Verdict { part: DataSubset::ALL, damage: None }.apply(&mut record);
        assert_eq!(record.damage, None);
    }
}
