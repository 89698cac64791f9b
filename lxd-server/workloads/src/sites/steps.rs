//! The steps of a change of the replica mode that each member takes for its instances and volumes.

use super::pass::{self, Occasion};
use super::unit::{self, Unit};
use super::{answers, history, mode_changed, rehearsal, shared};
use crate::instances::standby::hear_rival;
use crate::instances::{self, outages, state};
use crate::volumes::{self, CUSTOM, NamedVolume};
use base::failpoint::reached;
use base::id::{InstanceId, MemberId, VolumeId};
use futures::FutureExt;
use futures::future::{BoxFuture, join, join_all};
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self as table, Instance};
use lxd_member::db::tables::sites::{self, Phase, Record};
use lxd_member::db::tables::volumes::{self as volume_table, Volume};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::peers::lookup;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{instance_lock, instance_locks};
use lxd_resources::model::names::is_of_restore_test;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use shared_api::volumes::VolumePost;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two looks at the instances that wait for others.
const POLL: Duration = Duration::from_millis(50);

/// A request to take a step for a project.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    pub project: String,
    pub(super) step: Step,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Step {
    Send(Occasion),
    /// Checks that the copies would start.
    Rehearse,
    /// Stops all instances, and records which of them ran.
    Stop,
    /// Ends the incoming rounds, and returns the copies to a time if there is one.
    Settle(Option<Timestamp>),
    Start,
    /// Moves a custom volume to the member with the copy of the instance that now uses it.
    Give {
        volume: VolumeId,
        to: MemberId,
    },
}

/// Takes a step on this member, and returns its warnings.
pub async fn serve(ctx: &Context, Order { project, step }: Order) -> Result<Vec<String>> {
    match step {
        Step::Send(occasion) => pass::run(ctx, &project, occasion).boxed().await,
        Step::Rehearse => rehearsal::check(ctx, &project).boxed().await,
        Step::Stop => stop(ctx, &project).boxed().await,
        Step::Start => {
            hear_rival(ctx, &project, None);
            start(ctx, &project).boxed().await?;
            await_running(ctx, &project).await
        }
        Step::Give { volume, to } => give(ctx, &project, volume, to).boxed().await,
        Step::Settle(at) => return settle(ctx, &project, at).boxed().await,
    }
    .map(|()| Vec::new())
}

/// Takes a step on all members that have data of a project.
pub(super) async fn take(ctx: &Context, project: &str, step: Step) -> Result<Vec<String>> {
    let order = Order { project: project.to_owned(), step };
    let own = serve(ctx, order.clone()).boxed();
    on_owners(ctx, project, paths::INTERNAL_SITE_STEP, &order, own).await
}

/// Runs `own`, and sends a request to each other member that has data of a project. Waits for all of them, and returns
/// their warnings or the first error.
pub async fn on_owners(
    ctx: &Context,
    project: &str,
    path: &str,
    body: &(impl Serialize + Sync),
    own: BoxFuture<'_, Result<Vec<String>>>,
) -> Result<Vec<String>> {
    let mut others = ctx.db.read(|tx| owners(tx, project)).await?;
    others.remove(&ctx.node.id());

    let ask = async |id: MemberId| {
        let member = lookup::existing(ctx, id).await?;
        let answer = tokio::select! {
            answer = member.remote.compute(path, body) => answer,
            () = lookup::gone(ctx, id) => Err(member.remote.lost()),
        };
        answer.map_err(|error| error.prefix(format_args!("Member \"{}\"", member.name)))
    };
    let others = join_all(Vec::from_iter(others.into_iter().map(|id| ask(id).boxed())));

    let (own, others) = join(own, others).await;
    [own].into_iter().chain(others).collect::<Result<Vec<_>>>().map(|all| all.concat())
}

/// Starts the instances of this member that have to run now that this site leads.
pub(super) async fn start(ctx: &Context, project: &str) -> Result<()> {
    let wanted = |tx: &mut Tx<'_>| due_starts(tx, project, ctx.node.id());
    let ids = ctx.db.read(wanted).await?;
    if ids.is_empty() {
        return Ok(());
    }

    // A demotion may have begun meanwhile, or another call may have started them.
    let _locked = ctx.jobs.lock(instance_locks(&ids)).await;
    let mut due = ctx.db.read(wanted).await?;
    due.retain(|id| ids.contains(id));
    let stopped = Vec::from_iter(due.iter().copied().filter(|id| !ctx.runtime().is_running(*id)));
    reached("promotion: starting");

    // The daemon keeps trying after a failed start.
    let started = instances::require_group_start(ctx, &stopped).await;
    let done = |record: &mut Record| record.must_start = false;
    let recorded = ctx.db.write_idempotent(|tx| match is_leading(tx, project)? {
        true => due.iter().try_for_each(|id| sites::change_record(tx, id.volume(), done)),
        false => Err(mode_changed()),
    });
    started.and(recorded.await)
}

/// Waits until no instance of a project waits for another one. The task for passes may have begun their starts.
async fn await_running(ctx: &Context, project: &str) -> Result<()> {
    let rows = ctx.db.read(|tx| table::in_project(tx, project)).await?;
    loop {
        // A long wait has a reason, like a failed start.
        let reasons = outages::reasons(ctx);
        if let Some((row, reason)) = rows.iter().find_map(|row| Some((row, reasons.get(&row.id)?)))
        {
            return Err(Error::invalid(format_args!(
                "Instance \"{}\" does not run: {reason}",
                row.name
            )));
        }
        if rows.iter().all(|row| outages::waiting(ctx, row.id).is_none()) {
            return Ok(());
        }
        sleep(POLL).await;
    }
}

fn due_starts(tx: &mut Tx<'_>, project: &str, node: MemberId) -> Result<Vec<InstanceId>> {
    let mut due = Vec::new();
    if is_leading(tx, project)? {
        for (id, _) in sites::records(tx, project)?.iter().filter(|(_, record)| record.must_start) {
            due.extend(table::is_on_member(tx, id.instance(), node)?.then_some(id.instance()));
        }
    }
    Ok(due)
}

fn is_leading(tx: &mut Tx<'_>, project: &str) -> Result<bool> {
    Ok(sites::get(tx, project)?.is_some_and(|site| site.phase == Phase::Leader))
}

/// Stops the instances of this member. Its read brings the mode into the local database, which then blocks all starts.
async fn stop(ctx: &Context, project: &str) -> Result<()> {
    let mut rows = ctx.db.read(|tx| table::in_project(tx, project)).await?;
    rows.retain(|row| row.node == ctx.node.id() && !is_of_restore_test(row.id.volume(), &row.name));
    shared::cancel_outflow(ctx, project);

    let stops = Vec::from_iter(rows.iter().map(|row| stop_one(ctx, row).boxed()));
    join_all(stops).await.into_iter().collect()
}

async fn stop_one(ctx: &Context, row: &Instance) -> Result<()> {
    let id = row.id;
    let _locked = ctx.jobs.lock([instance_lock(id)]).await;
    let is_active = state::is_active(ctx, id).await?;

    // The record precedes the stop, so a demotion that fails or is repeated knows that the instance ran.
    let recorded = ctx.db.write_idempotent(|tx| {
        if !sites::get(tx, &row.project)?
            .is_some_and(|site| matches!(site.phase, Phase::Demoting(_)))
        {
            return Err(mode_changed());
        }
        let former = sites::record(tx, id.volume())?.unwrap_or_default();
        sites::set_record(
            tx,
            id.volume(),
            &Record { must_start: former.must_start || is_active, ..former },
        )
    });
    recorded.await?;
    reached("demotion: recorded");

    state::stop_for_good(ctx, id).await
}

/// Waits until no round changes the copies of this member, and returns them to a time if there is one.
async fn settle(ctx: &Context, project: &str, at: Option<Timestamp>) -> Result<Vec<String>> {
    let units = ctx.db.read(|tx| Unit::all(ctx, tx, project)).await?;
    answers::cancel_rounds(ctx, project, |_| true);

    let mut warnings = Vec::new();
    for unit in &units {
        let _copies = ctx.jobs.lock(unit.copy_locks()).await;
        for object in unit.data_locks() {
            ctx.jobs.settle(ctx, object).await?;
        }

        let Some(at) = at else { continue };
        for volume in Box::pin(history::rewind(ctx, unit, at)).await? {
            let stay =
                |tx: &mut Tx<'_>| sites::change_record(tx, volume.id, |own| own.is_running = false);
            ctx.db.write_idempotent(stay).await?;
            warnings.push(format!(
                "\"{}\" has no point up to that time, and keeps its latest data",
                volume.name
            ));
        }
    }
    Ok(warnings)
}

/// Moves the copy of a custom volume from another member to this one, with its history.
pub(super) async fn fetch(ctx: &Context, volume: &Volume) -> Result<()> {
    let step = Step::Give { volume: volume.id, to: ctx.node.id() };
    let order = Order { project: volume.project.clone(), step };

    let owner = lookup::existing(ctx, volume.node).await?;
    let moved: Result<Vec<String>> = owner.remote.compute(paths::INTERNAL_SITE_STEP, &order).await;
    moved
        .map(drop)
        .map_err(|error| error.prefix(format_args!("Failed to move the copy \"{}\"", volume.name)))
}

async fn give(ctx: &Context, project: &str, id: VolumeId, to: MemberId) -> Result<()> {
    let found = ctx.db.read(|tx| volume_table::by_id(tx, id)).await?;
    let Volume { pool, name, .. } = &found.context("find the copy of a volume")?;
    let subject = NamedVolume { who: &Caller::Daemon, project, pool, kind: CUSTOM, name };
    let target = lookup::existing(ctx, to).await?.name;

    let begun = volumes::relocate(ctx, subject, Some(&target), VolumePost::default()).await?;
    match ctx.operations.wait(begun.id, None).await?.err {
        error if error.is_empty() => Ok(()),
        error => Err(Error::invalid(error)),
    }
}

fn owners(tx: &mut Tx<'_>, project: &str) -> Result<BTreeSet<MemberId>> {
    let instances = table::in_project(tx, project)?.into_iter().map(|row| row.node);
    let volumes = unit::replicated_volumes(tx, project)?.into_iter().map(|volume| volume.node);
    Ok(instances.chain(volumes).collect())
}

/// Returns whether an error only says that a member does not respond.
pub(super) fn is_outage(error: &Error) -> bool {
    error.kind == Kind::Unreachable
}
