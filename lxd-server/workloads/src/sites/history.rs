//! The earlier states of the copies at a standby, as snapshots. Only the clock and the rules of the standby decide about them.
//!
//! A *point* is the state at the beginning of a period. It is taken before the first round of that period changes the copy,
//! and no later one displaces it.

use super::replacement::require_still;
use super::unit::Unit;
use crate::data::dates::time;
use crate::data::snapshots::{self, DeleteSnapshot, SnapshotContents, Target};
use crate::instances::{self, standby};
use crate::volumes::{CUSTOM, NamedVolume, parts};
use base::clock;
use base::id::{SnapshotId, VolumeId};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::projects::Project;
use lxd_member::db::tables::sites::{self, Phase, Record};
use lxd_member::db::tables::snapshots::{self as table, Saved, SavedVolume, Snapshot};
use lxd_member::db::tables::volumes::{Kind, Volume};
use lxd_member::error::{ErrorContext, Result};
use lxd_member::jobs::Job;
use lxd_member::tasks::Task;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::{expand, links, projects};
use serde_json::Value;
use shared_api::config::keep::Rules;
use shared_api::config::{Effective, Map, setting};
use shared_api::volumes::VolumePut;
use std::time::Duration;
use tokio::time::timeout;

/// The beginning of the names of points.
const POINT: &str = "point-";
/// The beginning of the names of snapshots with data that only this site has. Only an administrator deletes them.
const LOST: &str = "lost-";
/// The time for which the task waits for a round. The next run tries again.
const ROUND_WAIT: Duration = Duration::from_secs(20);

/// The task that takes the points of copies that no round changes, and deletes the points that no rule keeps.
pub struct History;

/// The history of one copy.
struct Past<'a> {
    volume: &'a Volume,
    record: Option<Record>,
    /// The oldest comes first.
    points: Vec<Snapshot<Value>>,
}

impl Task<Context> for History {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let mut all = ctx.db.read_local(sites::list).await?;
        all.retain(|_, site| site.phase == Phase::Standby);

        let mut result = Ok(());
        for name in all.keys() {
            let read =
                ctx.db.read_local(|tx| Ok((projects::find(tx, name)?, Unit::all(ctx, tx, name)?)));
            let (project, units) = read.await?;
            for unit in &units {
                result = result.and(Box::pin(maintain(ctx, &project, unit)).await);
            }
        }
        result.inspect_err(|error| {
            tracing::warn!("The history of a standby is incomplete: {}", error.chain());
        })
    }
}

/// Keeps the present state of a locked unit if it is the first of its period, or if only this site has it.
pub(super) async fn before_change(
    ctx: &Context,
    job: &mut Job,
    project: &Project,
    unit: &Unit,
) -> Result<()> {
    let now = clock::now();
    let all = Past::of(ctx, unit).await?;

    let unsent =
        Vec::from_iter(all.iter().filter(|past| past.has_unsent()).map(|past| past.volume));
    if !unsent.is_empty() {
        take(ctx, job, &unsent, LOST, now).await?;
        let saved = ctx.db.write_idempotent(|tx| {
            unsent.iter().try_for_each(|volume| {
                let former = sites::record(tx, volume.id)?.unwrap_or_default();
                sites::set_record(
                    tx,
                    volume.id,
                    &Record { since: now, has_unsent: false, ..former },
                )
            })
        });
        saved.await?;
    }

    if all.iter().any(|past| past.is_due(&rules(project), now)) {
        take_point(ctx, job, &all, now).await?;
    }
    Ok(())
}

/// Returns a unit, whose copy locks the caller holds, to its latest point up to a time. The present state becomes a
/// snapshot. Returns the copies that did not exist then.
pub(super) async fn rewind<'a>(
    ctx: &Context,
    unit: &'a Unit,
    at: Timestamp,
) -> Result<Vec<&'a Volume>> {
    let mut all = Past::of(ctx, unit).await?;
    all.retain(|past| past.record.as_ref().is_some_and(|record| record.changed > Some(at)));
    let chosen = |past: &Past<'_>| {
        past.points.iter().rfind(|point| time(&point.created) <= at).map(|point| point.name.clone())
    };

    let restored = Vec::from_iter(all.iter().filter_map(|past| Some((past.volume, chosen(past)?))));
    if !restored.is_empty() {
        let volumes = Vec::from_iter(restored.iter().map(|(volume, _)| *volume));
        let _instances = ctx.jobs.lock(unit.instance_locks()).await;
        let steps = async |job: &mut Job| take(ctx, job, &volumes, LOST, clock::now()).await;
        ctx.jobs.run(ctx, "Keeping copies", unit.data_locks(), steps).await?;
    }

    for (volume, snapshot) in restored {
        let failed = format!("Failed to restore \"{}/{snapshot}\"", volume.name);
        Box::pin(restore(ctx, volume, snapshot)).await.map_err(|error| error.prefix(failed))?;
    }
    Ok(all.iter().filter(|past| chosen(past).is_none()).map(|past| past.volume).collect())
}

impl<'a> Past<'a> {
    async fn of(ctx: &Context, unit: &'a Unit) -> Result<Vec<Self>> {
        let read = |tx: &mut Tx<'_>, id: VolumeId| {
            let mut points = table::of::<Value>(tx, id)?;
            points.retain(|snapshot| snapshot.name == name(POINT, time(&snapshot.created)));
            points.sort_by_key(|snapshot| time(&snapshot.created));
            Ok((sites::record(tx, id)?, points))
        };

        let found =
            ctx.db.read_local(|tx| unit.volumes.iter().map(|own| read(tx, own.id)).collect());
        let found: Vec<_> = found.await?;
        let past = |(volume, (record, points))| Self { volume, record, points };
        Ok(unit.volumes.iter().zip(found).map(past).collect())
    }

    fn has_unsent(&self) -> bool {
        self.record.as_ref().is_none_or(|record| record.has_unsent)
    }

    fn is_complete(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.current.is_some())
    }

    fn times(&self) -> Vec<Timestamp> {
        self.points.iter().map(|point| time(&point.created)).collect()
    }

    /// Returns whether a point of this time would be the first of a period.
    fn is_due(&self, rules: &Rules, now: Timestamp) -> bool {
        let times = [self.times(), vec![now]].concat();
        self.is_complete() && rules.keeps_oldest(&times, &TimeZone::system()).pop() == Some(true)
    }

    /// Returns whether data has arrived since the newest point.
    fn has_news(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.changed >= self.times().pop())
    }

    /// Returns the points that no rule keeps.
    fn surplus(&self, rules: &Rules) -> Vec<SnapshotContents> {
        let kept = rules.keeps_oldest(&self.times(), &TimeZone::system());
        let contents = |point: &Snapshot<Value>| SnapshotContents {
            id: point.id,
            pool: self.volume.pool.clone(),
            volume: self.volume.on_host(),
            name: point.name.clone(),
        };
        self.points
            .iter()
            .zip(kept)
            .filter(|(_, is_kept)| !is_kept)
            .map(|(point, _)| contents(point))
            .collect()
    }
}

/// Takes the point of a unit that is due, and deletes its surplus ones.
async fn maintain(ctx: &Context, project: &Project, unit: &Unit) -> Result<()> {
    let rules = &rules(project);
    let wants_point = |past: &Past<'_>, now| past.has_news() && past.is_due(rules, now);
    let has_work =
        |past: &Past<'_>| wants_point(past, clock::now()) || !past.surplus(rules).is_empty();
    if !Past::of(ctx, unit).await?.iter().any(has_work) {
        return Ok(());
    }

    let Ok(_copies) = timeout(ROUND_WAIT, ctx.jobs.lock(unit.copy_locks())).await else {
        return Ok(());
    };
    let _instances = ctx.jobs.lock(unit.instance_locks()).await;
    let steps = async |job: &mut Job| {
        for volume in &unit.volumes {
            require_still(ctx, volume).await?;
        }

        let now = clock::now();
        let all = Past::of(ctx, unit).await?;
        if all.iter().any(|past| wants_point(past, now)) {
            take_point(ctx, job, &all, now).await?;
        }

        let all = Past::of(ctx, unit).await?;
        let mut attached = Vec::from_iter(all.iter().flat_map(|past| past.surplus(rules)));
        let Some(contents) = attached.pop() else { return Ok(()) };
        job.must_finish(DeleteSnapshot { contents, attached }).await
    };
    ctx.jobs.run(ctx, "Keeping the history of copies", unit.data_locks(), steps).await
}

async fn take_point(ctx: &Context, job: &mut Job, all: &[Past<'_>], now: Timestamp) -> Result<()> {
    // A point of the same second has the same name.
    let is_free = |past: &&Past<'_>| past.points.iter().all(|old| old.name != name(POINT, now));
    let complete = all.iter().filter(|past| past.is_complete()).filter(is_free);
    take(ctx, job, &Vec::from_iter(complete.map(|past| past.volume)), POINT, now).await
}

/// Takes snapshots of locked and unused volumes. They never expire, whatever the keys of the volumes.
async fn take(
    ctx: &Context,
    job: &mut Job,
    volumes: &[&Volume],
    prefix: &str,
    now: Timestamp,
) -> Result<()> {
    let name = name(prefix, now);
    let ids = Vec::from_iter(volumes.iter().map(|_| SnapshotId::random()));
    let mut targets = Vec::new();
    for (volume, id) in volumes.iter().zip(&ids) {
        targets.push(Target::claim(ctx, job, volume, *id, &name).await?);
    }
    Box::pin(snapshots::take(ctx, job, &targets, &[])).await?;

    let node = ctx.node.id();
    let stored = ctx.db.write_idempotent(|tx| {
        for (volume, id) in volumes.iter().zip(ids.clone()) {
            let saved = settings(tx, volume, volumes, &name)?;
            let name = name.clone();
            let created = now.to_string();
            let expires = String::new();
            table::insert_on(
                tx,
                &Snapshot { id, volume: volume.id, name, created, expires, saved },
                node,
            )?;
        }
        Ok(())
    });
    stored.await
}

/// Returns the configuration for the snapshot of a volume. That of an instance lists its parts among `all`.
fn settings(tx: &mut Tx<'_>, volume: &Volume, all: &[&Volume], name: &str) -> Result<Value> {
    let action = "write the configuration of a snapshot";
    if volume.kind == Kind::Custom {
        let saved = SavedVolume::new(volume.description.clone(), volume.config.clone());
        return serde_json::to_value(saved).context(action);
    }

    let found = expand::by_id(tx, volume.id.instance())?;
    let volumes = links::volumes::identify(tx, &found)?;
    let included = volumes.iter().filter(|(_, id)| all.iter().any(|own| own.id == **id));
    let listed = Map::from_iter(included.map(|(disk, _)| (disk.clone(), name.to_owned())));

    let mut saved = Saved { volumes, ..Saved::of(&found.row, String::new()) };
    parts::set_listed(&mut saved, &listed)?;
    serde_json::to_value(saved).context(action)
}

async fn restore(ctx: &Context, volume: &Volume, snapshot: String) -> Result<()> {
    let Volume { project, pool, name, .. } = volume;
    if volume.kind == Kind::Custom {
        let subject = NamedVolume { who: &Caller::Daemon, project, pool, kind: CUSTOM, name };
        let edit = Edit::Replace(VolumePut { restore: snapshot, ..VolumePut::default() });
        return instances::update_volume(ctx, subject, |_| Ok(()), edit).await;
    }

    let found = ctx.db.read(|tx| expand::by_id(tx, volume.id.instance())).await?;
    standby::restore(ctx, &found.row, &snapshot).await
}

fn rules(project: &Project) -> Rules {
    Effective::project(&project.config).parsed(setting::project::REPLICA_KEEP)
}

fn name(prefix: &str, date: Timestamp) -> String {
    format!("{prefix}{}", date.strftime("%Y%m%d-%H%M%S"))
}
