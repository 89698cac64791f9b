//! Checks a join on both sides and reports all conflicts at once, before anything is changed.

use super::accept;
use crate::cluster::wire;
use base::clock;
use base::failpoint::reached;
use futures::future::join_all;
use host::facts;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::{instances, members, tokens, volumes};
use lxd_member::error::{Error, Result};
use lxd_member::peers::{Method, Remote, Remotes, lookup};
use lxd_member::release;
use lxd_resources::everywhere;
use lxd_resources::model::member;
use lxd_resources::networks::{Networks, probe};
use lxd_resources::pools::Pools;
use shared_api::cluster::MemberConfigKey;
use shared_api::paths;
use std::time::Duration;
use tokio::time::timeout;
use wire::{JoinAs, Preflight, PreflightReport, Reach};

/// Largest accepted difference between the clocks of a joiner and the member that checks it.
const SKEW_MAX: Duration = Duration::from_secs(30);
/// Time limit for a member's attempt to connect to a joiner.
const REACH: Duration = Duration::from_secs(5);

/// The joining server with its settings as a future member.
pub(in crate::cluster) struct Joiner<'a> {
    /// Its name.
    pub(in crate::cluster) name: &'a str,
    /// `host:port`.
    pub(in crate::cluster) address: &'a str,
    /// The member-specific keys that the operator has chosen for it.
    pub(in crate::cluster) own: &'a [MemberConfigKey],
    /// The kind of member that it wants to become.
    pub(in crate::cluster) kind: JoinAs,
}

/// Checks the join with the cluster and on this host. `listening` is the result of listening at this server's address.
/// Returns the member-specific keys to join with: the joiner's own, completed by those of the token.
///
/// # Errors
/// A conflict that lists all problems.
pub(in crate::cluster) async fn check(
    ctx: &Context,
    cluster: &Remotes,
    joiner: &Joiner<'_>,
    listening: Result<()>,
) -> Result<Vec<MemberConfigKey>> {
    let Joiner { name, address, own, kind } = *joiner;
    let request = Preflight {
        name: name.to_owned(),
        address: address.to_owned(),
        schema: release::schema_version(),
        api: release::extensions().count(),
        architecture: facts::architecture_id(),
        now: clock::now(),
        kind,
    };
    let found: PreflightReport = cluster.post(paths::INTERNAL_CLUSTER_PREFLIGHT, &request).await?;

    let mut keys = found.member_config;
    keys.retain(|given| !own.iter().any(|own| overrides(own, given)));
    keys.extend_from_slice(own);

    // An unreachable or duplicate address would be reported again for each tunnel.
    let is_accepted = listening.is_ok() && found.problems.is_empty();
    let mut problems = Vec::from_iter(listening.err().map(|error| error.message));
    problems.extend(require_no_instances(ctx).await.err().map(|error| error.message));
    problems.extend(found.problems);
    if kind == JoinAs::Member {
        problems.extend(everywhere::conflicts::<Pools>(ctx, cluster, &keys, own).await?);
        problems.extend(everywhere::conflicts::<Networks>(ctx, cluster, &keys, own).await?);
    }
    if kind == JoinAs::Member && is_accepted {
        problems.extend(Box::pin(probe::join_problems(ctx, cluster, name, address, &keys)).await?);
    }
    problems.extend(own.iter().filter_map(unknown_entity));

    if problems.is_empty() { Ok(keys) } else { Err(Error::conflict(problems.join("; "))) }
}

/// Returns an error if this server has instances or custom volumes, because a join would delete them.
pub(in crate::cluster) async fn require_no_instances(ctx: &Context) -> Result<()> {
    let node = ctx.node.id();
    let read = ctx.db.read(|tx| {
        let has_instances = !instances::on_member(tx, node)?.is_empty();
        let has_volumes = !volumes::on_member(tx, node)?.is_empty();
        Ok(if has_instances { Some("instances") } else { has_volumes.then_some("custom volumes") })
    });

    let Some(lost) = read.await? else { return Ok(()) };
    Err(Error::conflict(format_args!("This server has {lost}, which would be lost")))
}

/// Rejects keys of unknown entity types.
fn unknown_entity(key: &MemberConfigKey) -> Option<String> {
    let MemberConfigKey { entity, key, .. } = key;
    let is_known = ["storage-pool", "network"].contains(&entity.as_str());
    (!is_known).then(|| format!("Invalid entity \"{entity}\" of the member's key \"{key}\""))
}

/// Returns whether a key that the operator has chosen replaces one that the token has `given`.
fn overrides(own: &MemberConfigKey, given: &MemberConfigKey) -> bool {
    let is_same = own.entity == given.entity && own.name == given.name && own.key == given.key;
    is_same && !own.value.is_empty()
}

/// Returns the reasons why a joiner with this certificate cannot join, and the configuration of its token.
pub async fn check_joiner(
    ctx: &Context,
    fingerprint: &str,
    joiner: &Preflight,
) -> Result<PreflightReport> {
    let now = clock::now();
    let read = ctx.db.read(|tx| {
        let join = accept::current(tx, fingerprint)?;
        let config = match join.token {
            Some(token) => tokens::config(tx, token)?,
            None => Default::default(),
        };

        let mut members = members::list(tx)?;
        // The row of an earlier attempt of the same joiner is replaced.
        members.retain(|member| Some(member.id) != join.node);
        Ok((members, config))
    });
    let (members, config) = read.await?;

    let mut problems = Vec::new();
    if members.iter().any(|member| member.name == joiner.name) {
        problems.push(format!("The cluster already has a member with name: {}", joiner.name));
    }
    if members.iter().any(|member| member.address == joiner.address) {
        problems.push(format!("The cluster already has a member with address: {}", joiner.address));
    }
    problems.extend(accept::check_versions(joiner.schema, joiner.api).err().map(|no| no.message));

    let mismatch = match (joiner.kind, config.contains_key(tokens::WITNESS)) {
        (JoinAs::Member, true) => Some("The token is for a witness, which joins with: lxd witness"),
        (JoinAs::Witness, false) => {
            Some("A witness needs a token from: lxc cluster add NAME --witness")
        }
        _ => None,
    };
    problems.extend(mismatch.map(str::to_owned));

    problems.extend(skew(joiner.now, now));
    if joiner.architecture == 0 {
        problems.push("The joiner's architecture is not supported".to_owned());
    }

    let reach = Reach { address: joiner.address.clone(), fingerprint: fingerprint.to_owned() };
    problems.extend(connection_failures(ctx, &reach).await?);
    reached("member: preflight");

    let keys = config.iter().filter_map(|(path, value)| MemberConfigKey::from_path(path, value));
    Ok(PreflightReport { problems, member_config: keys.collect() })
}

/// Tries to connect to a joiner. Returns the reason if it fails.
pub async fn reach(ctx: &Context, joiner: &Reach) -> Result<Option<String>> {
    let remote = Remote::new(&joiner.address, &joiner.fingerprint, &ctx.tls.server())?;
    Ok(match timeout(REACH, remote.probe()).await {
        Ok(Ok(())) => None,
        Ok(Err(reason)) => Some(reason.to_string()),
        Err(_) => Some("it does not respond in time".to_owned()),
    })
}

/// Returns one message for each reachable member that cannot connect to a joiner, or to a new address of a member.
pub async fn connection_failures(ctx: &Context, joiner: &Reach) -> Result<Vec<String>> {
    let here = reach(ctx, joiner).await?;
    let own = member::own(ctx).await?.address;

    let body = serde_json::to_value(joiner).map_err(Error::internal)?;
    let others = lookup::answering(ctx).await?.into_iter().map(async |member| {
        let path = paths::INTERNAL_CLUSTER_REACH;
        let asked = member.remote.notify(Method::POST, path, Some(body.clone()));
        // A member that does not respond does not prevent the join.
        let response = timeout(REACH * 2, asked).await.ok()?.ok()?;
        let reason: Option<String> = serde_json::from_value(response).ok()?;
        reason.map(|reason| (member.remote.address, reason))
    });
    let others = join_all(others).await.into_iter().flatten();

    let failures = here.map(|reason| (own, reason)).into_iter().chain(others);
    let address = &joiner.address;
    let describe = |(from, reason)| format!("{address} cannot be reached from {from}: {reason}");
    Ok(failures.map(describe).collect())
}

/// Returns a problem if the joiner's time (`there`) differs too much from that of this member.
fn skew(there: Timestamp, here: Timestamp) -> Option<String> {
    let ahead = there.duration_since(here);
    (ahead.unsigned_abs() > SKEW_MAX).then(|| {
        let way = if ahead.is_negative() { "behind" } else { "ahead of" };
        let seconds = ahead.unsigned_abs().as_secs();
        format!("The joiner's clock is {seconds} seconds {way} the cluster's")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_may_differ_by_30_seconds() {
        let now: Timestamp = "2026-11-23T00:00:00Z".parse().unwrap();
        let after = |seconds| now + jiff::SignedDuration::from_secs(seconds);
        assert_eq!(skew(after(30), now), None);
        assert_eq!(skew(after(-30), now), None);
        let text = "The joiner's clock is 3600 seconds ahead of the cluster's";
        assert_eq!(skew(after(3600), now).as_deref(), Some(text));
        let text = "The joiner's clock is 31 seconds behind the cluster's";
        assert_eq!(skew(after(-31), now).as_deref(), Some(text));
    }
}
