//! `/1.0/cluster/doctor`, which collects facts from all members and checks them.

mod checks;
mod facts;
mod member_checks;
mod protection_checks;
#[cfg(test)]
mod tests;

use crate::warnings;
use base::id::MemberId;
use base::{clock, limits};
use facts::{Facts, Instance, Observed};
use futures::future::join_all;
use lxd_control::{cluster, protection};
use lxd_member::access::Caller;
use lxd_member::context::{Context, FeatureState};
use lxd_member::db::tables::{config, instances, members};
use lxd_member::db::{Tx, staleness};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::networks::probe;
use lxd_workloads::projects;
use shared_api::cluster::MemberState;
use shared_api::health::{Finding, TunnelReport};
use shared_api::paths;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Time for which a measurement of the tunnels is reused, because each open console asks after every change.
const TUNNELS_AGE_MAX: Duration = Duration::from_secs(60);
/// The text in place of the error of a task.
const HIDDEN: &str = "(only administrators see the error)";

/// Returns the problems of all members and projects, the most important ones first. Needs no quorum.
pub async fn findings(ctx: &Context, who: &Caller) -> Result<Vec<Finding>> {
    let (facts, stale) = staleness::allow(Duration::MAX, Box::pin(current(ctx, who))).await;
    if let Some(stale) = stale {
        // A request with `max-stale` gets the usual headers. For others, the findings name the missing quorum.
        let _ = staleness::use_stale_data(stale.age, Error::unavailable(stale.reason));
    }

    let facts = facts?;
    let mut findings = checks::check(&facts, clock::now());
    findings.extend(checks::unchecked(&facts));
    Ok(findings)
}

#[derive(Default)]
struct State(Mutex<Option<MeasuredTunnels>>);

impl FeatureState for State {}

struct MeasuredTunnels {
    report: TunnelReport,
    taken: Instant,
    names: Names,
    /// The other members that were connected.
    connected: Vec<MemberId>,
}

/// The names of all members by their node ids.
type Names = BTreeMap<MemberId, String>;

/// Collects the facts again if a member was added, renamed or removed meanwhile, because they would be inconsistent.
async fn current(ctx: &Context, who: &Caller) -> Result<Facts> {
    loop {
        let before = names(ctx).await?;
        let facts = Box::pin(collect(ctx, who)).await;
        if names(ctx).await? == before {
            return facts;
        }
    }
}

async fn names(ctx: &Context) -> Result<Names> {
    let all = ctx.db.read_local(members::list).await?;
    Ok(all.into_iter().map(|member| (member.id, member.name)).collect())
}

async fn collect(ctx: &Context, who: &Caller) -> Result<Facts> {
    let members = if ctx.node.is_clustered() { cluster::members(ctx).await? } else { Vec::new() };
    let names = Vec::from_iter(members.iter().map(|member| member.server_name.clone()));

    // Each of these can wait for a silent member.
    let (states, tunnels, protection) = tokio::join!(
        join_all(names.iter().map(|name| observe(ctx, who, name))),
        Box::pin(tunnels(ctx, TUNNELS_AGE_MAX)),
        Box::pin(protection::list(ctx, who, None, None)),
    );

    Ok(Facts {
        members,
        states: names.into_iter().zip(states).collect(),
        warnings: warnings::list(ctx).await?,
        instances: ctx.db.read(all_instances).await?,
        projects: projects::list(&ctx.db).await?,
        protection: protection?,
        expects_backups: facts::expects_backups(&ctx.db.read(config::all).await?),
        tunnels: tunnels?,
        certificate_end: ctx.tls.public().expires_at(),
    })
}

/// Returns a measurement of the tunnels that is younger than `age_max`, from a time with the present members and
/// connections. The findings reuse it.
pub async fn tunnels(ctx: &Context, age_max: Duration) -> Result<TunnelReport> {
    let mut latest = ctx.state::<State>().0.lock().await;
    let names = names(ctx).await?;
    let connected = Vec::from_iter(lookup::answering(ctx).await?.iter().map(|member| member.id));
    if let Some(latest) = &*latest
        && latest.names == names
        && latest.connected == connected
        && latest.taken.elapsed() < age_max
    {
        return Ok(latest.report.clone());
    }

    let report =
        probe::report(ctx).await.unwrap_or_else(|error| TunnelReport::failed(&error.message));
    *latest =
        Some(MeasuredTunnels { report: report.clone(), taken: Instant::now(), names, connected });
    Ok(report)
}

async fn observe(ctx: &Context, who: &Caller, name: &str) -> Result<Observed, String> {
    let mut state = state(ctx, name).await.map_err(|error| error.message)?;

    if !who.is_admin() {
        for task in state.health.tasks.values_mut() {
            HIDDEN.clone_into(&mut task.last_error);
            HIDDEN.clone_into(&mut task.last_panic);
        }
    }
    Ok(Observed::new(state, clock::now()))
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
