//! The comparison of this member's pools and containers with the database.

use super::{is_busy, is_supported, lock_of, on_host, pools};
use base::id::{InstanceId, MemberId, VolumeId};
use host::instance::RunningContainer;
use host::storage::Pool;
use host::storage::descriptions::{self, Description};
use host::storage::found::{self, Found};
use host::storage::volumes::Volume;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::failovers::{self, Remainder};
use lxd_member::db::tables::places::{self, Place};
use lxd_member::db::tables::volumes::{self, Kind};
use lxd_member::error::Result;
use lxd_member::jobs::Locked;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::name_lock;
use lxd_resources::model::projects;
use shared_api::instances::InstanceKind;
use shared_api::name::{InstanceName, ProjectName, VolumeName};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;
use std::path::PathBuf;

/// The data and containers of this member that the database does not account for. No job can change this data.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) unknown: Vec<Unknown>,
    /// The unknown volumes on which jobs work.
    pub(super) busy: Vec<Unknown>,
    /// The running containers whose ids are unknown.
    pub(super) containers: Vec<RunningContainer>,
    /// The instances of this member that are stopped and whose volumes are missing.
    pub(super) without_data: HashSet<InstanceId>,
    /// The reasons why pools were not scanned, by their names.
    pub(super) unscanned: BTreeMap<String, String>,
    locked: Option<Locked>,
}

/// An unknown volume, or the unknown snapshots of a known one.
#[derive(Clone)]
pub(super) struct Unknown {
    pub(super) pool: Pool,
    pub(super) kind: Kind,
    pub(super) project: String,
    pub(super) name: String,
    /// The data, with only the unknown snapshots.
    pub(super) found: Found,
    /// The id of the volume if only its snapshots are unknown.
    pub(super) owner: Option<VolumeId>,
    /// The id of the container that runs from it.
    pub(super) running: Option<InstanceId>,
    pub(super) description: Option<Description>,
    /// The length of the disk, if the volume has the contents of a virtual machine.
    pub(super) disk_bytes: Option<u64>,
    /// The ids under which a job can work on it.
    ids: Vec<VolumeId>,
}

/// Compares pools with the database, and locks the unknown volumes. The caller has locked [`super::RECOVERY`].
pub(super) async fn take(ctx: &Context, pools: &[Pool]) -> Result<Survey> {
    let first = compare(ctx, pools).await?;
    if first.unknown.is_empty() {
        return Ok(first);
    }
    let (busy, idle): (Vec<_>, Vec<_>) = first
        .unknown
        .into_iter()
        .partition(|unknown| is_busy(ctx, &unknown.found.volume, &unknown.ids));
    let objects = |unknown: &Unknown| {
        let ids = unknown.ids.iter().map(|id| lock_of(&unknown.found.volume, *id));
        BTreeSet::from_iter(ids.chain([name_lock(&unknown.found.volume)]))
    };
    let held = BTreeSet::from_iter(idle.iter().flat_map(objects));
    let locked = ctx.jobs.lock(held.clone()).await;
    // A job may have ended after the first comparison.
    let mut survey = compare(ctx, pools).await?;
    survey.unknown.retain(|unknown| objects(unknown).is_subset(&held));
    // Instances with their own descriptions come before those that get new identities.
    survey.unknown.sort_by_key(|unknown| {
        (
            unknown.kind == Kind::Container,
            unknown.own_description().is_none(),
            unknown.running.is_none(),
        )
    });
    Ok(Survey { busy, locked: Some(locked), ..survey })
}

async fn compare(ctx: &Context, all: &[Pool]) -> Result<Survey> {
    let node = ctx.node.id();
    let places = ctx.db.read_local(|tx| places::on_member(tx, node)).await?;
    let remains = ctx.db.read_local(|tx| awaiting_delivery(tx, node)).await?;
    let ids = HashSet::<VolumeId>::from_iter(places.iter().map(|place| place.id));
    let containers = ctx.runtime().running(&|id| !ids.contains(&id.volume()));
    let mut survey = Survey { containers, ..Survey::default() };
    for pool in all {
        let found = match pools::problem(ctx, pool) {
            Some(problem) => Err(problem),
            None if !is_supported(pool) => {
                Err(format!("Pools of type {} are not supported", pool.driver))
            }
            None => found::volumes(pool).await.map_err(|error| host_error(&error).chain()),
        };
        match found {
            Ok(found) => survey.add(ctx, pool, found, &places),
            Err(reason) => drop(survey.unscanned.insert(pool.name.to_string(), reason)),
        }
    }
    survey.unknown.retain(|unknown| !remains.iter().any(|remainder| unknown.is(remainder)));

    // A container can run under the id of an instance that had another name or pool.
    let is_any_unknown = !survey.unknown.is_empty();
    let running = ctx.runtime().running(&|_| is_any_unknown);
    for unknown in &mut survey.unknown {
        let path = unknown.path();
        let volume = &unknown.found.volume;
        unknown.running = running.iter().find(|found| found.volume == path).map(|found| found.id);
        let description = descriptions::read(&unknown.pool, volume).await;
        unknown.description = description.map_err(host_error)?;
        if unknown.kind == Kind::Container {
            let length = found::machine_disk(&unknown.pool, volume).await;
            unknown.disk_bytes = length.map_err(host_error)?;
        }

        let namesake =
            ctx.db.read_local(|tx| places::instance_id(tx, &unknown.project, &unknown.name));
        let namesake = namesake.await?.filter(|_| unknown.kind == Kind::Container);
        let described = unknown.own_description().and_then(|description| description.id);
        let [running, namesake] = [unknown.running, namesake].map(|id| id.map(InstanceId::volume));
        unknown.ids = [unknown.owner, running, namesake, described].into_iter().flatten().collect();
    }
    Ok(survey)
}

/// Returns the volumes that have failed over from a member, and that it will deliver to their new owners or delete.
fn awaiting_delivery(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Remainder>> {
    let own = failovers::pending(tx)?.into_iter().filter(|failover| failover.node == node);

    let mut remains = Vec::new();
    for remainder in own.flat_map(|failover| failover.remains) {
        // A volume that was lost with its new owner has to be recovered.
        if remainder.is_deleted || volumes::by_id(tx, remainder.id)?.is_some() {
            remains.push(remainder);
        }
    }
    Ok(remains)
}

impl Survey {
    /// Lets jobs work on the volumes again.
    pub(super) fn unlock(&mut self) {
        drop(self.locked.take());
    }

    /// Compares the volumes of a pool with the places of this member.
    fn add(&mut self, ctx: &Context, pool: &Pool, all: Vec<Found>, places: &[Place]) {
        let root = pool.path();
        let places = places.iter().filter(|place| place.pool == pool.name.as_str());
        let path = |place: &Place| on_host(place.kind, &place.project, &place.name).path(&root);
        let mut places: HashMap<PathBuf, &Place> =
            places.map(|place| (path(place), place)).collect();
        for mut found in all {
            let path = found.volume.path(&root);
            let is_taken = self.containers.iter().any(|container| container.volume == path);
            let owner = match places.remove(&path) {
                Some(place) if !place.is_ready => continue,
                // The instance in the database is a predecessor of the one that runs.
                Some(_) if is_taken => None,
                Some(place) => {
                    found.snapshots.retain(|name| !place.snapshots.contains(name));
                    if found.snapshots.is_empty() {
                        continue;
                    }
                    Some(place.id)
                }
                None => None,
            };
            let Some((kind, project, name)) = identify(&found.volume) else { continue };
            let pool = pool.clone();
            let running = None;
            let description = None;
            let ids = Vec::new();
            let unknown = Unknown {
                pool,
                kind,
                project,
                name,
                found,
                owner,
                running,
                description,
                disk_bytes: None,
                ids,
            };
            self.unknown.push(unknown);
        }
        let is_stopped = |id: &InstanceId| !ctx.runtime().is_running(*id);
        self.without_data
            .extend(places.values().map(|place| place.id.instance()).filter(is_stopped));
    }
}

/// Returns the kind, the project and the name of a volume, or `None` if no volume can have this directory.
fn identify(volume: &Volume) -> Option<(Kind, String, String)> {
    let (kind, (project, name)) = match volume {
        Volume::Instance(text) => {
            (Kind::Container, text.split_once('_').unwrap_or((projects::DEFAULT, text)))
        }
        Volume::Custom { custom } => (Kind::Custom, custom.split_once('_')?),
    };
    let is_valid = match kind {
        Kind::Container => name.parse::<InstanceName>().is_ok(),
        Kind::Custom => name.parse::<VolumeName>().is_ok(),
    };
    (is_valid && project.parse::<ProjectName>().is_ok() && on_host(kind, project, name) == *volume)
        .then(|| (kind, project.to_owned(), name.to_owned()))
}

impl Unknown {
    /// Returns the directory of the volume.
    pub(super) fn path(&self) -> PathBuf {
        self.found.volume.path(&self.pool.path())
    }

    /// Returns the type of an instance. The description only decides if the volume has no disk.
    pub(super) fn instance_kind(&self) -> InstanceKind {
        if self.disk_bytes.is_some() {
            return InstanceKind::VirtualMachine;
        }

        let described = self.description.as_ref().and_then(|it| it.config.container.as_ref());
        described.and_then(|it| it.kind.parse().ok()).unwrap_or_default()
    }

    /// Returns the description unless it names another volume, which it does right after a copy or a rename.
    pub(super) fn own_description(&self) -> Option<&Description> {
        let description = self.description.as_ref()?;
        let (project, name) = match self.kind {
            Kind::Container => {
                description.config.container.as_ref().map(|it| (&it.project, &it.name))
            }
            Kind::Custom => description.config.volume.as_ref().map(|it| (&it.project, &it.name)),
        }?;
        (*project == self.project && *name == self.name).then_some(description)
    }

    /// Returns whether this is the data that a failover has left.
    fn is(&self, remainder: &Remainder) -> bool {
        self.pool.name.as_str() == remainder.pool && self.found.volume == remainder.name.on_host()
    }
}

impl fmt::Display for Unknown {
    /// Names the data as LXD does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, project, .. } = self;
        let is_machine = self.instance_kind().has_block_disks();
        let noun = match (self.kind, self.owner) {
            (Kind::Container, None) if is_machine => "Virtual-Machine",
            (Kind::Container, Some(_)) if is_machine => "Snapshots of virtual machine",
            (Kind::Container, None) => "Container",
            (Kind::Custom, None) => "Volume",
            (Kind::Container, Some(_)) => "Snapshots of container",
            (Kind::Custom, Some(_)) => "Snapshots of volume",
        };
        let pool = &self.pool.name;
        let count = self.found.snapshots.len();
        write!(
            f,
            "{noun} \"{name}\" on pool \"{pool}\" in project \"{project}\" (includes {count} snapshots)"
        )
    }
}
