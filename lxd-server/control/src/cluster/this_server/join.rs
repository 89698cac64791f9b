//! Joins this server to an existing cluster. A failed join is rolled back on both sides.
//!
//! The new replica is prepared next to the current one, and switching to it is the last step.

use super::activation::{self, ActivateMember};
use super::invitation::{self, Invitation};
use super::{MEMBERSHIP, inspect, replica};
use crate::cluster::leader::control_loop;
use crate::cluster::membership::preflight;
use crate::cluster::wire::JoinAs;
use crate::cluster::{Accept, Accepted, server_config};
use base::failpoint::reached;
use base::limits;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::facts;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::jobs::{Job, StoredAction};
use lxd_member::operations::Progress;
use lxd_member::peers::Remotes;
use lxd_member::release;
use lxd_member::tls;
use lxd_resources::everywhere;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use shared_api::cluster::{ClusterPut, MemberConfigKey};
use shared_api::config::Map;
use shared_api::paths;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

/// Time to wait for role changes before the join is reported as complete.
const SETTLE: Duration = Duration::from_secs(3);

/// The storage pools and networks of a joiner.
#[derive(Default)]
struct Objects {
    /// The member-specific keys of each pool.
    storage_pools: BTreeMap<String, Map>,
    /// The member-specific keys of each network.
    networks: BTreeMap<String, Map>,
    /// Actions that delete the objects which the cluster does not have.
    deleted: Vec<StoredAction>,
}

/// Joins a cluster. If the join fails or is cancelled, it is rolled back on both sides.
///
/// 1. A member admits this server for joining only, and its preflight reports all conflicts at once.
/// 2. This server creates the cluster's pools and networks.
/// 3. The cluster assigns a node id, and the leader sends the database.
/// 4. This server asks for its activation, switches to the new database, and deletes the pools and networks that the
///    cluster does not have.
///
/// A rollback leaves the token valid. The last step is always completed, because the cluster's answer may have been
/// lost.
pub(super) async fn join(
    ctx: &Context,
    request: &ClusterPut,
    kind: JoinAs,
    progress: Option<&Progress>,
) -> Result<()> {
    let joined = ctx.jobs.run(ctx, "Joining cluster", [MEMBERSHIP], async |job| {
        if let Some(progress) = progress {
            job.follow(progress)?;
        }
        activation::require_standalone(ctx)?;

        let invitation = Invitation::of(request)?;
        let joined = take_steps(ctx, job, request, kind, &invitation).await;
        joined.map_err(|error| error.prefix("Failed to join cluster"))
    });
    joined.await?;

    // The start connects the networks to those of the other members.
    let connected = everywhere::start_all::<Networks>(ctx);
    tokio::join!(control_loop::wait_until_stable(ctx, SETTLE), connected);
    Ok(())
}

/// Runs the steps that [`join`] lists, and records their undo actions in `job`.
async fn take_steps(
    ctx: &Context,
    job: &mut Job,
    request: &ClusterPut,
    kind: JoinAs,
    invitation: &Invitation,
) -> Result<()> {
    reached("join: started");
    let address = server_config::cluster_address(ctx, &request.server_address).await?;

    // A failure to listen does not end the join yet, because the preflight reports it with all other conflicts.
    let listening = server_config::listen_for_cluster(ctx, job, &request.server_address).await;
    reached("join: listening");

    // The cluster can admit this server although its answer is lost, so the undo action precedes the request.
    let cluster = Arc::new(invitation::connect(ctx, invitation).await?);
    job.undo(&invitation.abandon()).await?;
    invitation::present(ctx, invitation, &cluster).await?;
    reached("join: admitted");

    let keepalives = send_keepalives(cluster.clone());
    let joiner = preflight::Joiner {
        name: invitation.name.as_str(),
        address: &address,
        own: &request.member_config,
        kind,
    };
    let keys = preflight::check(ctx, &cluster, &joiner, listening.map(drop)).await?;
    reached("join: checked");

    let Objects { storage_pools, networks, deleted } = match kind {
        JoinAs::Member => create_objects(ctx, job, &cluster, &keys).await?,
        JoinAs::Witness => Objects::default(),
    };

    let (key, public_key) = tls::member_key()?;
    let accept = Accept {
        name: invitation.name.to_string(),
        address,
        architecture: facts::architecture_id(),
        schema: release::schema_version(),
        api: release::extensions().count(),
        public_key: STANDARD.encode(public_key),
        storage_pools,
        networks,
    };
    job.check_cancelled()?;
    let accepted: Accepted = cluster.post(paths::INTERNAL_CLUSTER_ACCEPT, &accept).await?;
    reached("join: accepted");

    let replica = replica::prepare(ctx, job, &accepted, key).await?;
    reached("join: replica opened");
    replica::wait_for_own_row(&replica).await?;
    reached("join: replica received");

    let mut addresses = vec![cluster.address().to_owned()];
    addresses.extend(accepted.members.into_iter().map(|member| member.address));

    // An instance or a volume may have been created since the preflight.
    preflight::require_no_instances(ctx).await?;

    // Without keepalives the join eventually times out in the cluster, so its outcome becomes certain.
    drop(keepalives);
    job.must_finish(ActivateMember::new(&replica, addresses, deleted)).await?;
    reached("join: replica in use");
    Ok(())
}

/// Creates the cluster's storage pools and networks on this host.
async fn create_objects(
    ctx: &Context,
    job: &mut Job,
    cluster: &Remotes,
    keys: &[MemberConfigKey],
) -> Result<Objects> {
    // These objects are only deleted after the activation, so a failed join keeps them.
    let deleted = inspect::deleted_by_join(ctx, cluster).await?;
    for object in deleted.keys() {
        tracing::info!("The cluster does not have {object}, so the join deletes it");
    }
    let deleted = deleted.into_values().collect();

    let storage_pools = everywhere::prepare_join::<Pools>(ctx, job, cluster, keys).await?;
    reached("join: pools created");
    let networks = everywhere::prepare_join::<Networks>(ctx, job, cluster, keys).await?;
    reached("join: networks created");
    Ok(Objects { storage_pools, networks, deleted })
}

/// Sends keepalives to the cluster until the handle is dropped.
fn send_keepalives(cluster: Arc<Remotes>) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        loop {
            tokio::time::sleep(limits::JOIN_TIMEOUT / 4).await;
            let heard = cluster.post::<serde_json::Value>(paths::INTERNAL_CLUSTER_JOIN, &()).await;
            if let Err(error) = heard {
                tracing::info!("Could not send a keepalive to the cluster: {error}");
            }
        }
    }))
}
