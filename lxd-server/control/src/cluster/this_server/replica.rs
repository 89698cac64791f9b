//! Preparation of a new replica next to the current one, the switch to it, and the removal of the old one.

use super::MEMBERSHIP;
use crate::cluster::Accepted;
use base::failpoint::reached;
use base::limits;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::peers::{self, Replica};
use lxd_member::tasks::Task;
use lxd_member::tls::{self, Authority, KeyPair};
use lxd_resources::model::member;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;

/// Removes a replica that was being prepared.
#[derive(Serialize, Deserialize)]
pub struct RemoveReplica {
    directory: String,
}

impl Undo for RemoveReplica {
    const NAME: &'static str = "remove prepared replica";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if ctx.local.replica().await?.is_some_and(|current| current == self.directory) {
            // The daemon was killed after it had switched to this replica.
            return Ok(());
        }

        if let Some(replica) = ctx.node.prepared(&self.directory) {
            ctx.node.serve_streams(None);
            replica.db.close().await;
        }
        peers::remove_replica(&database_dir(ctx), &self.directory).await
    }
}

/// Opens a new replica next to the current one. The cluster's leader can fill it from now on.
pub(super) async fn prepare(
    ctx: &Context,
    job: &mut Job,
    accepted: &Accepted,
    key: String,
) -> Result<Arc<Replica>> {
    let authority = Authority::from_pem(
        accepted.authority_certificate.clone(),
        accepted.authority_key.clone(),
    )?;
    let parts = peers::Accepted {
        authority: authority.also_trusting(accepted.also_trusted.clone()),
        member: KeyPair::from_pem(accepted.certificate.clone(), key)?,
        cluster: KeyPair::from_pem(
            accepted.cluster_certificate.clone(),
            accepted.cluster_key.clone(),
        )?,
    };

    let database = database_dir(ctx);
    let directory = peers::directory_name();
    job.undo(&RemoveReplica { directory: directory.clone() }).await?;
    Replica::prepare(&database, &directory, &parts)?;
    reached("join: directory created");

    open_prepared(ctx, &directory).await
}

/// Opens a prepared replica whose directory exists.
pub(super) async fn open_prepared(ctx: &Context, directory: &str) -> Result<Arc<Replica>> {
    let opened = Replica::open(&database_dir(ctx), directory, &ctx.options).await?;
    let replica = Arc::new(opened);
    ctx.node.serve_streams(Some(replica.clone()));
    Ok(replica)
}

/// Waits until a prepared replica has received this member's own row. There is no time limit as long as data arrives.
pub(super) async fn wait_for_own_row(replica: &Replica) -> Result<()> {
    // The position is read before the row, so an entry that arrives in between ends the wait.
    let mut applied = replica.status().applied;
    while own_state(replica).await.is_none() {
        let more = tokio::time::timeout(limits::JOIN_SILENCE, replica.db.applied_after(applied));
        let silent = |_| Error::internal("Timed out while receiving the cluster database");
        applied = more.await.map_err(silent)?;
    }
    Ok(())
}

/// Waits until this server is a member according to a prepared replica.
pub(super) async fn wait_for_membership(replica: &Replica) {
    let mut applied = replica.status().applied;
    while own_state(replica).await != Some(State::Member) {
        applied = replica.db.applied_after(applied).await;
    }
}

/// Returns the state of this member in a prepared replica, or `None` until its row has arrived.
async fn own_state(replica: &Replica) -> Option<State> {
    let node = replica.membership.node;
    // The tables do not exist until the first entries have arrived.
    let row = replica.db.read_local(|tx| members::get(tx, node)).await;
    row.ok().flatten().map(|member| member.state)
}

/// Switches to the prepared replica of a cluster. After the switch is recorded, nothing can fail.
pub(super) async fn switch_to(ctx: &Context, replica: Arc<Replica>) -> Result<()> {
    let certificate = PublicCertificate::of(&replica)?;

    // A power failure could otherwise leave the replica without tables until it reaches the leader again.
    if let Err(error) = replica.db.snapshot().await {
        tracing::warn!(%error, "The new database was not written to disk at once");
    }

    // From this record on, a restart opens the new replica and `RemoveReplica` keeps it.
    let members: Vec<String> = replica.status().addresses.into_values().collect();
    ctx.local.use_replica(&replica.directory, &members).await?;

    let previous = adopt(ctx, replica, certificate);
    if let Ok(own) = member::own(ctx).await {
        ctx.events.set_location(own.id, &own.name);
    }

    previous.close().await;
    remove_previous(ctx).await;
    Ok(())
}

/// The cluster certificate with the TLS settings to present it to clients.
pub(in crate::cluster) struct PublicCertificate {
    key_pair: Arc<tls::KeyPair>,
    settings: Arc<rustls::ServerConfig>,
}

impl PublicCertificate {
    /// Returns the certificate of a replica's cluster.
    pub(in crate::cluster) fn of(replica: &Replica) -> Result<Self> {
        let key_pair = replica.cluster.clone().context("find the cluster's certificate")?;
        Ok(Self { settings: tls::public_server(&key_pair)?, key_pair })
    }
}

/// Switches to a replica of a cluster, presents the cluster certificate and accepts connections from other replicas.
/// Returns the database used before. This cannot fail, because the previous steps cannot be undone.
pub(in crate::cluster) fn adopt(
    ctx: &Context,
    replica: Arc<Replica>,
    certificate: PublicCertificate,
) -> replicated_sqlite::Db {
    if let Err(error) = certificate.key_pair.save(&ctx.dir, "cluster") {
        tracing::warn!(
            "Could not write the cluster certificate, which the next start will repeat: {}",
            error.chain()
        );
    }

    ctx.node.set_public(certificate.settings);
    ctx.tls.set_public(certificate.key_pair);
    exchange(ctx, replica)
}

/// Switches to another replica, and accepts connections from other replicas if it belongs to a cluster. Returns the
/// database used before.
pub(super) fn exchange(ctx: &Context, replica: Arc<Replica>) -> replicated_sqlite::Db {
    let previous = ctx.db.exchange(replica.db.clone());
    ctx.node.exchange(replica.clone());
    ctx.node.serve_streams(replica.cluster.is_some().then_some(replica));
    previous
}

/// The task that removes unused replicas that a crash left behind. The start of the daemon wakes it.
pub struct UnusedReplicas;

impl Task<Context> for UnusedReplicas {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let _locked = ctx.jobs.lock([MEMBERSHIP]).await;
        // A placeholder does not use the directory that it names, and an unfinished join still needs its replica.
        if !ctx.node.replica().is_placeholder() && !ctx.jobs.is_unfinished(&MEMBERSHIP) {
            remove_previous(ctx).await;
        }
        Ok(())
    }
}

/// Removes all replicas but the one in use.
pub(super) async fn remove_previous(ctx: &Context) {
    let directory = ctx.node.replica().directory.clone();
    if let Err(error) = peers::remove_other_replicas(&database_dir(ctx), &directory).await {
        tracing::warn!(
            "Could not remove the previous replica, which the next start will repeat: {}",
            error.chain()
        );
    }
}

pub(in crate::cluster) fn database_dir(ctx: &Context) -> PathBuf {
    ctx.dir.join("database")
}
