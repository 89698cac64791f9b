//! Lists the members of the cluster and the configuration keys that a joining server has to choose.

use base::clock;
use base::id::MemberId;
use host::facts;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use lxd_member::context::Context;
use lxd_member::db::Status;
use lxd_member::db::sql::RaftNode;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::tables::objects::{NETWORKS, POOLS};
use lxd_member::db::tables::{deletions, evacuations};
use lxd_member::error::{Error, Result};
use lxd_resources::everywhere::ObjectKind;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use lxd_workloads::instances::count_running;
use shared_api::cluster::{Cluster, Member, PARTLY_EVACUATED, UNREACHABLE, WITNESS};
use std::collections::BTreeSet;

/// A role that users can give to members. LXD sends events through these members. This server does not need it, because
/// members exchange events directly.
pub(super) const EVENT_HUB: &str = "event-hub";
/// The role of the members that connect OVN networks to their uplinks. If no member has it, all do.
pub(super) const OVN_CHASSIS: &str = "ovn-chassis";
/// The message of a member without problems.
const OPERATIONAL: &str = "Fully operational";

/// Returns this member's view of the cluster. On a standalone server, `enabled` is false.
pub async fn overview(ctx: &Context) -> Result<Cluster> {
    if !lxd_resources::model::member::is_clustered(ctx) {
        return Ok(Cluster::default());
    }
    let server_name = lxd_resources::model::member::own(ctx).await?.name;
    let keys = ctx.db.read(|tx| {
        let mut keys = Pools::RULES.member_config(tx)?;
        keys.extend(Networks::RULES.member_config(tx)?);
        Ok(keys)
    });
    Ok(Cluster { server_name, enabled: true, member_config: keys.await? })
}

/// Returns all members, sorted by name.
pub async fn members(ctx: &Context) -> Result<Vec<Member>> {
    lxd_resources::model::member::require_clustered(ctx)?;
    let read = ctx.db.read(|tx| {
        let missed =
            [deletions::members(tx)?, POOLS.missing_parts(tx)?, NETWORKS.missing_parts(tx)?];
        Ok((members::list(tx)?, missed.concat()))
    });
    let (rows, missed) = read.await?;
    let status = ctx.db.status();
    let now = clock::now();

    let mut all = Vec::new();
    for member in rows.into_iter().filter(|member| member.state != State::Joining) {
        let remaining = Box::pin(left_running(ctx, &member)).await?;
        let is_behind = !member.witness && missed.contains(&member.id);
        let is_operational = trouble(&member, &status, now).is_none();
        let mut shown = show(member, &status, now);
        if is_behind && is_operational {
            "Applying changes of storage pools and networks".clone_into(&mut shown.message);
        }
        if remaining > 0 {
            shown.message = format!("{PARTLY_EVACUATED} (running instances: {remaining})");
        }
        all.push(shown);
    }
    Ok(all)
}

/// Returns the member with this name.
pub async fn member(ctx: &Context, name: &str) -> Result<Member> {
    let found = members(ctx).await?.into_iter().find(|member| member.server_name == name);
    found.ok_or_else(|| Error::not_found("Cluster member not found"))
}

/// Returns the members of the replicated database, sorted by ID. As in LXD, a standalone server has
/// none.
pub async fn raft_nodes(ctx: &Context) -> Result<Vec<RaftNode>> {
    if !lxd_resources::model::member::is_clustered(ctx) {
        return Ok(Vec::new());
    }
    let members = ctx.db.read_local(members::list).await?;
    Ok(database_members(members, &ctx.db.status().voters))
}

/// Returns these members as rows of `raft_nodes`.
pub fn database_members(
    mut members: Vec<members::Member>,
    voters: &BTreeSet<MemberId>,
) -> Vec<RaftNode> {
    members.sort_by_key(|member| member.id);
    let node = |member: members::Member| {
        let role = match member {
            _ if voters.contains(&member.id) => 0,
            members::Member { standby: true, .. } => 1,
            _ => 2,
        };
        RaftNode { id: member.id, address: member.address, role, name: member.name }
    };
    let joined = members.into_iter().filter(|member| member.state != State::Joining);
    joined.map(node).collect()
}

/// Converts a member to its representation in the API.
pub(super) fn show(member: members::Member, status: &Status, now: Timestamp) -> Member {
    let voter = status.voters.contains(&member.id);
    let mut roles = Vec::new();
    // A former leader may still report itself as leader, but a cluster without a quorum has no leader.
    if status.quorum && status.leader == Some(member.id) {
        roles.push("database-leader".to_owned());
    }
    if voter {
        roles.push("database".to_owned());
    } else if member.standby {
        roles.push("database-standby".to_owned());
    }
    let database = !roles.is_empty();
    if member.witness {
        roles.push(WITNESS.to_owned());
    }
    if member.gateway {
        roles.insert(0, OVN_CHASSIS.to_owned());
    }
    if member.event_hub {
        roles.insert(0, EVENT_HUB.to_owned());
    }
    let (state, message) = state(&member, status, now);
    Member {
        database,
        roles,
        failure_domain: member.failure_domain,
        description: member.description,
        config: member.config,
        groups: member.groups,
        server_name: member.name,
        url: format!("https://{}", member.address),
        status: state.to_owned(),
        message,
        architecture: facts::architecture_name(member.architecture).to_owned(),
    }
}

/// Returns the number of instances that a member runs after the end of its evacuation.
async fn left_running(ctx: &Context, member: &members::Member) -> Result<usize> {
    let has_ended = member.state == State::Evacuated
        && ctx.db.read_local(|tx| evacuations::mode(tx, member.id)).await?.is_none();
    if has_ended { count_running(ctx, member.id).await } else { Ok(0) }
}

/// Returns the status of a member and its message.
fn state(member: &members::Member, status: &Status, now: Timestamp) -> (&'static str, String) {
    trouble(member, status, now).unwrap_or_else(|| ("Online", OPERATIONAL.to_owned()))
}

/// Returns the status and message of a member that is not fully operational. Problems that the member reports itself take
/// precedence over the database. So does this member's own view while there is no quorum.
fn trouble(
    member: &members::Member,
    status: &Status,
    now: Timestamp,
) -> Option<(&'static str, String)> {
    if member.state == State::Evacuated {
        return Some(("Evacuated", "Unavailable due to maintenance".to_owned()));
    }
    let peer = status.peers.get(&member.id);
    let own = status.problem.as_ref().filter(|_| member.id == status.node);
    if let Some(problem) = own.or(peer.and_then(|peer| peer.problem.as_ref())) {
        return Some(("Offline", problem.clone()));
    }
    // A member that still calls after the offline threshold has started again, but cannot report its return.
    if member.shut_down
        && peer.is_some_and(|peer| !peer.connected && (member.online || !peer.calls))
    {
        return Some(("Offline", "Shut down".to_owned()));
    }
    let is_unreachable = status.is_unreachable();
    if is_unreachable && member.id == status.node {
        let message = format!("The {UNREACHABLE} {}", member.address);
        return Some(("Offline", message));
    }
    if !status.quorum && !is_unreachable {
        return Some(observed_state(member, status, now));
    }
    let state = if member.online { "Online" } else { "Offline" };
    if peer.is_some_and(|peer| !peer.connected && peer.calls) {
        return Some((state, format!("Running, but {UNREACHABLE} {}", member.address)));
    }
    let last = member.silent_since()?;
    Some(("Offline", no_heartbeat_since(last, now)))
}

/// Returns the status of a member as this member observes it. Without a quorum, the database cannot be updated.
fn observed_state(
    member: &members::Member,
    status: &Status,
    now: Timestamp,
) -> (&'static str, String) {
    let Some(peer) = status.peers.get(&member.id).filter(|peer| !peer.connected) else {
        return ("Online", "The cluster has no majority".to_owned());
    };
    let Some(last) = peer.last_ack else {
        return ("Offline", "No heartbeat since lxd was started on this member".to_owned());
    };
    let silence = SignedDuration::try_from(last.elapsed()).unwrap_or(SignedDuration::MAX);
    ("Offline", no_heartbeat_since(now.saturating_sub(silence).unwrap_or(now), now))
}

/// Returns LXD's message for a member that was last heard from at this time.
fn no_heartbeat_since(last: Timestamp, now: Timestamp) -> String {
    let silence = now.duration_since(last).unsigned_abs();
    let date = last.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%S%.f %z UTC").to_string();
    let seconds = format!("{}.{:09}", silence.as_secs(), silence.subsec_nanos());
    let seconds = seconds.trim_end_matches('0').trim_end_matches('.');
    let minutes = silence.as_secs() / 60;
    let duration = match minutes {
        0 => format!("{seconds}s"),
        _ => format!("{minutes}m{}s", silence.as_secs() % 60),
    };
    format!("No heartbeat for {duration} ({date})")
}

#[cfg(test)]
mod tests {
    use super::*;
    use replicated_sqlite::PeerStatus;

    const BLOCKED: &str = "Running, but other members cannot reach it at 10.0.0.2:8443";

    fn member(id: u64, online: bool) -> members::Member {
        members::Member {
            id: MemberId::new(id),
            name: format!("node{id}"),
            description: String::new(),
            address: format!("10.0.0.{id}:8443"),
            state: State::Member,
            online,
            shut_down: false,
            heartbeat: Some(Timestamp::UNIX_EPOCH),
            architecture: 2,
            failure_domain: "default".to_owned(),
            standby: false,
            event_hub: false,
            gateway: false,
            witness: false,
            groups: Vec::new(),
            config: std::collections::BTreeMap::new(),
        }
    }

    #[test]
    fn a_recorded_shutdown_does_not_hide_a_running_member() {
        for (online, connected, calls, message) in [
            (true, false, true, "Shut down"),
            (false, false, false, "Shut down"),
            (false, false, true, BLOCKED),
            (true, true, true, OPERATIONAL),
        ] {
            let peers =
                [(MemberId::new(2), PeerStatus { connected, calls, ..PeerStatus::default() })]
                    .into();
            let status =
                Status { node: MemberId::new(1), quorum: true, peers, ..Status::default() };
            let stopped = members::Member { shut_down: true, ..member(2, online) };
            assert_eq!(state(&stopped, &status, Timestamp::UNIX_EPOCH).1, message);
        }
    }

    #[test]
    fn own_observations_take_precedence_over_the_database() {
        let now = Timestamp::from_second(75).unwrap();
        let full = || Some("no space left on device".to_owned());
        let peer = PeerStatus { problem: full(), ..PeerStatus::default() };
        let healthy = Status { node: MemberId::new(1), quorum: true, ..Status::default() };
        let reported = Status { peers: [(MemberId::new(2), peer)].into(), ..healthy.clone() };
        let cut_off = PeerStatus { connected: false, ..PeerStatus::default() };
        let connected = PeerStatus { connected: true, calls: true, ..PeerStatus::default() };
        let one_way = PeerStatus { connected: false, ..connected.clone() };
        let blocked = PeerStatus { calls: false, ..connected.clone() };
        let one_way = Status { peers: [(MemberId::new(2), one_way)].into(), ..healthy.clone() };
        let blocked = Status {
            peers: [(MemberId::new(2), blocked)].into(),
            quorum: false,
            ..healthy.clone()
        };
        let peers = [(MemberId::new(2), cut_off), (MemberId::new(3), connected)].into();
        let without_quorum = Status { quorum: false, peers, ..healthy.clone() };
        let own = Status { problem: full(), ..healthy.clone() };
        for (id, online, status, state, message) in [
            (2, true, &healthy, "Online", "Fully operational"),
            (
                2,
                false,
                &healthy,
                "Offline",
                "No heartbeat for 1m15s (1970-01-01 00:00:00 +0000 UTC)",
            ),
            (2, true, &reported, "Offline", "no space left on device"),
            (2, false, &reported, "Offline", "no space left on device"),
            (1, true, &reported, "Online", "Fully operational"),
            (1, true, &own, "Offline", "no space left on device"),
            (2, true, &own, "Online", "Fully operational"),
            (1, true, &without_quorum, "Online", "The cluster has no majority"),
            (
                2,
                true,
                &without_quorum,
                "Offline",
                "No heartbeat since lxd was started on this member",
            ),
            (3, false, &without_quorum, "Online", "The cluster has no majority"),
            (2, true, &one_way, "Online", BLOCKED),
            (2, false, &one_way, "Offline", BLOCKED),
            (1, true, &blocked, "Offline", "The other members cannot reach it at 10.0.0.1:8443"),
            (2, true, &blocked, "Online", "Fully operational"),
        ] {
            let shown = super::state(&member(id, online), status, now);
            assert_eq!(shown, (state, message.to_owned()), "{id} {online} {status:?}");
        }
    }
}
