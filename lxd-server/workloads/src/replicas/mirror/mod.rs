//! Mirrors: each write of a machine waits until the holders of its replicas have appended it to their *tails*.
//!
//! A replica is *in sync* if its point and its tail have every acknowledged write. Only the commit of a round records
//! that. Before a write may bypass a holder, the owner records the replica as *stale*, which also cancels its round.

mod link;
mod parts;
pub mod tails;
mod task;
mod watch;

pub use task::{Mirrors, end_all};
pub(super) use watch::Watch;

use super::holder::replaced;
use super::scope::{self, Scope};
use super::{live_move_lock, shared};
use base::id::{InstanceId, MemberId, Segment};
use futures::StreamExt;
use futures::future::join_all;
use host::instance::writes::Header;
use host::instance::{Machine, Mark};
use host::path::Directory;
use host::storage::volumes::block;
use link::Link;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::Object;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::pools::volume_path;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

/// The pause between two attempts to record a replica as stale.
const RETRY: Duration = Duration::from_millis(200);
/// The time in which a machine has ended after its supervisor has closed the mirror.
const END_DELAY: Duration = Duration::from_secs(2);

/// The mirror of a running machine.
pub(super) struct Mirror {
    id: InstanceId,
    disks: Vec<Disk>,
    /// The links by the node ids of their holders. A link is only removed when its replica is recorded as stale.
    links: Mutex<HashMap<MemberId, Arc<Link>>>,
}

#[derive(Clone, PartialEq, Eq)]
struct Disk {
    file: PathBuf,
    bytes: u64,
}

/// The reason why the point that a round is about to capture will be in sync.
pub(super) enum Assurance {
    /// The machine is stopped, and its start would cancel the round.
    Stopped,
    /// All writes since a moment before the capture pass through a link, from this segment on.
    Tail { link: Arc<Link>, start: Segment },
}

impl Assurance {
    /// Returns the start of the tail, or an error if the tail may lack writes that the point has.
    pub(super) fn tail(&self) -> Result<Option<Segment>> {
        match self {
            Self::Stopped => Ok(None),
            Self::Tail { link, start } if link.is_intact() => Ok(Some(*start)),
            Self::Tail { .. } => Err(replaced()),
        }
    }
}

/// Returns whether a round can keep a replica in sync without a new link.
pub(super) async fn is_ready(ctx: &Context, id: InstanceId, holder: MemberId) -> Result<bool> {
    if !ctx.runtime().is_running(id) {
        return Ok(true);
    }
    let Some(mirror) = find(ctx, id) else { return Ok(false) };
    let Some(link) = mirror.link(holder) else { return Ok(false) };

    match link.probe().await {
        Ok(()) => Ok(true),
        Err(error) => mirror.abandon(ctx, &link, &error).await.map(|()| false),
    }
}

/// Lets a holder begin the tail for the point of its pending round. The caller has locked the instance.
pub(super) async fn attach(
    ctx: &Context,
    scope: &Scope,
    holder: &OtherMember,
) -> Result<Assurance> {
    let id = scope.id();
    if !ctx.runtime().is_running(id) {
        return Ok(Assurance::Stopped);
    }

    let _locked = ctx.jobs.lock([mirror_lock(id)]).await;
    let mirror = match find(ctx, id).filter(|mirror| mirror.disks == disks(ctx, scope)) {
        Some(mirror) => mirror,
        None => start(ctx, scope).await?,
    };

    let link = match mirror.link(holder.id) {
        Some(link) => link,
        None => {
            let link = Arc::new(Link::open(scope, files(&mirror.disks), holder).await?);
            mirror.links().insert(holder.id, Arc::clone(&link));
            link
        }
    };

    // Each write in an earlier segment has reached the disk before, so the point will have it.
    Ok(Assurance::Tail { start: link.begin_tail().await?, link })
}

/// Returns whether the tail on a holder has grown so much that a round should shorten it.
pub(super) fn is_long(ctx: &Context, id: InstanceId, holder: MemberId) -> bool {
    find(ctx, id).and_then(|mirror| mirror.link(holder)).is_some_and(|link| link.is_long())
}

/// Records the replicas of a locked machine as stale, because it is about to start without a mirror.
pub(crate) async fn before_start(ctx: &Context, id: InstanceId) -> Result<()> {
    // The local database may lack the commit of the last round, so the keys count too.
    let may_be_in_sync = ctx.db.read_local(|tx| {
        let all = replicas::of_instance(tx, id)?;
        Ok(all.iter().any(Replica::is_in_sync)
            || !all.is_empty() && scope::by_id(tx, id)?.is_synchronous())
    });
    let may_be_in_sync = may_be_in_sync.await? || ctx.jobs.is_locked(&live_move_lock(id));

    let _locked = ctx.jobs.lock([mirror_lock(id)]).await;
    if may_be_in_sync {
        let recorded = record_stale(ctx, id, None).await;
        recorded
            .map_err(|error| error.prefix("A machine with synchronous replicas needs a quorum"))?;
    }
    all(ctx).remove(&id);
    Ok(())
}

/// Ends the mirror of a locked machine if it does not cover the present disks, which the machine is about to get.
pub(crate) async fn before_change(ctx: &Context, id: InstanceId) -> Result<()> {
    if !Machine::new(ctx.runtime().as_ref(), id).is_mirrored() {
        return Ok(());
    }

    let scope = ctx.db.read_local(|tx| scope::by_id(tx, id)).await?;
    let is_covered = find(ctx, id).is_some_and(|mirror| mirror.disks == disks(ctx, &scope));
    if is_covered && scope.mirror_obstacle().is_none() { Ok(()) } else { end(ctx, id).await }
}

/// Records all replicas of a machine as stale, and then lets its guest write without them.
pub(crate) async fn end(ctx: &Context, id: InstanceId) -> Result<()> {
    let _locked = ctx.jobs.lock([mirror_lock(id)]).await;
    end_locked(ctx, id).await
}

async fn end_locked(ctx: &Context, id: InstanceId) -> Result<()> {
    let machine = Machine::new(ctx.runtime().as_ref(), id);
    let mirror = find(ctx, id);
    if mirror.is_none() && !machine.is_mirrored() {
        return Ok(());
    }

    mirror.inspect(|mirror| mirror.close_links());
    record_stale(ctx, id, None).await?;

    all(ctx).remove(&id);
    match machine.end_mirror().await {
        Err(error) if machine.is_running() => Err(error).context("end the mirror of the disks"),
        _ => Ok(()),
    }
}

/// Replaces the mirror of a machine by one without links.
async fn start(ctx: &Context, scope: &Scope) -> Result<Arc<Mirror>> {
    let id = scope.id();
    end_locked(ctx, id).await?;
    if ctx.stop.is_cancelled() {
        return Err(replaced());
    }

    let disks = disks(ctx, scope);
    let socket = match Machine::new(ctx.runtime().as_ref(), id).mirror(files(&disks)).await {
        Ok(socket) => socket,
        Err(error) => {
            // The request may have taken effect.
            end_locked(ctx, id).await?;
            return Err(Error::internal(error).prefix("Failed to mirror the disks"));
        }
    };

    let mirror = Arc::new(Mirror { id, disks, links: Mutex::default() });
    all(ctx).insert(id, Arc::clone(&mirror));
    tokio::spawn(Box::pin(Arc::clone(&mirror).run(ctx.clone(), socket)));
    Ok(mirror)
}

impl Mirror {
    /// Passes on the writes until the supervisor closes its socket. The guest waits for this task, so it must never wait
    /// for the instance's lock or the supervisor meanwhile.
    async fn run(self: Arc<Self>, ctx: Context, socket: UnixStream) {
        let mut batches = link::framed(socket);
        while let Some(Ok(message)) = batches.next().await
            && let Ok(batch) = Header::parse_all(&message)
        {
            let links = Vec::from_iter(self.links().values().cloned());
            let outcomes =
                join_all(links.iter().map(|link| self.deliver(&ctx, link, &batch))).await;

            if outcomes.contains(&false) || batches.get_mut().write_u8(0).await.is_err() {
                break;
            }
        }

        self.close_links();
        if let Ok(ended) = ctx.runtime().end(self.id) {
            // A machine that keeps running has lost its mirror.
            let _ = timeout(END_DELAY, ended).await;
        }
        while self.remove(&ctx).await.is_err() && !ctx.stop.is_cancelled() {
            sleep(RETRY).await;
        }
    }

    /// Waits until a holder has a batch or is recorded as stale. Returns `false` if the machine ends before that.
    async fn deliver(&self, ctx: &Context, link: &Arc<Link>, batch: &[Header]) -> bool {
        let Err(error) = link.append(batch).await else { return true };

        while ctx.runtime().is_running(self.id) {
            if self.abandon(ctx, link, &error).await.is_ok() {
                return true;
            }
            sleep(RETRY).await;
        }
        false
    }

    /// Records the replica behind a link as stale, and then removes the link.
    async fn abandon(&self, ctx: &Context, link: &Arc<Link>, reason: &Error) -> Result<()> {
        link.close();
        if !self.link(link.holder).is_some_and(|present| Arc::ptr_eq(&present, link)) {
            return Ok(());
        }

        record_stale(ctx, self.id, Some(link.holder)).await?;
        self.links().retain(|_, present| !Arc::ptr_eq(present, link));
        tracing::info!(id = %self.id, holder = %link.holder, "A replica is stale: {}", reason.chain());
        Ok(())
    }

    /// Forgets a mirror without a socket. The replicas of a machine that has ended stay in sync.
    async fn remove(self: &Arc<Self>, ctx: &Context) -> Result<()> {
        let id = self.id;
        let _locked = ctx.jobs.lock([mirror_lock(id)]).await;
        if !find(ctx, id).is_some_and(|present| Arc::ptr_eq(&present, self)) {
            return Ok(());
        }

        if ctx.runtime().is_running(id) && ctx.runtime().mark(id) != Some(Mark::Revoked) {
            return end_locked(ctx, id).await;
        }
        all(ctx).remove(&id);
        Ok(())
    }

    fn close_links(&self) {
        self.links().values().for_each(|link| link.close());
    }

    fn link(&self, holder: MemberId) -> Option<Arc<Link>> {
        self.links().get(&holder).cloned()
    }

    fn links(&self) -> MutexGuard<'_, HashMap<MemberId, Arc<Link>>> {
        self.links.lock()
    }
}

/// Records the replica on one holder, or those on all, as stale.
///
/// The lease need not be checked. A takeover or move that has come first has changed the owner, and a later one finds
/// the replica stale.
async fn record_stale(ctx: &Context, id: InstanceId, holder: Option<MemberId>) -> Result<()> {
    let node = ctx.node.id();
    let written = ctx.db.write_idempotent(|tx| {
        if !instances::is_on_member(tx, id, node)? {
            return Err(Error::conflict("The instance belongs to another member"));
        }
        replicas::make_stale(tx, id, holder)
    });
    written.await
}

/// Returns the disks of a machine, in the order of its volumes.
fn disks(ctx: &Context, scope: &Scope) -> Vec<Disk> {
    let folders = scope.volumes.iter().map(|own| volume_path(ctx, &own.pool, &own.name.on_host()));
    let files = folders.map(|folder| folder.entry(block::FILE));
    files.map(|file| Disk { bytes: file.metadata().map_or(0, |found| found.len()), file }).collect()
}

fn files(disks: &[Disk]) -> Vec<PathBuf> {
    disks.iter().map(|disk| disk.file.clone()).collect()
}

fn find(ctx: &Context, id: InstanceId) -> Option<Arc<Mirror>> {
    all(ctx).get(&id).cloned()
}

fn all(ctx: &Context) -> MutexGuard<'_, HashMap<InstanceId, Arc<Mirror>>> {
    shared::state(ctx).mirrors.lock()
}

/// Returns what is locked while a mirror starts or ends. It is locked after the instance.
fn mirror_lock(id: InstanceId) -> Object {
    Object::named("mirror of instance", &id.to_string())
}

#[cfg(test)]
mod model;
