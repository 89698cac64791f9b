//! Removal of members. One transaction deletes the row of the member, its certificate and its parts of pools and
//! networks. The leader's control loop then removes its vote and its replica. The member leaves (see `leave`)
//! immediately or when it returns.

use crate::cluster::leader::control_loop;
use crate::cluster::{self, Removal};
use crate::protection;
use base::clock;
use base::failpoint::reached;
use base::id::MemberId;
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::tables::{certificates, instances, removals, volumes};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::peers::{Remote, lookup};
use lxd_resources::everywhere;
use lxd_resources::ingress::ingresses;
use lxd_resources::model::isos;
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::model::member;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::time::Duration;

/// Time to wait for the removal of the replica, and for the member to leave, before the request is answered. Both
/// continue in the background.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A member that has just been removed.
#[derive(Serialize, Deserialize)]
struct RemovedMember {
    node: MemberId,
    address: String,
    attended: bool,
}

/// Removes a member. With `force`, its instances with replicas fail over first. A member that responds must have no other
/// data. An unreachable one needs `force`, and keeps its pools and networks until an operator drops them.
///
/// # Errors
/// Not found if there is no such member, invalid if it is the only one, or unavailable if it does not respond.
/// Nothing is changed then.
pub async fn remove(ctx: &Context, name: &str, force: bool, caller: &Caller) -> Result<()> {
    member::require_clustered(ctx)?;
    let attended = is_attended(ctx, name, force).await?;
    let removal = protection::Removal { force, is_attended: attended };
    Box::pin(protection::before_removal(ctx, name, removal)).await?;
    let history = cluster::history::of_leaving(ctx, name).await;
    let now = clock::now();
    let own = ctx.node.id();
    let write = ctx.db.write("remove", |tx| {
        let member = members::by_name(tx, name)?;
        let member = member.filter(|member| member.state != State::Joining);
        let member = member.ok_or_else(|| Error::not_found("Cluster member not found"))?;
        let is_member = |member: &members::Member| member.state != State::Joining;
        if members::list(tx)?.iter().filter(|member| is_member(member)).count() == 1 {
            return Err(Error::invalid(
                "Member is the only member in the cluster; to make it a standalone server, run: lxc cluster disable",
            ));
        }
        let remains = |other: &members::Member| is_member(other) && other.id != member.id;
        let others = members::without_witnesses(tx)?.into_iter().filter(remains);
        // This member is preferred, because it is online.
        let Some(successor) = others.max_by_key(|other| other.id == own) else {
            return Err(Error::invalid("Only witnesses would remain; remove them or add another member first"));
        };
        if member.id == own {
            // Requests to remove this member are forwarded to another one, if one is reachable.
            return Err(Error::unavailable(
                "Cannot remove this member: no other member is reachable",
            ));
        }
        ingresses::check_removal(tx, member.id)?;
        volumes::hand_over_shared(tx, member.id, successor.id)?;
        if force {
            isos::hand_over(tx, member.id)?;
        }
        if attended {
            require_empty(tx, member.id)?;
        }
        protection::require_rescued(tx, member.id)?;
        for row in instances::on_member(tx, member.id)? {
            links::release_instance(tx, &row)?;
        }
        instances::delete_on_member(tx, member.id)?;
        delete_member(tx, &member, now, attended)?;
        Ok(RemovedMember { node: member.id, address: member.address, attended })
    });
    let removed = write.await?;
    reached("member: removed");
    ctx.events.lifecycle("cluster-member-removed", paths::cluster_member(name), caller, None);
    cluster::history::write(ctx, history.unwrap_or_default()).await;
    release(ctx, name, &removed).await;
    control_loop::wait_until_stable(ctx, REMOVAL_TIMEOUT).await;
    Ok(())
}

/// Waits until the replica of a removed member is gone, and then asks the member to leave if it responds.
async fn release(ctx: &Context, name: &str, removed: &RemovedMember) {
    let gone = control_loop::wait_for_replica_removal(ctx, removed.node);
    match tokio::time::timeout(REMOVAL_TIMEOUT, gone).await {
        Err(_) => tracing::warn!(name, "The replica of a removed member has not been removed yet"),
        Ok(is_gone) if is_gone && removed.attended => {
            if let Err(error) = notify_removed_member(ctx, removed).await {
                let reason = error.chain();
                tracing::warn!(name, "A removed member has not left the cluster yet: {reason}");
            }
        }
        Ok(_) => {}
    }
}

/// Returns an error if a member has instances or custom volumes, which would be lost.
fn require_empty(tx: &mut Tx<'_>, node: MemberId) -> Result<()> {
    let instances = instances::on_member(tx, node)?.into_iter().map(|instance| instance.name);
    let volumes = volumes::on_member(tx, node)?.into_iter().map(|volume| volume.name);
    for (kind, names) in
        [("instances", Vec::from_iter(instances)), ("custom volumes", Vec::from_iter(volumes))]
    {
        if !names.is_empty() {
            return Err(Error::invalid(format_args!(
                "Node still has the following {kind}: {}. Move or delete them first",
                names.join(", ")
            )));
        }
    }
    Ok(())
}

/// Returns whether the member is online and can leave without an operator.
async fn is_attended(ctx: &Context, name: &str, force: bool) -> Result<bool> {
    let answers = match lookup::by_name(ctx, name).await {
        Ok(Some(member)) => {
            let address = &member.remote.address;
            member.remote.probe().await.map_err(|reason| reason.at(address))
        }
        // The transaction returns the error.
        Ok(None) => Ok(()),
        Err(error) if error.kind == Kind::NotFound => Ok(()),
        Err(error) => return Err(error),
    };
    match answers {
        Ok(()) => Ok(true),
        Err(_) if force => Ok(false),
        Err(error) => Err(Error::unavailable(format_args!(
            "{}. Start lxd on {name}, or remove it with \"lxc cluster remove --force {name}\"",
            error.chain()
        ))),
    }
}

fn delete_member(
    tx: &mut Tx<'_>,
    member: &members::Member,
    removed_at: Timestamp,
    attended: bool,
) -> Result<()> {
    let mut parts = everywhere::delete_actions::<Pools>(tx, member.id)?;
    parts.extend(everywhere::delete_actions::<Networks>(tx, member.id)?);
    let parts = serde_json::to_string(&parts)
        .context("encode the pools and networks of a removed member")?;
    if let Some(fingerprint) = certificates::of_member(tx, &member.name)? {
        certificates::delete(tx, &fingerprint)?;
        let node = member.id;
        let name = member.name.clone();
        let removal = removals::Removal { fingerprint, node, name, removed_at, attended, parts };
        removals::insert(tx, &removal)?;
    }
    links::apply(tx, Named::in_cluster(Referent::Member, &member.name), Change::Delete)?;
    members::remove(tx, member.id)
}

/// Asks the member to leave and waits for it.
async fn notify_removed_member(ctx: &Context, removed: &RemovedMember) -> Result<()> {
    let cluster = ctx.tls.public();
    let own = ctx.tls.server();
    let remote = Remote::new(&removed.address, &cluster.fingerprint, &own)?;
    let left = remote.post::<serde_json::Value>(paths::INTERNAL_CLUSTER_LEAVE, &());
    match tokio::time::timeout(REMOVAL_TIMEOUT, left).await {
        Ok(left) => left.map(drop),
        Err(_) => Err(Error::internal("it does not respond in time")),
    }
}

/// Returns the removal of the server with this certificate, once its replica has left the group.
///
/// # Errors
/// Forbidden, as for any untrusted client, if it was not removed.
pub async fn removal(ctx: &Context, fingerprint: &str) -> Result<Removal> {
    let read = ctx.db.read(|tx| {
        let trusted = certificates::get(tx, fingerprint)?.is_some();
        if trusted { Ok(None) } else { removals::get(tx, fingerprint) }
    });
    let removal = read.await?;
    let removal = removal.filter(|removal| ctx.db.replica().has_removed(removal.node.get()));
    let removal = removal.ok_or_else(|| Error::forbidden("not authorized"))?;
    let removals::Removal { node, name, removed_at, attended, parts, .. } = removal;
    let parts = serde_json::from_str(&parts)
        .context("decode the pools and networks of a removed member")?;
    Ok(Removal { node, name, removed_at: Some(removed_at), attended, parts })
}
