//! Instances as clients see them: rows of the database with the state that their owners report.

use super::{exits, health, outages, runs, snapshots};
use crate::data::dates::time;
use crate::data::exports;
use crate::data::round::pause_lock;
use base::id::{InstanceId, MemberId};
use futures::future::join_all;
use host::{facts, instance};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::peers::lookup;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::pools::{self, volume_path};
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use shared_api::config::instance::{APPLY_TEMPLATE, POWER, remove_state_keys};
use shared_api::exports::InstanceBackup;
use shared_api::instances::application::is_application;
use shared_api::instances::{
    Instance, InstanceFull, InstancePut, InstanceState, InstanceStateCpu, InstanceStateMemory,
    InstanceStateNetwork, InstanceStateNetworkAddress, InstanceStateNetworkCounters,
};
use shared_api::operations::StatusCode;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

/// The state of an instance on its host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostState {
    status: StatusCode,
    last_used: String,
    /// Only in detailed lists.
    state: Option<InstanceState>,
    /// Only in detailed lists.
    backups: Vec<InstanceBackup>,
    /// The keys that describe the state.
    keys: Map,
}

/// Returns the instances of a project, or of all projects, sorted by project and name. A detailed list has their
/// addresses and usage.
pub async fn list(
    ctx: &Context,
    project: Option<&str>,
    is_detailed: bool,
) -> Result<Vec<InstanceFull>> {
    let found = ctx.db.read(|tx| {
        let rows = instances::list(tx, project)?;
        let taken = if is_detailed { snapshots::of_instances(tx, &rows)? } else { HashMap::new() };
        Ok((expand::expand_all(tx, rows)?, taken))
    });
    let (found, mut snapshots) = found.await?;
    let owners: BTreeSet<MemberId> = found.iter().map(|instance| instance.row.node).collect();
    let states = states(ctx, &owners, is_detailed).await?;
    let full = |instance: Expanded| {
        let snapshots = snapshots.remove(&instance.row.id);
        InstanceFull { snapshots, ..show(instance, &states) }
    };
    Ok(found.into_iter().map(full).collect())
}

/// Returns an instance of this member, or one whose member does not respond.
pub async fn get(ctx: &Context, project: &str, name: &str) -> Result<InstanceFull> {
    let found = ctx.db.read(|tx| {
        let found = expand::find(tx, project, name)?;
        let snapshots = snapshots::of_instances(tx, std::slice::from_ref(&found.row))?;
        Ok((snapshots.into_values().next(), found))
    });
    let (snapshots, found) = found.await?;
    let states = match found.row.node == ctx.node.id() {
        true => inspect(ctx, vec![found.row.clone()], true).await?,
        false => states(ctx, &BTreeSet::from([found.row.node]), true).await?,
    };

    let shown = show(found, &states);
    // LXD's client expects a state in a single instance.
    let state = shown.state.or_else(|| Some(state(StatusCode::Error, None)));
    Ok(InstanceFull { snapshots, state, ..shown })
}

/// Returns the part of an instance that clients may replace.
pub fn writable(instance: &Instance) -> InstancePut {
    let mut writable = InstancePut::from(instance.clone());
    remove_state_keys(&mut writable.config);
    writable
}

/// Returns the states of this member's instances by id.
pub async fn here(ctx: &Context, is_detailed: bool) -> Result<HashMap<InstanceId, HostState>> {
    let node = ctx.node.id();
    let rows = ctx.db.read_local(|tx| instances::on_member(tx, node)).await?;
    inspect(ctx, rows, is_detailed).await
}

/// Returns the number of instances that run on a member, or 0 if it does not answer.
pub async fn count_running(ctx: &Context, node: MemberId) -> Result<usize> {
    let states = states(ctx, &BTreeSet::from([node]), false).await?;
    Ok(states.values().filter(|state| state.status != StatusCode::Stopped).count())
}

/// Returns the states of some instances of this member by id.
async fn inspect(
    ctx: &Context,
    rows: Vec<instances::Instance>,
    is_detailed: bool,
) -> Result<HashMap<InstanceId, HostState>> {
    let last_used = ctx.local.last_used().await?;
    let applications = rows.iter().filter(|row| is_detailed && is_application(&row.config));
    let applications = Vec::from_iter(applications.cloned());

    let own = ctx.clone();
    let read = tokio::task::spawn_blocking(move || -> Result<HashMap<InstanceId, HostState>> {
        let ctx = own;
        let ids = Vec::from_iter(rows.iter().map(|row| row.id));
        let running = ctx.runtime().inspect(&ids, is_detailed);
        let mut running = running.context("read the states of instances")?;
        let state = |row: &instances::Instance| {
            let running = running.remove(&row.id);
            let status = status(&ctx, row.id, running.as_ref());
            let waiting = outages::waiting(&ctx, row.id).filter(|_| running.is_none());
            let detailed = || InstanceState {
                health: health::of(&ctx, row.id),
                waiting: waiting.unwrap_or_default(),
                runs: runs::of(&ctx, row),
                ..state(status, running)
            };
            let state = is_detailed.then(detailed);
            let last_used = last_used.get(&row.id).cloned().unwrap_or_default();
            let backups =
                if is_detailed { exports::list(&ctx, row.id.volume()) } else { Ok(Vec::new()) };
            let keys = state_keys(&ctx, row, status, &last_used);
            (
                row.id,
                HostState { status, last_used, state, backups: backups.unwrap_or_default(), keys },
            )
        };
        Ok(rows.iter().map(state).collect())
    });
    let mut all =
        read.await.map_err(|_| lxd_member::error::Error::internal("A task panicked"))??;

    for row in applications {
        let state = all.get_mut(&row.id).and_then(|full| full.state.as_mut());
        let Some(state) = state else { continue };
        if state.status_code == StatusCode::Stopped {
            state.exit_code = exits::of(ctx, &row).await;
        }
        state.out_of_memory = exits::is_out_of_memory(ctx, row.id, state);
    }
    Ok(all)
}

/// Returns the states of the instances of these members. Members that do not answer in time are left out.
async fn states(
    ctx: &Context,
    owners: &BTreeSet<MemberId>,
    is_detailed: bool,
) -> Result<HashMap<InstanceId, HostState>> {
    let others = lookup::answering(ctx).await?;
    let asked = others.iter().filter(|member| owners.contains(&member.id));
    let depth = if is_detailed { "2" } else { "1" };
    let path = &paths::with_query(paths::INTERNAL_INSTANCES, &[("recursion", depth)]);
    let ask = |member| lookup::ask::<HashMap<InstanceId, HostState>>(ctx, member, path);
    let asked = join_all(asked.map(ask));
    let own = async {
        match owners.contains(&ctx.node.id()) {
            true => here(ctx, is_detailed).await,
            false => Ok(HashMap::new()),
        }
    };
    let (own, others) = tokio::join!(own, asked);
    let mut all = own?;
    all.extend(others.into_iter().flatten().flatten());
    Ok(all)
}

pub(super) fn show(found: Expanded, states: &HashMap<InstanceId, HostState>) -> InstanceFull {
    let Expanded { mut row, mut config, devices, .. } = found;
    let known = states.get(&row.id);
    if let Some(known) = known {
        row.config.extend(known.keys.clone());
        config.extend(known.keys.clone());
    }
    let last_used = known.and_then(|known| known.last_used.parse().ok());
    let status = known.map_or(StatusCode::Error, |known| known.status);
    let state = known.and_then(|known| known.state.clone());
    InstanceFull {
        instance: Instance {
            architecture: facts::architecture_name(row.architecture).to_owned(),
            config: row.config,
            devices: row.devices,
            ephemeral: row.ephemeral,
            profiles: row.profiles,
            stateful: false,
            description: row.description,
            created_at: time(&row.created),
            expanded_config: config,
            expanded_devices: devices,
            name: row.name,
            status: status.text().to_owned(),
            status_code: status,
            last_used_at: last_used.unwrap_or(Timestamp::UNIX_EPOCH),
            location: row.member,
            kind: row.kind.to_string(),
            project: row.project,
        },
        backups: known.map(|known| known.backups.clone()).filter(|backups| !backups.is_empty()),
        state,
        snapshots: None,
    }
}

/// Returns the keys with which LXD describes the state of an instance.
fn state_keys(
    ctx: &Context,
    row: &instances::Instance,
    status: StatusCode,
    last_used: &str,
) -> Map {
    if status != StatusCode::Stopped {
        return Map::from([(POWER.to_owned(), "RUNNING".to_owned())]);
    }
    let volume = volume_path(ctx, &row.pool, &instance_volume(&row.project, &row.name));
    let event = match pools::failure(ctx, &row.pool) {
        // The disk may hang.
        Some(_) => None,
        None => instance::pending_templates(&volume).unwrap_or_default(),
    };
    let power = (!last_used.is_empty()).then(|| "STOPPED".to_owned());
    let keys = [(APPLY_TEMPLATE, event), (POWER, power)];
    keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

fn status(ctx: &Context, id: InstanceId, running: Option<&instance::Inspection>) -> StatusCode {
    match running {
        None => StatusCode::Stopped,
        Some(one) if one.is_frozen && !ctx.jobs.is_locked(&pause_lock(id)) => StatusCode::Frozen,
        Some(_) => StatusCode::Running,
    }
}

fn state(status: StatusCode, running: Option<instance::Inspection>) -> InstanceState {
    let (pid, usage) = running
        .as_ref()
        .map(|inspection| (inspection.init.into(), inspection.usage))
        .unwrap_or_default();
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let hides_processes = running.as_ref().is_some_and(|inspection| inspection.hides_processes);
    let pending = running.as_ref().map(|inspection| inspection.pending.clone()).unwrap_or_default();
    InstanceState {
        pending,
        health: None,
        exit_code: None,
        out_of_memory: false,
        waiting: String::new(),
        runs: Vec::new(),
        status: status.text().to_owned(),
        status_code: status,
        disk: Some(BTreeMap::new()),
        memory: InstanceStateMemory {
            usage: signed(usage.memory),
            usage_peak: signed(usage.memory_peak),
            swap_usage: signed(usage.swap),
            swap_usage_peak: signed(usage.swap_peak),
        },
        network: running.map(|running| networks(running.interfaces)),
        pid,
        processes: if hides_processes { -1 } else { signed(usage.processes) },
        cpu: InstanceStateCpu { usage: signed(usage.cpu) },
    }
}

fn networks(interfaces: Vec<instance::Interface>) -> BTreeMap<String, InstanceStateNetwork> {
    interfaces.into_iter().map(|interface| (interface.name.clone(), network(interface))).collect()
}

fn network(interface: instance::Interface) -> InstanceStateNetwork {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let is_loopback = interface.loopback;
    let address = |(address, prefix): (IpAddr, u8)| InstanceStateNetworkAddress {
        family: if address.is_ipv4() { "inet" } else { "inet6" }.to_owned(),
        netmask: prefix.to_string(),
        scope: match address {
            _ if is_loopback => "local",
            IpAddr::V4(address) if address.is_link_local() => "link",
            IpAddr::V6(address) if address.is_unicast_link_local() => "link",
            _ => "global",
        }
        .to_owned(),
        address: address.to_string(),
    };
    let counters = interface.counters;
    InstanceStateNetwork {
        addresses: interface.addresses.into_iter().map(address).collect(),
        counters: InstanceStateNetworkCounters {
            bytes_received: signed(counters.bytes_received),
            bytes_sent: signed(counters.bytes_sent),
            packets_received: signed(counters.packets_received),
            packets_sent: signed(counters.packets_sent),
            ..InstanceStateNetworkCounters::default()
        },
        hwaddr: interface.hwaddr,
        host_name: interface.host_name,
        mtu: interface.mtu.into(),
        state: if interface.up { "up" } else { "down" }.to_owned(),
        kind: if is_loopback { "loopback" } else { "broadcast" }.to_owned(),
    }
}
