//! Replacement of a replica that is damaged, missing or outdated, or that a recovery has given up. Its member must never
//! act under its node id again. It asks the others for a new id and receives the database like a joiner, but keeps its
//! name, certificate, pools and networks. The leader's control loop removes the old id.
//!
//! After a crash, the next start asks again and gets yet another id.

use super::{MEMBERSHIP, leave, replica};
use crate::cluster::membership::accept;
use crate::cluster::{Accepted, Rejoin};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lxd_member::context::Context;
use lxd_member::db::tables::certificates::{self, Kind};
use lxd_member::db::tables::members;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::{Remote, Replica};
use lxd_member::release;
use lxd_member::tls;
use shared_api::paths;
use std::sync::Arc;
use std::time::Duration;

/// Pause before the members are asked again.
const RETRY: Duration = Duration::from_secs(2);

/// Asks for a new node id until this server has one, the other members report that it was removed, or the daemon stops.
/// `lost` is the unusable replica.
pub async fn rejoin(ctx: &Context, lost: &Arc<Replica>) {
    let mut reported = String::new();
    // An operator may make the server standalone in the meantime.
    while Arc::ptr_eq(lost, &ctx.node.replica()) {
        let Err(error) = attempt(ctx, lost).await else { continue };

        let reason = error.chain();
        if reason != reported {
            tracing::error!("Could not rejoin the cluster: {reason}");
        }
        reported = reason;

        if let Ok(Some(removal)) = leave::ask(ctx).await {
            let problem = leave::describe(&removal);
            tracing::error!("{problem}");
            ctx.db.replica().set_problem(Some(problem));
            return;
        }

        tokio::select! {
            () = ctx.stop.cancelled() => return,
            () = tokio::time::sleep(RETRY) => {}
        }
    }
}

/// Asks for a new node id and receives the database under it.
pub(super) async fn attempt(ctx: &Context, lost: &Arc<Replica>) -> Result<()> {
    let rejoined = ctx.jobs.run(ctx, "Rejoining cluster", [MEMBERSHIP], async |job| {
        // Another job may have replaced the replica while this one waited for the lock.
        if !Arc::ptr_eq(lost, &ctx.node.replica()) {
            return Ok(());
        }

        let (key, public_key) = tls::member_key()?;
        let request = Rejoin {
            schema: release::schema_version(),
            api: release::extensions().count(),
            public_key: STANDARD.encode(public_key),
        };
        let accepted = ask(ctx, &request).await?;

        let replica = replica::prepare(ctx, job, &accepted, key).await?;
        replica::wait_for_own_row(&replica).await?;
        replica::switch_to(ctx, replica).await?;
        tracing::info!(node = ctx.node.id().get(), "This server has rejoined its cluster");
        Ok(())
    });
    rejoined.await
}

/// Asks the members in turn for a new node id.
async fn ask(ctx: &Context, request: &Rejoin) -> Result<Accepted> {
    let cluster = ctx.node.replica().cluster.clone().context("find the cluster's certificate")?;
    let status = ctx.db.status();

    // After a recovery, only members that reject this replica belong to the current cluster.
    let rejects = |address: &String| {
        let mut peers = status.peers.iter().filter(|(_, peer)| peer.removed);
        peers.any(|(id, _)| status.addresses.get(id) == Some(address))
    };
    let mut addresses = ctx.local.members().await?;
    addresses.sort_by_key(|address| !rejects(address));

    let mut errors = Vec::new();
    for address in addresses {
        let remote = Remote::new(&address, &cluster.fingerprint, &ctx.tls.server())?;
        match remote.post(paths::INTERNAL_CLUSTER_REJOIN, request).await {
            Ok(accepted) => return Ok(accepted),
            Err(error) => errors.push(format!("{address}: {}", error.chain())),
        }
    }

    Err(Error::unavailable(format_args!(
        "no other member accepted the request ({})",
        errors.join("; ")
    )))
}

/// Assigns a new node id to a member that lost its replica.
pub async fn readmit(ctx: &Context, fingerprint: &str, request: &Rejoin) -> Result<Accepted> {
    accept::check_versions(request.schema, request.api)?;
    let key = STANDARD.decode(&request.public_key).context("read the member's key")?;

    let write = ctx.db.write_idempotent(|tx| {
        let known = certificates::get(tx, fingerprint)?;
        let server = known.filter(|known| known.kind == Kind::Server);
        let name = server.ok_or_else(|| Error::forbidden("not authorized"))?.name;
        let member = members::by_name(tx, &name)?;
        let member = member.ok_or_else(|| Error::not_found("Cluster member not found"))?;

        let node = members::replace_id(tx, member.id)?;
        Ok((member.name, node, members::list(tx)?))
    });
    let (name, node, members) = write.await?;

    tracing::warn!(
        name,
        node = node.get(),
        "A member that lost its replica rejoins with a new node id"
    );
    accept::acceptance(ctx, node, &key, members)
}
