//! Drills: sealed copies of a standby's instances start like those of a restore test, and are deleted.

use super::probe::probe;
use super::surroundings::{Created, DiscardRestored};
use super::trial::{Proof, disarm, isolate};
use base::id::{InstanceId, VolumeId};
use futures::FutureExt;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::Result;
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::{NewOperation, Progress};
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::names::of_restore_test;
use lxd_workloads::instances::exports::from_backup::DeleteTested;
use lxd_workloads::instances::state;
use lxd_workloads::instances::trial::{Service, enclose, run_services};
use lxd_workloads::sites::{Unit, drill as standby, steps};
use shared_api::config::protect::Backups;
use shared_api::config::{Map, device, disk_source};
use shared_api::instances::application::is_application;
use shared_api::instances::identity::remove_own_keys;
use shared_api::instances::{InstancePut, InstancesPost};
use shared_api::operations::Operation;
use shared_api::paths;

/// The drill of the instances that share a point.
struct Drill<'a> {
    ctx: &'a Context,
    progress: Progress,
    unit: &'a Unit,
    /// The ids of the temporary instances, in the order of the unit.
    instances: Vec<InstanceId>,
    /// The ids of the temporary volumes, in the order of the unit.
    volumes: Vec<VolumeId>,
}

/// Runs the drill of a project on all members that have its copies, and records the result.
pub async fn drill(ctx: &Context, project: String) -> Result<Operation> {
    standby::require_standby(ctx, &project).await?;
    let description = "Running drill".to_owned();
    let task = NewOperation { description, project: Some(project.clone()), ..Default::default() };

    let own = ctx.clone();
    ctx.operations.spawn(task, move |_| async move {
        let here = drill_own(&own, &project).boxed();
        let all = steps::on_owners(&own, &project, paths::INTERNAL_DRILL, &project, here);
        let result = all.boxed().await;
        standby::record(&own, &project, result.as_ref().err()).await?;
        result.map(drop)
    })
}

/// Tests the copies of this member, one unit at a time. Returns no warnings.
pub async fn drill_own(ctx: &Context, project: &str) -> Result<Vec<String>> {
    for unit in &standby::units(ctx, project).await? {
        let drill = Drill {
            ctx,
            progress: Progress::detached(ctx.stop.child_token()),
            unit,
            instances: unit.instances.iter().map(|_| InstanceId::random()).collect(),
            volumes: unit.custom().iter().map(|_| VolumeId::random()).collect(),
        };
        ctx.jobs.run(ctx, "Running drill", [], async |job| drill.run(job).boxed().await).await?;
    }
    Ok(Vec::new())
}

impl Drill<'_> {
    async fn run(&self, job: &mut Job) -> Result<()> {
        let Self { ctx, progress, .. } = self;
        let applications = self.pairs().filter(|(original, _)| is_application(&original.config));
        let services = Vec::from_iter(applications.map(|(original, id)| {
            Service::new(id, &original.row.name, &original.config, &original.devices)
        }));
        let bridge = match services.len() {
            0 | 1 => None,
            _ => Some(enclose(ctx, job, &services).await?),
        };
        self.copy(job).boxed().await?;

        let limits = self.pairs().map(|(original, _)| Backups::of(&original.config).test_timeout);
        if let Some(limit) = limits.max().filter(|_| !services.is_empty()) {
            run_services(ctx, &Caller::Daemon, &services, limit, progress).boxed().await?;
        }
        for (original, id) in self.pairs() {
            let name = &original.row.name;
            let examined = self.examine(original, id).boxed().await;
            examined.map_err(|error| error.prefix(format_args!("Instance \"{name}\"")))?;
        }

        for id in &self.instances {
            DeleteTested(*id).undo(ctx).await?;
        }
        for id in &self.volumes {
            self.discard(*id).undo(ctx).await?;
        }
        match bridge {
            Some(deletion) => deletion.undo(ctx).await,
            None => Ok(()),
        }
    }

    /// Creates the temporary volumes and instances from one point.
    async fn copy(&self, job: &mut Job) -> Result<()> {
        let Self { ctx, progress, unit, .. } = self;
        let _held = standby::hold(ctx, unit).await;

        for (volume, id) in unit.custom().iter().zip(&self.volumes) {
            job.undo(&self.discard(*id)).await?;
            let mut original = volume.clone();
            disarm(&mut original.config, &[]);
            standby::copy_volume(ctx, original, *id, progress).boxed().await?;
        }
        for (original, id) in self.pairs() {
            job.undo(&DeleteTested(id)).await?;
            let request = self.sealed(original, id);
            standby::copy_instance(ctx, &original.row, id, request, progress).boxed().await?;
        }
        Ok(())
    }

    /// Runs the test command in a system, and in an application that has its own.
    async fn examine(&self, original: &Expanded, id: InstanceId) -> Result<()> {
        let settings = Backups::of(&original.config);
        if !is_application(&original.config) {
            state::start_new(self.ctx, &Caller::Daemon, id).boxed().await?;
        } else if settings.test_command == Backups::of(&Map::new()).test_command {
            return Ok(());
        }
        probe(self.ctx, id, &settings).await
    }

    /// Describes the copy of an instance that only has the temporary volumes, and cannot reach the outside.
    fn sealed(&self, original: &Expanded, id: InstanceId) -> InstancesPost {
        let Expanded { mut config, mut devices, .. } = original.clone();
        isolate(&mut config, &mut devices, Proof::Health);
        remove_own_keys(&mut config);

        devices.retain(|_, disk| {
            let Some(name) = disk_source::volume(disk) else { return true };
            let is_used = |volume: &Volume| {
                volume.name == name && device::get(disk, "pool") == Some(&volume.pool)
            };
            let position = self.unit.custom().iter().position(is_used);
            let temporary = position.map(|position| of_restore_test(self.volumes[position]));
            temporary.inspect(|name| disk_source::set_volume(disk, name)).is_some()
        });

        InstancesPost {
            instance: InstancePut {
                config,
                devices,
                profiles: Some(Vec::new()),
                ..Default::default()
            },
            name: of_restore_test(id.volume()),
            kind: original.row.kind.to_string(),
            ..InstancesPost::default()
        }
    }

    /// Returns the instances of the unit with the ids of their copies.
    fn pairs(&self) -> impl Iterator<Item = (&Expanded, InstanceId)> + Send {
        self.unit.instances.iter().zip(self.instances.iter().copied())
    }

    fn discard(&self, volume: VolumeId) -> DiscardRestored {
        DiscardRestored { instance: self.instances[0], object: Created::Volume(volume) }
    }
}
