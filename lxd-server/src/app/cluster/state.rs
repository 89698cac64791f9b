//! The state of this member and its host, for operators and for `lxc cluster doctor`.

use super::this_server::replica::database_dir;
use crate::app::environment;
use crate::app::everywhere::pools;
use crate::clock;
use crate::context::Context;
use crate::db::tables::members::{self, State};
use crate::error::{ErrorContext, Result};
use crate::host::{disk, facts};
use crate::release;
use shared_api::cluster::{Health, MemberState};
use shared_api::resources::Memory;
use shared_api::storage::Usage;
use std::collections::BTreeMap;

/// Returns the state of this member, which needs no quorum.
pub async fn state(ctx: &Context) -> Result<MemberState> {
    super::require_clustered(ctx)?;
    let mut storage_pools = BTreeMap::new();
    for pool in pools::all_on_host(ctx).await? {
        // A pool that is not available is reported by a warning.
        if let Ok(usage) = pools::usage(&pool).await {
            storage_pools.insert(pool.name.to_string(), usage);
        }
    }
    Ok(MemberState { sysinfo: facts::system(), storage_pools, health: health(ctx).await? })
}

async fn health(ctx: &Context) -> Result<Health> {
    let peers = ctx.db.replica().status().peers;
    let is_disconnected = |member: &members::Member| {
        member.state != State::Joining && peers.get(&member.id).is_some_and(|peer| !peer.connected)
    };
    let members = ctx.db.read_local(members::list).await?;
    let time = clock::now();
    let Memory { used, total, .. } = environment::resources().await?.memory;
    Ok(Health {
        version: release::version(),
        time,
        started: time.saturating_sub(ctx.started.elapsed()).unwrap_or(time),
        disk: disk::usage(&database_dir(ctx)).context("measure the disk of the database")?,
        memory: Usage { used, total },
        disconnected: members.into_iter().filter(is_disconnected).map(|one| one.name).collect(),
    })
}
