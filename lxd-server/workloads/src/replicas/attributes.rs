//! Replicas that lack extended attributes, because the file system of their holder cannot store them.
//!
//! Such a replica keeps receiving rounds, because it protects all other data. It has an error for as long as it lacks any
//! attribute, so it never counts as a full copy.

use super::{store, store_error};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::Result;

/// Describes the attributes that a settled replica on this member lacks, if there are any.
pub async fn lost(ctx: &Context, replica: &Replica) -> Result<Option<String>> {
    let Some(held) = replica.complete() else { return Ok(None) };

    let mut places = Vec::new();
    for volume in &held.volumes {
        let store = store(ctx, replica.instance, volume).await?;
        let snapshots = volume.snapshots.iter().map(|id| (id.point(), "a snapshot of "));

        for (point, part) in [(held.point, "")].into_iter().chain(snapshots) {
            if let Some(files) = store.incomplete_files(point).map_err(store_error)? {
                places.push(format!("{files} in {part}\"{}\"", volume.name.name));
                break;
            }
        }
    }

    let text = "The storage pool of the replica cannot store the extended attributes or flags of";
    Ok((!places.is_empty()).then(|| format!("{text} {}", places.join(", and of "))))
}

/// Corrects the error of a locked replica on this member after its new point was settled.
pub(super) async fn record(ctx: &Context, replica: &Replica) -> Result<()> {
    let problem = lost(ctx, replica).await?.unwrap_or_default();
    if problem == replica.error {
        return Ok(());
    }

    let written = ctx.db.write_idempotent(|tx| {
        let Some(row) = replicas::get(tx, replica.instance, replica.node)? else { return Ok(()) };
        replicas::store(tx, &Replica { error: problem.clone(), ..row })
    });
    written.await
}
