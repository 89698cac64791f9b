//! New addresses of members, which operators set with `lxc cluster set-address`, or with `lxd cluster edit` while the daemons
//! are stopped. Each member records its own one in the database, from which the leader passes it on to the replicas.

use crate::cluster::{Reach, connection_failures};
use base::failpoint::reached;
use lxd_member::context::Context;
use lxd_member::db::tables::certificates::{self, Kind};
use lxd_member::db::tables::members;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::{Method, NewAddress, Remote, Replica};
use lxd_member::tasks::Task;
use lxd_resources::model::member;
use shared_api::paths;
use std::time::Duration;

/// Interval between attempts.
const INTERVAL: Duration = Duration::from_secs(1);

/// Returns the new address of this member, as long as not all members know it.
pub fn new_address(ctx: &Context) -> Option<NewAddress> {
    let replica = ctx.node.replica();
    replica.moved.all().remove(&replica.membership.node)
}

/// Gives this member another address, at which it already listens. [`AddressPublisher`] tells the other members.
///
/// # Errors
/// Another member has the address or cannot connect to it.
pub async fn change_address(ctx: &Context, new: NewAddress) -> Result<()> {
    let replica = ctx.node.replica();
    let to = &new.to;
    let members = ctx.db.read(members::list).await?;
    if members.iter().any(|member| member.address == *to) {
        return Err(Error::conflict(format_args!("A cluster member already has address {to}")));
    }

    let certificate = replica.cluster.as_ref().context("find the cluster's certificate")?;
    let reach = Reach { address: to.clone(), fingerprint: certificate.fingerprint.clone() };
    let problems = connection_failures(ctx, &reach).await?;
    if !problems.is_empty() {
        return Err(Error::invalid(problems.join("; ")));
    }

    replica.move_to(new)?;
    reached("address: verified");
    Ok(())
}

/// The task that records the new address of this member. A run lasts until the replicas know those of all members.
pub struct AddressPublisher;

impl Task<Context> for AddressPublisher {
    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let replica = ctx.node.replica();
        while !replica.moved.all().is_empty() {
            tokio::select! {
                () = ctx.stop.cancelled() => break,
                () = tokio::time::sleep(INTERVAL) => {}
            }

            if let Err(error) = publish(ctx, &replica).await {
                tracing::debug!("The new address was not recorded yet: {}", error.chain());
                continue;
            }

            let known = replica.status().addresses;
            if replica.moved.all().iter().all(|(id, moved)| known.get(id) != Some(&moved.from)) {
                replica.forget_moved();
                tracing::info!("All members know the new addresses");
            }
        }
        Ok(())
    }
}

/// Records the new address of this member, unless the database has it already.
async fn publish(ctx: &Context, replica: &Replica) -> Result<()> {
    let node = replica.membership.node;
    let Some(NewAddress { to, .. }) = new_address(ctx) else { return Ok(()) };
    if member::own(ctx).await?.address == to {
        return Ok(());
    }

    let mut outcome = ctx.db.write_idempotent(|tx| members::set_address(tx, node, &to)).await;
    if outcome.is_ok() {
        return outcome;
    }

    // If the others only know the former address, this member has no quorum, but it can still reach them.
    let certificate = replica.cluster.as_ref().context("find the cluster's certificate")?;
    let others = replica.status().addresses.into_iter().filter(|(id, _)| *id != node);
    for (id, address) in others {
        let address = replica.moved.address(id, &address);
        let remote = Remote::new(&address, &certificate.fingerprint, &ctx.tls.server())?;
        let path = paths::INTERNAL_CLUSTER_ADDRESS;
        let body = Some(to.as_str().into());
        outcome = remote.notify(Method::POST, path, body).await.map(drop);
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

/// Records the new address of the member with this certificate.
pub async fn record_address(ctx: &Context, fingerprint: &str, address: &str) -> Result<()> {
    let write = ctx.db.write_idempotent(|tx| {
        let known = certificates::get(tx, fingerprint)?;
        let server = known.filter(|known| known.kind == Kind::Server);
        let name = server.ok_or_else(|| Error::forbidden("not authorized"))?.name;
        let member = members::by_name(tx, &name)?;
        let member = member.ok_or_else(|| Error::not_found("Cluster member not found"))?;
        members::set_address(tx, member.id, address)
    });
    write.await
}
