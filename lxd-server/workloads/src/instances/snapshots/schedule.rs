//! Snapshots that are taken and deleted at set times.

use super::change::{delete_expired, delete_surplus};
use super::create::{Order, take};
use crate::data::dates::schedule;
use crate::data::exports;
use crate::volumes;
use crate::volumes::exclusive::Selection;
use base::clock;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::snapshots::TakenBy;
use lxd_member::error::{Error, Result};
use lxd_member::tasks::Task;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use lxd_resources::model::protect;
use shared_api::config::{Effective, setting};
use shared_api::instances::InstanceSnapshotsPost;
use std::collections::HashSet;
use std::time::Duration;

/// The task that takes the scheduled snapshots of this member, and deletes those that are no longer needed and backups
/// that have expired.
pub struct Schedules {
    last: Timestamp,
}

impl Default for Schedules {
    fn default() -> Self {
        Self { last: clock::now() }
    }
}

impl Task<Context> for Schedules {
    /// The interval of cron expressions.
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let now = clock::now();
        follow_schedule(ctx, std::mem::replace(&mut self.last, now), now).await
    }
}

/// Takes the snapshots that are due after `last` until `now`, and deletes everything that has expired `now`. A failure of
/// one part does not prevent the others.
pub async fn follow_schedule(ctx: &Context, last: Timestamp, now: Timestamp) -> Result<()> {
    // The instances come first, because their snapshots also serve their volumes.
    let begun = clock::now();
    let parts = [
        (
            "Snapshots of instances are missing or still present",
            follow_instances(ctx, minute(last), minute(now)).await,
        ),
        (
            "Snapshots of volumes are missing or still present",
            volumes::follow_schedule(ctx, minute(last), minute(now), now, begun).await,
        ),
        ("Expired backups are still present", exports::delete_expired(ctx, now)),
        ("Expired snapshots are still present", delete_expired(ctx, now).await),
    ];
    let log = |error: &Error| tracing::warn!("{}", error.chain());
    let parts = parts.map(|(text, done)| done.map_err(|error| error.prefix(text)).inspect_err(log));
    parts.into_iter().collect()
}

/// Takes a snapshot of an instance that has been started, if its schedule asks for that.
pub(in crate::instances) async fn take_at_startup(ctx: &Context, found: &Expanded) {
    match ctx.db.read_local(|tx| protect::applied(tx, found.clone())).await {
        Ok(found) if schedule(&found.config).at_startup => {
            take_scheduled(ctx, &found, Selection::All).await;
        }
        Ok(_) => {}
        Err(error) => tracing::warn!("The schedule of snapshots was not read: {}", error.chain()),
    }
}

/// Takes a snapshot that no client has requested. The restrictions of a project only limit requests.
async fn take_scheduled(ctx: &Context, found: &Expanded, volumes: Selection) {
    let project = &found.row.project;
    let name = &found.row.name;

    let order = Order {
        who: &Caller::Daemon,
        request: &InstanceSnapshotsPost::default(),
        volumes,
        taken_by: TakenBy::Schedule,
    };
    if let Err(error) = take(ctx, &found.row, order).await {
        let error = error.chain();
        tracing::warn!(project, instance = name, "No scheduled snapshot was taken: {error}");
    }
}

/// Takes the snapshots of instances that are due, and then applies their keep rules.
async fn follow_instances(ctx: &Context, last: DateTime, now: DateTime) -> Result<()> {
    let node = ctx.node.id();
    let all = ctx.db.read_local(|tx| {
        let mut rows = instances::on_member(tx, node)?;
        rows.retain(|row| row.state == instances::State::Ready);
        let mut all = expand::expand_all(tx, rows)?;
        protect::apply(tx, &mut all).map(|()| all)
    });
    let all = all.await?;
    let groups = ctx.db.read_local(|tx| Together::of_each(tx, &all)).await?;

    let mut served = HashSet::new();
    for (instance, group) in all.iter().zip(groups) {
        let with_stopped = Effective::instance(&instance.config)
            .is_on(setting::instance::SNAPSHOTS_SCHEDULE_STOPPED);
        let is_running = || ctx.runtime().is_running(instance.row.id);
        if schedule(&instance.config).is_due(last, now)
            && (with_stopped || is_running())
            && served.insert(group.first())
        {
            let volumes = if group.name.is_empty() { Selection::All } else { Selection::Group };
            take_scheduled(ctx, instance, volumes).await;
        }
    }
    delete_surplus(ctx, &all).await
}

/// Returns the beginning of a minute in the host's time zone.
fn minute(time: Timestamp) -> DateTime {
    let time = time.to_zoned(TimeZone::system()).datetime();
    time.date().at(time.hour(), time.minute(), 0, 0)
}
