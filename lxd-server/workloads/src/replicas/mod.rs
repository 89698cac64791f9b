//! Replicas of instances on other members, their *holders*, and the lease that a member needs to run guarded instances.
//!
//! The owner of an instance sends each holder its changes in *rounds*. The holder keeps the result as a *point* in a store of
//! its pool. Only the database says which points are complete, so the write that commits a round decides about all of its
//! volumes. Complete points are only deleted by the rule of `retention`, and `labels` protect them from an older database.

pub mod activation;
pub mod attributes;
mod cleanup;
pub mod group;
pub mod holder;
mod holders;
mod isos;
pub mod labels;
pub mod lease;
pub mod mirror;
mod remote;
pub mod retention;
pub(crate) mod round;
mod schedule;
pub mod scope;
pub mod sender;
mod shared;
pub mod stranded;
pub mod terms;

pub use cleanup::StoreCleanup;
pub use cleanup::require_intact_tail;
pub use isos::IsoCopies;
pub use round::end_pauses;
pub use schedule::costs;
pub use schedule::{Rounds, replicate_now};

use base::id::{InstanceId, MemberId};
use host::storage::volumes::points::Store;
use host::storage::{self, Pool};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::Object;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::locks::place_lock;
use lxd_resources::pools::{mounted_pool, no_pool};

/// Returns the lock for work on the replica of an instance on the member `holder`. The owner locks it before the
/// instance, and the holder after it.
pub fn replica_lock(id: InstanceId, holder: MemberId) -> Object {
    Object::named("replica", &format!("{id} on {holder}"))
}

/// Returns the [`replica_lock`] of each of these instances.
pub fn replica_locks(ids: &[InstanceId], holder: MemberId) -> Vec<Object> {
    ids.iter().map(|id| replica_lock(*id, holder)).collect()
}

/// Returns the lock that a live move or the move of a group holds. The instance keeps its replicas and its mirror
/// meanwhile, whatever its keys.
pub(crate) fn live_move_lock(id: InstanceId) -> Object {
    Object::named("live move of instance", &id.to_string())
}

/// Returns the pool of a volume on this host.
pub async fn pool(ctx: &Context, volume: &Replicated) -> Result<Pool> {
    let pool = mounted_pool(ctx, &volume.pool).await?.ok_or_else(no_pool)?;
    Ok(pool.with_volume_size(volume.size))
}

/// Returns the store with the points of a volume on this host.
pub async fn store(ctx: &Context, id: InstanceId, volume: &Replicated) -> Result<Store> {
    Ok(Store::new(&pool(ctx, volume).await?, id, &volume.name.on_host()))
}

/// Converts an error of a store. [`Kind::Stale`] asks the sender to start again without a base.
pub fn store_error(error: storage::Error) -> Error {
    match error {
        storage::Error::NoBase => Error::new(Kind::Stale, error),
        error => host_error(&error),
    }
}

/// Returns whether a takeover or move may have the data of a replica, until it is completed or rolled back.
fn is_lent(ctx: &Context, id: InstanceId) -> bool {
    ctx.jobs.is_locked(&place_lock(id)) || ctx.jobs.is_unfinished(&place_lock(id))
}

/// Waits until the data of a replica is no longer lent. The replica must not be locked, because rollbacks lock it.
///
/// # Errors
/// The job that has the data cannot be rolled back yet.
pub async fn reclaim(ctx: &Context, id: InstanceId) -> Result<()> {
    ctx.jobs.settle(ctx, place_lock(id)).await
}
