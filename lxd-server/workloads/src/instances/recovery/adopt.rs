//! Turns the unknown data of a survey into rows, with one transaction for each volume.

use super::survey::{Survey, Unknown};
use super::{RecoveryReport, instance};
use crate::data::dates::stored;
use crate::instances::{apply, loopback_ports, watch};
use base::clock;
use base::id::{InstanceId, MemberId, SnapshotId, VolumeId};
use host::storage::found;
use host::storage::volumes::block;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::snapshots::{self, SavedVolume, Snapshot};
use lxd_member::db::tables::volumes::{self, Kind, Volume};
use lxd_member::db::tables::{places, projects};
use lxd_member::error::{self, Error, Result};
use lxd_member::history::Entry;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::names::instance_url;
use lxd_resources::pools;
use serde::Serialize;
use shared_api::config::project::{VOLUMES, has};
use shared_api::volumes::{ISO, is_disk};

/// The values of an adoption that its transaction must not choose, because it may run several times.
pub(super) struct Chosen {
    pub(super) node: MemberId,
    /// The id of the volume unless it keeps its former one.
    pub(super) id: VolumeId,
    /// RFC 3339.
    pub(super) now: String,
    /// The snapshots on the disk, as they are stored if the description does not have them.
    pub(super) snapshots: Vec<Snapshot<()>>,
}

/// Reports the result that an adoption would have. Changes nothing.
pub(super) async fn check(ctx: &Context, survey: &Survey) -> Result<RecoveryReport> {
    let node = ctx.node.id();
    let checked = ctx.db.read_local(|tx| {
        let mut report = left_out(survey);
        for unknown in &survey.unknown {
            match missing(tx, node, survey, unknown) {
                Ok(missing) => {
                    report.missing.extend(missing);
                    report.found.push(line(unknown));
                }
                Err(error) if error.kind == error::Kind::Conflict => {
                    report.skipped.push(format!("{unknown}: {error}"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(report)
    });
    checked.await
}

/// Adopts the volumes of a survey. The failure of one does not affect the others.
pub(super) async fn adopt(
    ctx: &Context,
    who: &Caller,
    mut survey: Survey,
) -> Result<RecoveryReport> {
    let mut report = left_out(&survey);
    let mut instances = Vec::new();
    for unknown in &survey.unknown {
        match insert(ctx, &survey, unknown).await {
            Ok(instance) => {
                report.found.push(line(unknown));
                instances.extend(instance.map(|id| (id, unknown.clone())));
            }
            Err(error) if error.kind == error::Kind::Unavailable => return Err(error),
            Err(error) => report.skipped.push(format!("{unknown}: {}", error.chain())),
        }
    }
    survey.unlock();
    for (id, unknown) in instances {
        let source = instance_url(&unknown.project, &unknown.name);
        ctx.events.record(Entry::new("instance-recovered", &source, who));
        ctx.events.lifecycle_only(&unknown.project, "instance-created", source, who, None);
        let _locked = ctx.jobs.lock([instance_lock(id)]).await;
        Box::pin(loopback_ports::after_write(ctx, id)).await;
        // The networks of a running container may have been created again.
        if unknown.running.is_some()
            && let Err(error) = apply::apply(ctx, id, None).await
        {
            let instance = unknown.name;
            let reason = error.chain();
            tracing::warn!(instance, "A recovered instance needs a restart: {reason}");
        }
    }
    Ok(report)
}

/// Returns a report of the volumes that the survey could not examine.
fn left_out(survey: &Survey) -> RecoveryReport {
    let busy =
        survey.busy.iter().map(|volume| format!("{volume}: An operation uses it; try again later"));
    let pools = survey.unscanned.iter().map(|(name, reason)| format!("Pool \"{name}\": {reason}"));
    RecoveryReport { skipped: pools.chain(busy).collect(), ..RecoveryReport::default() }
}

fn line(unknown: &Unknown) -> String {
    match unknown.owner.is_some() || unknown.description.is_some() {
        true => unknown.to_string(),
        false => format!("{unknown}, with the default configuration"),
    }
}

/// Returns the objects that a volume needs and the database lacks.
///
/// # Errors
/// Conflict: the volume cannot be adopted.
fn missing(
    tx: &mut Tx<'_>,
    node: MemberId,
    survey: &Survey,
    unknown: &Unknown,
) -> Result<Vec<String>> {
    if unknown.owner.is_some() {
        return Ok(Vec::new());
    }
    if !unknown.found.has_files {
        let snapshots = unknown.found.volume.snapshots_path(&unknown.pool.path());
        return Err(Error::conflict(format_args!(
            "{:?} is missing or not mounted. Restore it, or move {snapshots:?} out of the pool",
            unknown.path()
        )));
    }
    let Some(project) = projects::by_name(tx, &unknown.project)? else {
        return Ok(vec![format!("Project \"{}\"", unknown.project)]);
    };
    match unknown.kind {
        Kind::Container => instance::missing(tx, node, survey, unknown),
        Kind::Custom if project.id == projects::DEFAULT || has(&project.config, VOLUMES) => {
            Ok(Vec::new())
        }
        Kind::Custom => Ok(vec![format!("Key {VOLUMES}=true of project \"{}\"", unknown.project)]),
    }
}

/// Stores a volume and its snapshots. Returns the id of a new instance.
async fn insert(ctx: &Context, survey: &Survey, unknown: &Unknown) -> Result<Option<InstanceId>> {
    let snapshot = |name: &String| Snapshot {
        id: SnapshotId::random(),
        volume: VolumeId::new(0),
        name: name.clone(),
        created: clock::now().to_string(),
        expires: String::new(),
        saved: (),
    };
    let snapshots = unknown.found.snapshots.iter().map(snapshot).collect();
    let node = ctx.node.id();
    let now = clock::now().to_string();
    let chosen = &Chosen { node, id: VolumeId::random(), now, snapshots };
    let custom = match unknown.kind {
        Kind::Custom => Some(custom_row(unknown, chosen).await?),
        Kind::Container => None,
    };
    let written = ctx.db.write_idempotent(|tx| {
        pools::require_usable(tx, unknown.pool.name.as_str())?;
        if let Some(missing) = missing(tx, node, survey, unknown)?.pop() {
            return Err(Error::conflict(format_args!("{missing} is missing")));
        }
        match &custom {
            Some(row) => insert_custom(tx, unknown, row, chosen).map(|()| None),
            None => instance::insert(tx, survey, unknown, chosen).map(Some),
        }
    });
    let Some(id) = written.await?.filter(|_| unknown.owner.is_none()) else { return Ok(None) };
    let is_running = ctx.runtime().is_running(id);
    ctx.local.set_running(id, is_running).await?;
    if is_running {
        watch::watch(ctx, id);
    }
    Ok(Some(id))
}

/// Returns the row of a custom volume.
async fn custom_row(unknown: &Unknown, chosen: &Chosen) -> Result<Volume> {
    let described = unknown.own_description().and_then(|it| it.config.volume.clone());
    let is_block = match &described {
        Some(described) => is_disk(&described.content_type),
        None if unknown.owner.is_some() || !unknown.found.has_files => false,
        None => found::is_block(&unknown.pool, &unknown.found.volume).await.map_err(host_error)?,
    };
    let mut described = described.unwrap_or_default();
    if is_block && let Some(bytes) = block::size(&unknown.pool, &unknown.found.volume) {
        described.config.entry("size".to_owned()).or_insert(bytes.to_string());
    }
    Ok(Volume {
        id: chosen.id,
        kind: Kind::Custom,
        pool: unknown.pool.name.to_string(),
        project: unknown.project.clone(),
        name: unknown.name.clone(),
        node: chosen.node,
        member: String::new(),
        description: described.description,
        state: State::Ready,
        config: described.config,
        is_block,
        is_iso: described.content_type == ISO,
        is_shared: false,
    })
}

fn insert_custom(tx: &mut Tx<'_>, unknown: &Unknown, row: &Volume, chosen: &Chosen) -> Result<()> {
    let present = volumes::by_name(tx, Kind::Custom, &row.pool, &row.project, &row.name)?;
    let row = match present.into_iter().find(|present| present.node == row.node) {
        Some(present) => present,
        None => {
            // The stored backups of the volume are found by its former id.
            let id = match unknown.own_description().and_then(|description| description.id) {
                Some(former) if !places::is_id_used(tx, former)? => former,
                _ => row.id,
            };
            let row = Volume { id, ..row.clone() };
            volumes::insert(tx, &row)?;
            row
        }
    };
    let described = unknown.own_description().map(|it| &it.config.volume_snapshots[..]);
    insert_snapshots(tx, row.id, chosen, |name| {
        match described.unwrap_or_default().iter().find(|taken| taken.name == name).cloned() {
            Some(taken) => {
                let expires = taken.expires_at.map(stored).unwrap_or_default();
                let saved = SavedVolume::new(taken.description, taken.config);
                (Some((taken.created_at.to_string(), expires)), saved)
            }
            None => (None, SavedVolume::new(String::new(), row.config.clone())),
        }
    })
}

/// Stores the snapshots that a volume lacks. `describe` returns the dates of creation and expiry of each one, if they are
/// known, and its configuration.
pub(super) fn insert_snapshots<C: Serialize>(
    tx: &mut Tx<'_>,
    volume: VolumeId,
    chosen: &Chosen,
    describe: impl Fn(&str) -> (Option<(String, String)>, C),
) -> Result<()> {
    let known = snapshots::names(tx, volume)?;
    for snapshot in chosen.snapshots.iter().filter(|snapshot| !known.contains(&snapshot.name)) {
        let Snapshot { id, name, created, expires, .. } = snapshot.clone();
        let (dates, saved) = describe(&name);
        let (created, expires) = dates.unwrap_or((created, expires));
        snapshots::insert(tx, &Snapshot { id, volume, name, created, expires, saved })?;
    }
    Ok(())
}
