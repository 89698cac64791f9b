//! The side of a live move that builds the machine and fills its memory.

use super::super::Move;
use super::failed;
use crate::data::transfer::reporter;
use crate::instances::{apply, autorestart, on_host, parents};
use crate::replicas::lease;
use crate::replicas::mirror::tails;
use crate::volumes::iso_copies;
use crate::volumes::moving::Arriving;
use base::failpoint::reached;
use host::instance::{Blueprint, Machine};
use host::storage::volumes::points::Replay;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use shared_api::paths;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::sleep;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;

/// The pause between two updates of the disks. The writes of the last one extend the pause of the guest.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(50);

/// A running machine whose volumes were created from the replica on this member.
pub(in crate::instances::relocate) struct Arrival<'a> {
    pub new: &'a Move,
    pub blueprint: &'a Blueprint,
    /// The instance as it is after the move.
    pub arrived: &'a Expanded,
    pub attached: &'a [Arriving],
    pub progress: &'a Progress,
}

impl Arrival<'_> {
    /// Returns when a paused machine on this host has the memory and the disks of the paused original. If the replica is
    /// still in sync afterwards, no acknowledged write is missing.
    pub(in crate::instances::relocate) async fn receive(
        &self,
        ctx: &Context,
        replays: Vec<Replay>,
    ) -> Result<()> {
        let owner = lookup::existing(ctx, self.new.owner).await?;
        let memory = self.launch(ctx).await?;
        reached("move: launched");

        let is_transferred = CancellationToken::new();
        let transferred = async {
            let _ended = is_transferred.drop_guard_ref();
            tokio::select! {
                done = self.progress.unless_cancelled(self.transfer(ctx, &owner, memory)) => done?,
                () = lookup::gone(ctx, owner.id) => Err(owner.remote.lost()),
            }
        };
        let followed = async {
            let mut replays = replays;
            while is_transferred.run_until_cancelled(sleep(FOLLOW_INTERVAL)).await.is_some() {
                replays = catch_up(replays).await?;
            }
            Result::<_>::Ok(replays)
        };
        let (transferred, followed) = tokio::join!(transferred, followed);
        transferred?;

        let _closed = tails::close(ctx, self.arrived.row.id).await;
        catch_up(followed?).await.map(drop)
    }

    /// Starts QEMU, and returns the stream for the memory. The end of the move's job ends it, unless it has arrived.
    async fn launch(&self, ctx: &Context) -> Result<UnixStream> {
        let id = self.arrived.row.id;
        lease::admit(ctx, id).await?;

        let devices = Vec::from_iter(self.arrived.devices.keys().cloned());
        let mut found = parents::resolve(ctx, self.arrived.clone(), &devices).await?;
        iso_copies::attach(ctx, &mut found).await?;
        for volume in self.attached {
            volume.attach(ctx, &mut found.devices);
        }

        let on_host = on_host(ctx, &found)?;
        ctx.runtime().prepare(&on_host).await.map_err(host_error)?;

        // With this record, the machine boots if the host fails after the handover.
        ctx.local.set_running(id, true).await?;
        autorestart::arm(ctx, id);
        apply::prepare_networks(ctx, &on_host, &devices).await?;

        let memory =
            Machine::new(ctx.runtime().as_ref(), id).arrive(&on_host, self.blueprint).await;
        memory.map_err(host_error)
    }

    /// Copies the memory, and waits until both machines have confirmed it.
    async fn transfer(&self, ctx: &Context, owner: &OtherMember, mut to: UnixStream) -> Result<()> {
        let id = self.arrived.row.id;
        let path = paths::internal_instance_memory(id.get());
        let from = owner.remote.receive(&path, &self.new.id).await?;
        let from = InspectReader::new(from, reporter(self.progress.clone()));

        let mut from = BufReader::with_capacity(CHUNK_BYTES, from);
        let copied = tokio::io::copy_buf(&mut from, &mut to).await;
        // A QEMU that has read everything may already have closed its end.
        let _ = to.shutdown().await;
        drop(from);

        let machine = Machine::new(ctx.runtime().as_ref(), id);
        let (sent, received) =
            tokio::join!(owner.remote.get::<()>(&path), machine.finish_transfer());
        received.and(copied).map_err(failed).and(sent)
    }
}

/// Applies the writes that have arrived in the tails.
async fn catch_up(mut replays: Vec<Replay>) -> Result<Vec<Replay>> {
    tails::blocking(move || replays.iter_mut().try_for_each(Replay::catch_up).map(|()| replays))
        .await
}
