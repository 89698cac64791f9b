//! The times of backups, restore tests and prunes. Records in the database decide what is due, so work that was missed or
//! interrupted is done by whichever member owns the object next.

use super::access::Access;
use super::contents::Item;
use super::duties::{self, Occasion, Work};
use super::runs;
use crate::app::data::daemon_storage;
use crate::app::model::{expand, member, projects, protect};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::backup_records::{self, Duty, Key, Record};
use crate::db::tables::backup_targets::{self, Target};
use crate::db::tables::instances::{self, Instance, State};
use crate::db::tables::members;
use crate::db::tables::volumes::{self, Kind, Volume};
use crate::error::{self, Result};
use crate::peers::lookup;
use crate::tasks::{LastRun, Task};
use base::clock;
use base::id::RunId;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use shared_api::config::Schedule;
use shared_api::config::protect::Backups;
use shared_api::config::target::Settings;
use std::future::pending;
use std::time::Duration;

/// The pause after a failure doubles from one minute to this.
const RETRY_MINUTES_MAX: i64 = 60;

/// Records that are further in the future come from a wrong clock, and delay nothing.
const CLOCK_ERROR_MAX: SignedDuration = SignedDuration::from_hours(2);

/// The task that starts the work that is due on this member.
#[derive(Default)]
pub struct Schedules {
    /// The runs that further work waits for.
    awaited: Vec<RunId>,
}

/// Work with a schedule.
struct Planned {
    target: Target,
    work: Work,
    schedule: Schedule,
}

impl Task<Context> for Schedules {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.awaited.clear();
        self.start_due(ctx).await.inspect_err(|error| {
            // The loss of the quorum is reported elsewhere.
            if error.kind != error::Kind::Unavailable {
                tracing::warn!("Scheduled backups were not started: {}", error.chain());
            }
        })
    }

    async fn wake_up(&mut self, ctx: &Context, _: LastRun) {
        if self.awaited.is_empty() {
            return pending().await;
        }
        runs::any_ends(ctx, &self.awaited).await;
    }
}

impl Schedules {
    async fn start_due(&mut self, ctx: &Context) -> Result<()> {
        let targets = ctx.db.read_local(backup_targets::list).await?;
        if targets.is_empty() || member::is_witness(ctx).await {
            return Ok(());
        }
        let (planned, records) =
            (plan(ctx, &targets).await?, ctx.db.read(backup_records::list).await?);
        let (now, zone, never) = (clock::now(), TimeZone::system(), Record::default());
        let mut due = Vec::new();
        for Planned { target, work, schedule } in planned {
            let key = work.key(target.id);
            let record = records.get(&key).unwrap_or(&never);
            let backup = records.get(&Key { duty: Duty::Backup, ..key });
            let has_backup = backup.is_some_and(|backup| backup.succeeded.is_some());
            if let Some(occasion) = occasion(&schedule, record, now, &zone)
                && (key.duty != Duty::Test || has_backup)
            {
                due.push((target, work, occasion, record));
            }
        }
        // Objects whose backups take longer than their interval must not keep the others waiting.
        due.sort_by_key(|(_, _, _, record)| record.served);
        for (target, work, occasion, record) in due {
            // A member that does not answer may have lost the object by a failover.
            let is_running = match record.run {
                Some(run) => runs::is_alive(ctx, run).await == Some(true),
                None => false,
            };
            if !is_running {
                // A run that ends during the attempt must not be missed.
                let before = runs::alive(ctx);
                if !duties::start(ctx, Access::of(ctx, target), (work, occasion), record).await? {
                    self.awaited = before;
                }
            }
        }
        Ok(())
    }
}

/// Returns the scheduled work of this member.
async fn plan(ctx: &Context, targets: &[Target]) -> Result<Vec<Planned>> {
    let node = ctx.node.id();
    let read = ctx.db.read(|tx| {
        let (instances, volumes) = (instances::on_member(tx, node)?, volumes::on_member(tx, node)?);
        settings(tx, instances, volumes)
    });
    let mut planned = Vec::new();
    for (item, backups) in read.await? {
        let Some(target) = targets.iter().find(|target| target.name == backups.target) else {
            continue;
        };
        let is_reserved = matches!(&item, Item::Volume(row) if daemon_storage::require_unreserved(ctx, row).is_err());
        if is_reserved
            || projects::require_allowed(&ctx.db, &item.subject().project, "backup").await.is_err()
        {
            continue;
        }
        let mut add =
            |work, schedule| planned.push(Planned { target: target.clone(), work, schedule });
        add(Work::Backup(item.clone()), backups.schedule);
        if let Item::Instance(row) = item {
            add(Work::Test(row), backups.test_schedule);
        }
    }
    let others = lookup::online(ctx, members::without_witnesses).await?.answering;
    for target in targets.iter().filter(|_| others.iter().all(|other| other.id > node)) {
        let Settings { database_schedule, prune_schedule, .. } = Settings::of(&target.config);
        let all =
            [(Work::Backup(Item::Database), database_schedule), (Work::Prune, prune_schedule)];
        planned.extend(all.map(|(work, schedule)| Planned {
            target: target.clone(),
            work,
            schedule,
        }));
    }
    Ok(planned)
}

/// Returns the ready instances and custom volumes among these, with the keys that they and their policies have.
pub(super) fn settings(
    tx: &mut Tx<'_>,
    mut instances: Vec<Instance>,
    mut volumes: Vec<Volume>,
) -> Result<Vec<(Item, Backups)>> {
    instances.retain(|row| row.state == State::Ready);
    volumes.retain(|row| row.state == State::Ready && row.kind == Kind::Custom);
    let mut instances = expand::expand_all(tx, instances)?;
    protect::apply(tx, &mut instances)?;
    protect::apply_to_volumes(tx, &mut volumes)?;
    let instances = instances
        .into_iter()
        .map(|one| (Backups::of(&one.config), Item::Instance(Box::new(one.row))));
    let volumes =
        volumes.into_iter().map(|one| (Backups::of(&one.config), Item::Volume(Box::new(one))));
    Ok(instances.chain(volumes).map(|(backups, item)| (item, backups)).collect())
}

/// Returns the reason to run now, if a time of the schedule has not been served.
fn occasion(
    schedule: &Schedule,
    record: &Record,
    now: Timestamp,
    zone: &TimeZone,
) -> Option<Occasion> {
    let due = zone.to_timestamp(schedule.latest(zone.to_datetime(now))?).ok()?;
    let retry = record.failure.as_ref().map(|failure| {
        let minutes = 2_i64.saturating_pow(failure.count.saturating_sub(1)).min(RETRY_MINUTES_MAX);
        failure.date + SignedDuration::from_mins(minutes)
    });
    let is_plausible = |time: &Timestamp| *time < now + CLOCK_ERROR_MAX;
    let (served, retry) = (record.served.filter(is_plausible), retry.filter(is_plausible));
    // A time that the clocks skip lies in the future when the hour before it has ended.
    if due > now || served >= Some(due) || retry > Some(now) {
        return None;
    }
    let is_retry = record.run.is_some() || record.failure.is_some();
    Some(if is_retry { Occasion::Retry(due) } else { Occasion::Schedule })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::tables::backup_records::Failure;

    fn time(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn a_daily_time_is_served_once_on_days_when_the_clocks_change() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let schedule = "30 2 * * *".parse().unwrap();
        for start in [time("2026-03-27T12:00Z"), time("2026-10-23T12:00Z")] {
            let mut record = Record { served: Some(start), ..Record::default() };
            let mut runs = 0;
            for now in (0..4 * 24 * 60).map(|minute| start + SignedDuration::from_mins(minute)) {
                if occasion(&schedule, &record, now, &zone).is_some() {
                    (record.served, runs) = (Some(now), runs + 1);
                }
            }
            assert_eq!(runs, 4);
        }
    }

    #[test]
    fn missed_times_are_served_and_failures_are_retried_after_growing_pauses() {
        let due = |schedule: &str, record: &Record, now| {
            occasion(&schedule.parse().unwrap(), record, time(now), &TimeZone::UTC)
        };
        let mut record = Record::default();
        assert_eq!(due("@monthly", &record, "2026-05-20T00:00Z"), Some(Occasion::Schedule));
        assert_eq!(due("@never", &record, "2026-05-20T00:00Z"), None);
        record.served = Some(time("2036-01-01T00:00Z"));
        assert_eq!(due("@monthly", &record, "2026-05-20T00:00Z"), Some(Occasion::Schedule));
        record.served = Some(time("2026-04-01T00:00:05Z"));
        assert_eq!(due("@monthly", &record, "2026-04-30T23:59Z"), None);
        assert_eq!(due("@monthly", &record, "2026-05-20T00:00Z"), Some(Occasion::Schedule));
        let (date, retry) = (time("2026-05-20T00:00Z"), Occasion::Retry(time("2026-05-01T00:00Z")));
        for (count, early, late) in [
            (3, "2026-05-20T00:03Z", "2026-05-20T00:04Z"),
            (500, "2026-05-20T00:59Z", "2026-05-20T01:00Z"),
        ] {
            record.failure = Some(Failure { date, count, error: String::new() });
            assert_eq!(due("@monthly", &record, early), None);
            assert_eq!(due("@monthly", &record, late), Some(retry));
        }
    }
}
