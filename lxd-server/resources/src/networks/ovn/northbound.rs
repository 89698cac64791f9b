//! Writes the topology to the northbound database.
//!
//! Members write without a lock between them. Each reads the northbound database before ours, and continues until ours
//! is unchanged after its write, so that an outdated topology never remains.

use super::{clones, ovn_error, topology};
use crate::model::member;
use crate::networks::shared;
use futures::FutureExt;
use host::network::ovn::{self, Northbound, Tls, Topology};
use lxd_member::context::Context;
use lxd_member::db::Revision;
use lxd_member::db::tables::config;
use lxd_member::error::{Error, Kind, Result};
use parking_lot::{Mutex, MutexGuard};
use shared_api::config::Effective;
use shared_api::config::ovn::{CA_CERT, CLIENT_CERT, CLIENT_KEY, CONNECTION};

/// Limit of the attempts to write while other members write too.
const ATTEMPTS_MAX: usize = 8;

#[derive(Default)]
pub(in crate::networks) struct Writer {
    /// The lock that orders the runs of this member.
    turn: tokio::sync::Mutex<()>,
    runs: Mutex<Runs>,
}

#[derive(Default)]
struct Runs {
    begun: u64,
    ended: u64,
    /// The reason why the last run has failed.
    failure: Option<String>,
    /// The topology of the last successful run.
    written: Topology,
}

/// Brings the northbound database up to date. Without a quorum it changes nothing, because the replica of this member may
/// be outdated. Concurrent callers share a run.
///
/// # Errors
/// The northbound database does not answer.
pub async fn apply(ctx: &Context) -> Result<()> {
    let (begun, ended) = {
        let runs = runs(ctx);
        (runs.begun, runs.ended)
    };
    let _turn = shared::state(ctx).ovn_writer.turn.lock().await;
    let number = {
        let mut runs = runs(ctx);
        match &runs.failure {
            // Callers do not add up their timeouts.
            Some(reason) if runs.ended > ended => return Err(Error::new(Kind::Internal, reason)),
            None if runs.ended > begun => return Ok(()),
            _ => runs.begun += 1,
        }
        runs.begun
    };
    let written = write(ctx).await;
    let mut runs = runs(ctx);
    (runs.ended, runs.failure) = (number, written.as_ref().err().map(Error::chain));
    if let Some(topology) = written? {
        runs.written = topology;
    }
    Ok(())
}

/// Returns the reason why this member could not update the northbound database at its last attempt.
pub fn problem(ctx: &Context) -> Option<String> {
    runs(ctx).failure.clone()
}

/// Returns an error unless the northbound database answers, and no other copy of this cluster uses it.
pub(in crate::networks) async fn require_reachable(ctx: &Context) -> Result<()> {
    let cluster = &member::cluster_id(ctx);
    let owner = ctx.db.read_local(|tx| topology::empty(tx, cluster)).await?;

    database(ctx).await?.check_access(&owner).await.map_err(|error| ovn_error(&error))
}

/// Returns the name of the host that is the gateway of a network now.
pub(super) async fn gateway_chassis(ctx: &Context, id: i64) -> Result<Option<String>> {
    database(ctx).await?.gateway_chassis(id).await.map_err(|error| ovn_error(&error))
}

/// Returns whether this member has last written this topology, with success.
pub(super) fn has_written(ctx: &Context, topology: &Topology) -> bool {
    let runs = runs(ctx);
    runs.failure.is_none() && runs.written == *topology
}

/// Returns whether the northbound database may contain networks that this member has written.
pub(super) fn has_networks(ctx: &Context) -> bool {
    !runs(ctx).written.networks.is_empty()
}

/// Forgets the last runs, because no logical network is left.
pub(super) fn forget(ctx: &Context) {
    let mut runs = runs(ctx);
    (runs.failure, runs.written) = (None, Topology::default());
}

/// Returns the topology that the northbound database has afterwards, or `None` without a quorum.
async fn write(ctx: &Context) -> Result<Option<Topology>> {
    let database = database(ctx).await?;
    let mut written = None;
    for _ in 0..ATTEMPTS_MAX {
        let present = database.read().await.map_err(|error| ovn_error(&error))?;
        let (wanted, revision) = ctx.db.track(wanted(ctx).boxed()).await;
        let Some(wanted) = wanted? else { return Ok(None) };

        match database.write(&present, &wanted).await {
            Ok(false) => return Ok(Some(wanted)),
            Ok(true) if is_current(ctx, &wanted, &revision).await? => return Ok(Some(wanted)),
            Ok(true) => written = Some(wanted),
            Err(ovn::Error::Conflict) => {}
            Err(error) => return Err(ovn_error(&error)),
        }
    }
    // Later changes have their own writers.
    written.map(Some).ok_or_else(|| ovn_error(&ovn::Error::Conflict))
}

/// Returns whether a topology that was read after `revision` is still the wanted one, or there is no quorum to decide that.
async fn is_current(ctx: &Context, topology: &Topology, revision: &Revision) -> Result<bool> {
    // The empty read waits for all committed changes.
    match ctx.db.read(|_| Ok(())).await {
        Err(error) if error.kind == Kind::Unavailable => Ok(true),
        Ok(()) if ctx.db.is_current(revision) => Ok(true),
        _ => Ok(wanted(ctx).await?.is_none_or(|now| now == *topology)),
    }
}

async fn wanted(ctx: &Context) -> Result<Option<Topology>> {
    let cluster = &member::cluster_id(ctx);
    let read = async {
        clones::detect(ctx).await?;
        ctx.db.read(|tx| topology::read(tx, cluster)).await
    };

    match Box::pin(read).await {
        Err(error) if error.kind == Kind::Unavailable => Ok(None),
        read => read.map(Some),
    }
}

pub(super) async fn database(ctx: &Context) -> Result<Northbound> {
    let keys = ctx.db.read_local(config::all).await?;
    let get = |key| Effective::server(&keys).get(key).to_owned();
    let tls = Tls { ca: get(CA_CERT), certificate: get(CLIENT_CERT), key: get(CLIENT_KEY) };
    Ok(Northbound { connection: get(CONNECTION), tls, root: ctx.dir.clone() })
}

fn runs(ctx: &Context) -> MutexGuard<'_, Runs> {
    shared::state(ctx).ovn_writer.runs.lock()
}
