//! The facts about a failover that only the hosts know. Each member answers one request, as the owner of some instances and
//! as a target of others.

use base::id::{InstanceId, MemberId};
use base::limits::SURVEY_TIMEOUT;
use futures::FutureExt;
use futures::future::join_all;
use host::storage::volumes::points::Store;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::db::tables::scope::name_of;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::names::network_url;
use lxd_resources::model::{isos, problems};
use lxd_resources::networks::ovn::{self, Databases};
use lxd_resources::{owned, pools};
use lxd_workloads::instances::{
    self as app_instances, Rehearsal, needs_ovn, outages, require_shared_paths, state,
};
use lxd_workloads::replicas::attributes;
use lxd_workloads::replicas::scope::{self, Scope};
use lxd_workloads::volumes::iso_copies;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::collections::BTreeMap;
use std::net::IpAddr;
use tokio::time::timeout;

/// The kinds of an instance's memory that the kernel cannot drop, unlike cached files.
const NEEDED_MEMORY: [&str; 3] = ["active_anon", "inactive_anon", "unevictable"];

/// The way in which the instances of a survey would reach the member that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    Failover,
    /// The instances are running, and bring their data along.
    Move,
}

/// The answer of a member.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Answer {
    pub(crate) free_memory: u64,
    /// The reasons why instances of this member do not run, whether the request names them or not.
    pub(crate) outages: BTreeMap<InstanceId, String>,
    pub(crate) owned: BTreeMap<InstanceId, Owned>,
    /// The outcomes if this member took over the instances of others.
    pub(crate) forecasts: BTreeMap<InstanceId, Forecast>,
    /// The addresses of the host, if one of the instances needs OVN.
    pub(crate) addresses: Vec<IpAddr>,
    /// The servers of OVN that the host uses, if one of the instances needs them.
    pub(crate) databases: Databases,
}

/// An instance on its owner.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Owned {
    /// The bytes of memory that it needs now.
    pub memory: Option<u64>,
    pub needs_ovn: bool,
    /// The reason why the owner cannot use its data.
    pub damage: Option<String>,
    /// Whether it was started or stopped after the last report.
    pub is_unreported: bool,
}

/// The expected outcome of a takeover by one member. The texts are the reasons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Forecast {
    Fine,
    /// The member has not answered.
    #[default]
    Unchecked,
    /// The instance starts, but lacks memory or extended attributes, or cannot be reached.
    Impaired(String),
    /// The member takes over the data, and the instance stays stopped.
    NoStart(String),
    /// The member cannot use its replica.
    NoData(String),
}

/// Asks members about instances, and returns the answers by node id.
pub(crate) async fn ask_all(
    ctx: &Context,
    questions: &BTreeMap<MemberId, Vec<InstanceId>>,
    transfer: Transfer,
) -> BTreeMap<MemberId, Answer> {
    let mut requests = Vec::new();
    for (node, ids) in questions {
        requests.push(timeout(SURVEY_TIMEOUT, ask(ctx, *node, ids, transfer).boxed()));
    }
    let answers = join_all(requests).await;

    let by_node = questions.keys().zip(answers);
    by_node.filter_map(|(node, answer)| Some((*node, answer.ok()?.ok()?))).collect()
}

/// Examines instances on this host, and changes nothing.
pub async fn answer(ctx: &Context, ids: &[InstanceId], transfer: Transfer) -> Result<Answer> {
    let mut answer = Answer { outages: outages::reasons(ctx), ..Answer::default() };
    if ids.is_empty() {
        return Ok(answer);
    }
    if !*ctx.ready.borrow() {
        return Err(Error::unavailable("Storage and networks have not been started yet"));
    }

    let mut rehearsal = Rehearsal::new(ctx);
    let mut uses_ovn = false;
    for scope in read(ctx, ids).await? {
        uses_ovn = uses_ovn || needs_ovn(ctx, &scope.instance).await?;
        if scope.instance.row.node == ctx.node.id() {
            answer.owned.insert(scope.id(), as_owner(ctx, &mut rehearsal, &scope).await?);
        } else {
            let forecast = as_target(ctx, &mut rehearsal, &scope, transfer).await?;
            answer.forecasts.insert(scope.id(), forecast);
        }
    }

    answer.free_memory = owned::measure_memory();
    if uses_ovn {
        answer.addresses = host::network::addresses().await.map_err(Error::unavailable)?;
        answer.databases = ovn::databases(ctx).await?;
    }
    Ok(answer)
}

async fn ask(
    ctx: &Context,
    node: MemberId,
    ids: &[InstanceId],
    transfer: Transfer,
) -> Result<Answer> {
    if node == ctx.node.id() {
        return answer(ctx, ids, transfer).await;
    }

    let member = lookup::existing(ctx, node).await?;
    let query = Vec::from_iter((transfer == Transfer::Move).then_some(("move", "true")));
    let path = paths::with_query(paths::INTERNAL_FAILOVER_SURVEY, &query);
    tokio::select! {
        answer = member.remote.post(&path, &ids) => answer,
        () = lookup::lost(ctx, node) => Err(member.remote.lost()),
    }
}

/// Reads these instances. Without a quorum, the result may be outdated.
async fn read(ctx: &Context, ids: &[InstanceId]) -> Result<Vec<Scope>> {
    let scopes = |tx: &mut Tx<'_>| {
        let mut rows = Vec::new();
        for id in ids {
            rows.extend(instances::by_id(tx, *id)?);
        }
        scope::of(tx, rows)
    };

    match ctx.db.status().quorum {
        true => ctx.db.read(scopes).await,
        false => ctx.db.read_local(scopes).await,
    }
}

/// Examines an instance of this member.
async fn as_owner(ctx: &Context, rehearsal: &mut Rehearsal<'_>, scope: &Scope) -> Result<Owned> {
    let id = scope.id();
    let usage = ctx.runtime().statistics(id).unwrap_or_default().memory;
    let memory = NEEDED_MEMORY.iter().filter_map(|kind| usage.get(*kind)).sum();

    let is_active = state::is_active(ctx, id).await?;
    // A restart or a move stops the instance only for a moment.
    let is_settled = is_active || !ctx.jobs.is_locked(&instance_lock(id));

    Ok(Owned {
        memory: Some(memory).filter(|bytes| *bytes > 0),
        needs_ovn: needs_ovn(ctx, &scope.instance).await?,
        damage: require_data(ctx, rehearsal, scope).await.err().map(|error| error.chain()),
        is_unreported: is_settled && is_active != scope.report.unwrap_or_default().is_running,
    })
}

/// Returns an error unless the pools of this host contain all volumes of an instance, and its shared paths are mounted.
async fn require_data(ctx: &Context, rehearsal: &mut Rehearsal<'_>, scope: &Scope) -> Result<()> {
    for volume in &scope.volumes {
        let pool = rehearsal.pool(&volume.pool).await?;
        pools::require_data(&pool, &volume.name.on_host(), &volume.name.name)?;
    }
    require_shared_paths(ctx, &scope.instance).await
}

/// Predicts the outcome if this member received an instance now.
async fn as_target(
    ctx: &Context,
    rehearsal: &mut Rehearsal<'_>,
    scope: &Scope,
    transfer: Transfer,
) -> Result<Forecast> {
    let node = ctx.node.id();
    let replica = scope.replicas.iter().find(|replica| replica.node == node);
    let is_move = transfer == Transfer::Move;
    if !is_move && !scope.is_remote && require_replica(rehearsal, replica).await.is_err() {
        // A round may just have replaced the point.
        let present = ctx.db.read_local(|tx| replicas::get(tx, scope.id(), node)).await?;
        if let Err(error) = require_replica(rehearsal, present.as_ref()).await {
            return Ok(Forecast::NoData(error.chain()));
        }
    }

    let checked = match is_move || scope.report.unwrap_or_default().is_running {
        true => rehearsal.check(&scope.instance).await,
        false => require_shared_paths(ctx, &scope.instance).await,
    };
    if let Err(error) = checked {
        return Ok(Forecast::NoStart(error.chain()));
    }

    // A move fetches the ISO volumes, but their owner may be the member that fails.
    if !is_move && let Err(error) = require_isos(ctx, rehearsal, scope).await {
        return Ok(Forecast::NoStart(error.chain()));
    }

    if let Some(replica) = replica
        && let Some(loss) = attributes::lost(ctx, replica).await?
    {
        return Ok(Forecast::Impaired(loss));
    }

    let shortage = ctx.db.read_local(|tx| app_instances::shortage_on(tx, &scope.instance, node));
    let problem = shortage.await?.or_else(|| failed_network(ctx, scope));
    Ok(problem.map_or(Forecast::Fine, Forecast::Impaired))
}

/// Returns an error unless the pools of this host contain all points of a replica.
async fn require_replica(rehearsal: &mut Rehearsal<'_>, replica: Option<&Replica>) -> Result<()> {
    let incomplete = || Error::conflict("The replica is incomplete");
    let replica = replica.ok_or_else(incomplete)?;
    let held = replica.complete().ok_or_else(incomplete)?;

    for volume in &held.volumes {
        let pool = rehearsal.pool(&volume.pool).await?;
        let store = Store::new(&pool, replica.instance, &volume.name.on_host());
        if !store.has(held.point) || !volume.snapshots.iter().all(|id| store.has(id.point())) {
            let text = format!("The data is missing in storage pool \"{}\"", volume.pool);
            return Err(Error::conflict(text));
        }
    }
    Ok(())
}

/// Returns an error unless the pools of this host contain the portable ISO volumes of an instance.
async fn require_isos(ctx: &Context, rehearsal: &mut Rehearsal<'_>, scope: &Scope) -> Result<()> {
    let node = ctx.node.id();
    for iso in ctx.db.read_local(|tx| isos::of(tx, &scope.instance, node)).await?.values() {
        if !iso_copies::is_present(ctx, &rehearsal.pool(&iso.pool).await?, iso) {
            let text = format!("ISO volume \"{}\" has not been copied there yet", iso.name);
            return Err(Error::conflict(text));
        }
    }
    Ok(())
}

/// Describes the first network of an instance that is unavailable on this host.
fn failed_network(ctx: &Context, Scope { instance, .. }: &Scope) -> Option<String> {
    instance.devices.values().find_map(|nic| {
        let key = instance.scope.network_of(nic)?;
        let reason = problems::of(ctx).of_object(&network_url(&key))?;
        Some(format!("Network \"{}\" is unavailable: {reason}", name_of(&key)))
    })
}
