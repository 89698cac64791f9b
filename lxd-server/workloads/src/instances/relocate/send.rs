//! The request to move an instance of this member, and its checks.

use super::convoy::Convoy;
use super::live::{self, Live};
use super::{Move, destination};
use crate::instances::addresses;
use crate::volumes::moving::{self, MovingVolume};
use crate::volumes::substitutes::{self, Destination};
use base::id::InstanceId;
use host::instance::Machine;
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use lxd_resources::model::{delete_protection, expand};
use shared_api::config::start_protection;

/// An instance of this member that is to be moved.
#[derive(Clone, Copy)]
pub struct Relocation<'a> {
    pub who: &'a Caller,
    pub instance: InstanceId,
    /// The project in which the request has found it.
    pub project: &'a str,
    /// The new member, or `None` if the member stays the same.
    pub receiver: Option<&'a OtherMember>,
    pub live: Live,
    pub progress: &'a Progress,
}

impl Relocation<'_> {
    /// Moves the instance. Unless the move is live, a running one stops for its last changes and starts again, wherever
    /// it is then. Its group follows it to another member, unless it leaves its project.
    pub async fn run(self, ctx: &Context, new: Move) -> Result<()> {
        let Self { instance: id, progress, .. } = self;
        let group = match self.receiver.is_some() && new.overrides.project.is_none() {
            true => ctx.db.read(|tx| Together::by_id(tx, id)).await?,
            false => Together::alone(id),
        };

        let is_running = Machine::new(ctx.runtime().as_ref(), id).is_running();
        Box::pin(Convoy { ctx, request: self, group: &group }.run(new)).await?;

        if is_running {
            live::await_resync(ctx, id, progress).await;
        }
        Ok(())
    }

    /// Returns whether the instance keeps running.
    pub(super) async fn is_live(self, ctx: &Context, new: &Move) -> Result<bool> {
        if !self.live.applies(ctx, self.instance) {
            return Ok(false);
        }

        match live::check(ctx, self.instance, new, self.receiver).await {
            Err(error) if self.live == Live::IfPossible && error.kind == Kind::Invalid => {
                Notes::new(self.progress).add(error.prefix(&new.name).message);
                Ok(false)
            }
            checked => checked.map(|_| true),
        }
    }

    /// Checks that the instance may start at its new place, and at the old one after a failure.
    pub(super) fn check_restart(self, tx: &mut Tx<'_>, new: &Move) -> Result<()> {
        let present = expand::by_id(tx, self.instance)?;
        start_protection::check_restart(&present.config).map_err(Error::invalid)?;

        let arrived = destination::arrived(tx, &present, new, present.row.node)?;
        addresses::require_free(tx, &arrived)?;
        start_protection::check_restart(&arrived.config).map_err(Error::invalid)
    }

    /// Checks the instance at its new place, and returns the volumes that move with it.
    pub(super) fn check(
        self,
        tx: &mut Tx<'_>,
        ctx: &Context,
        new: &Move,
    ) -> Result<Vec<MovingVolume>> {
        let node = self.receiver.map_or(ctx.node.id(), |member| member.id);
        let present = expand::by_id(tx, self.instance)?;
        let arrived = destination::arrived(tx, &present, new, node)?;
        destination::check(tx, self.who, &present, &arrived)?;

        if !new.has_snapshots && !snapshots::ids(tx, self.instance.volume())?.is_empty() {
            authorize(
                self.who,
                Action::ManageSnapshots,
                &Object::instance(&present.row.project, &present.row.name),
            )?;
            delete_protection::check(&present, "move it without its snapshots")?;
        }

        substitutes::reject(tx, &present, Destination::of(&arrived))?;
        moving::find(tx, self.who, new.id, &present, &arrived)
    }
}
