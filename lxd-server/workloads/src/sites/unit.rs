//! The instances and volumes that travel as one point, because their data belongs together.

use crate::data::daemon_storage;
use base::id::{InstanceId, VolumeId};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::db::tables::sites::Name;
use lxd_member::db::tables::volumes::{self, Kind, Volume};
use lxd_member::error::{ErrorContext, Result};
use lxd_member::jobs::Object;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::locks::{data_lock, files_lock, instance_locks, volume_lock};
use lxd_resources::model::names::is_of_restore_test;
use lxd_resources::model::placement::Together;
use shared_api::config::stack;
use std::collections::BTreeSet;

/// Instances of one member that share a group, a stack or volumes, with all their volumes. It can also be a single volume.
#[derive(Clone, Debug, Default)]
pub struct Unit {
    pub instances: Vec<Expanded>,
    /// The root volumes in the order of the instances, and then the custom volumes.
    pub volumes: Vec<Volume>,
}

/// Something that instances can have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Tie {
    Group(InstanceId),
    Stack(String),
    Volume(VolumeId),
}

impl Unit {
    /// Returns the units that this member has in a project.
    pub(super) fn all(ctx: &Context, tx: &mut Tx<'_>, project: &str) -> Result<Vec<Self>> {
        let mut rows = replicated_instances(tx, project)?;
        rows.retain(|row| row.node == ctx.node.id());
        let instances = expand::expand_all(tx, rows)?;
        let groups = Together::of_each(tx, &instances)?;
        let mut unused = own_volumes(ctx, tx, project)?;

        let mut tied: Vec<(BTreeSet<Tie>, Vec<Expanded>)> = Vec::new();
        for (instance, group) in instances.into_iter().zip(groups) {
            let used =
                unused.iter().filter(|volume| instance.uses_volume(&volume.pool, &volume.name));
            let mut ties = BTreeSet::from_iter(used.map(|volume| Tie::Volume(volume.id)));
            ties.insert(Tie::Group(group.first()));
            ties.extend(stack::name(&instance.row.config).map(|name| Tie::Stack(name.to_owned())));

            let mut members = vec![instance];
            let linked =
                Vec::from_iter(tied.extract_if(.., |(other, _)| !other.is_disjoint(&ties)));
            for (others, earlier) in linked {
                ties.extend(others);
                members.extend(earlier);
            }
            tied.push((ties, members));
        }

        let mut all = Vec::new();
        for (ties, mut instances) in tied {
            instances.sort_by(|a, b| a.row.name.cmp(&b.row.name));
            let used = unused.extract_if(.., |volume| ties.contains(&Tie::Volume(volume.id)));
            all.push(Self::of(tx, instances, used.collect())?);
        }
        all.extend(
            unused.into_iter().map(|volume| Self { volumes: vec![volume], ..Self::default() }),
        );
        Ok(all)
    }

    /// Returns the unit of these instances and custom volumes.
    pub(super) fn of(
        tx: &mut Tx<'_>,
        instances: Vec<Expanded>,
        custom: Vec<Volume>,
    ) -> Result<Self> {
        let mut volumes = Vec::new();
        for Expanded { row, .. } in &instances {
            volumes.push(volumes::by_id(tx, row.id.volume())?.context("read a root volume")?);
        }
        volumes.extend(custom);
        Ok(Self { instances, volumes })
    }

    /// Returns the custom volumes.
    pub fn custom(&self) -> &[Volume] {
        &self.volumes[self.instances.len()..]
    }

    pub(super) fn instance_ids(&self) -> Vec<InstanceId> {
        self.instances.iter().map(|instance| instance.row.id).collect()
    }

    /// Returns the names in the order of the volumes.
    pub(super) fn names(&self) -> Vec<Name> {
        self.volumes.iter().map(name).collect()
    }

    /// Returns the locks of the instances, which precede [`Self::data_locks`].
    pub(super) fn instance_locks(&self) -> Vec<Object> {
        instance_locks(&self.instance_ids())
    }

    /// Returns the objects that a job locks in order to change the files or snapshots.
    pub(super) fn data_locks(&self) -> Vec<Object> {
        let own =
            self.instance_ids().into_iter().flat_map(|id| [data_lock(id.volume()), files_lock(id)]);
        own.chain(self.custom().iter().map(|volume| volume_lock(volume.id))).collect()
    }

    /// Returns the [`copy_locks`] of the unit.
    pub(super) fn copy_locks(&self) -> Vec<Object> {
        copy_locks(self.volumes.first().map_or("", |first| &first.project), &self.names())
    }
}

/// Returns the locks that keep rounds away from some instances and volumes, also from missing ones. They precede all
/// other locks.
pub(super) fn copy_locks(project: &str, names: &[Name]) -> Vec<Object> {
    names.iter().map(|name| Object::named("copy", &format!("{name:?} in {project}"))).collect()
}

/// Returns the name of a custom volume, or that of the instance of a root volume.
pub(super) fn name(volume: &Volume) -> Name {
    match volume.kind {
        Kind::Container => Name::Instance(volume.name.clone()),
        Kind::Custom => Name::Volume(volume.name.clone()),
    }
}

/// Returns the instances of a project, except for temporary ones.
pub(super) fn replicated_instances(tx: &mut Tx<'_>, project: &str) -> Result<Vec<Instance>> {
    let mut rows = instances::in_project(tx, project)?;
    rows.retain(|row| {
        row.state == State::Ready
            && !row.ephemeral
            && !is_of_restore_test(row.id.volume(), &row.name)
    });
    Ok(rows)
}

/// Returns the custom volumes of a project, except for ISO volumes and temporary ones.
pub(super) fn replicated_volumes(tx: &mut Tx<'_>, project: &str) -> Result<Vec<Volume>> {
    let mut all = volumes::in_project(tx, project)?;
    all.retain(|volume| {
        (volume.kind, volume.state, volume.is_iso) == (Kind::Custom, State::Ready, false)
            && !is_of_restore_test(volume.id, &volume.name)
    });
    Ok(all)
}

/// Returns the [`replicated_volumes`] of this member, except for those of the daemon itself.
pub(super) fn own_volumes(ctx: &Context, tx: &mut Tx<'_>, project: &str) -> Result<Vec<Volume>> {
    let mut all = replicated_volumes(tx, project)?;
    all.retain(|volume| {
        volume.node == ctx.node.id() && daemon_storage::require_unreserved(ctx, volume).is_ok()
    });
    Ok(all)
}
