//! Collects the facts for the checks of the doctor.

use crate::access::Caller;
use crate::app::model::expand::{self, Expanded};
use crate::app::networks::probe;
use crate::app::{cluster, projects, protection, warnings};
use crate::context::Context;
use crate::db::tables::instances;
use crate::db::{Tx, staleness};
use crate::error::{Error, Kind, Result};
use crate::peers::lookup;
use base::{clock, limits};
use futures::future::join_all;
use shared_api::cluster::MemberState;
use shared_api::doctor::{self, Facts, Instance, Observed, Unobserved};
use shared_api::finding::Finding;
use shared_api::paths;
use std::time::Duration;
use tokio::time::timeout;

/// Returns the problems of all members and projects, the most important ones first. Needs no quorum.
pub async fn findings(ctx: &Context) -> Result<Vec<Finding>> {
    let (facts, stale) = staleness::allow(Duration::MAX, Box::pin(collect(ctx))).await;
    if let Some(stale) = stale {
        // A request with `max-stale` gets the usual headers. For others, the findings name the missing quorum.
        let _ = staleness::use_stale_data(stale.age, Error::unavailable(stale.reason));
    }

    Ok(doctor::check(&facts?, clock::now()))
}

async fn collect(ctx: &Context) -> Result<Facts> {
    let members = if ctx.node.is_clustered() { cluster::members(ctx).await? } else { Vec::new() };
    let names = Vec::from_iter(members.iter().map(|member| member.server_name.clone()));

    // Each of these can wait for a silent member.
    let (states, tunnels, protection) = tokio::join!(
        join_all(names.iter().map(|name| observe(ctx, name))),
        Box::pin(probe::report(ctx)),
        Box::pin(protection::list(ctx, &Caller::Daemon, None, None)),
    );

    Ok(Facts {
        members,
        states: names.into_iter().zip(states).collect(),
        warnings: warnings::list(ctx).await?,
        instances: ctx.db.read(all_instances).await?,
        projects: projects::list(&ctx.db).await?,
        protection: protection?,
        // A failed measurement does not prevent the other checks.
        tunnels: tunnels.unwrap_or_default(),
        certificate_end: ctx.tls.public().expires_at(),
    })
}

async fn observe(ctx: &Context, name: &str) -> Result<Observed, Unobserved> {
    match state(ctx, name).await {
        Ok(state) => Ok(Observed::new(state, clock::now())),
        Err(error) if error.kind == Kind::NotFound => Err(Unobserved::FirstRelease),
        Err(error) => Err(Unobserved::Failed(error.message)),
    }
}

async fn state(ctx: &Context, name: &str) -> Result<MemberState> {
    let Some(member) = lookup::by_name(ctx, name).await? else {
        return cluster::state(ctx, &Caller::Daemon).await;
    };

    let path = paths::cluster_member_state(name);
    tokio::select! {
        state = member.remote.get(&path) => state,
        _ = timeout(limits::PEER_TIMEOUT, lookup::silent(ctx, member.id)) => Err(member.remote.lost()),
    }
}

fn all_instances(tx: &mut Tx<'_>) -> Result<Vec<Instance>> {
    let instance = |Expanded { row, config, devices, .. }| Instance {
        name: row.name,
        project: row.project,
        location: row.member,
        expanded_config: config,
        expanded_devices: devices,
    };

    let rows = instances::list(tx, None)?;
    Ok(expand::expand_all(tx, rows)?.into_iter().map(instance).collect())
}
