//! Restore tests: the newest backup of an instance runs without a network, executes a command, and is deleted.
//!
//! An application without a command may have no shell. It runs with its group instead, whose health decides.

use super::instance::{Attachment, Described, Fate, own_devices};
use super::probe::probe;
use super::surroundings::{self, Created, DiscardRestored};
use super::{Restore, group};
use crate::access::Access;
use crate::catalog::{self, Listing};
use crate::contents::Item;
use crate::duties::{self, Work};
use crate::manifest::INSTANCE;
use crate::{check, create, report};
use base::failpoint::reached;
use base::id::{InstanceId, VolumeId};
use lxd_member::access::{Action, Caller, Entity, EntityType, Object, Rights, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::{auth_groups, certificates, permissions};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::Progress;
use lxd_resources::model::projects::Place;
use lxd_resources::model::{expand, names, protect};
use lxd_workloads::instances::exports::from_backup::{self, DeleteTested};
use lxd_workloads::instances::state;
use lxd_workloads::instances::trial::{Service, enclose, run_services};
use serde_json::json;
use shared_api::backups::{Backup, SOURCE, Subject};
use shared_api::config::placement;
use shared_api::config::protect::{Backups, SCHEDULE, TEST_SCHEDULE, is_protection_key};
use shared_api::config::scheduled;
use shared_api::config::{
    Devices, Map, dependencies, device, disk_source, machine, oci, replicas, setting,
    shared_network, start_protection,
};
use shared_api::exports::Index;
use shared_api::instances::application::is_application;
use shared_api::operations::Operation;

/// The keys that keep the policy of the project away from the volumes of a test, and those for its instance.
const VOLUME_KEYS: [(&str, &str); 2] = [(SCHEDULE, "@never"), ("snapshots.schedule", "@never")];
const INSTANCE_KEYS: [(&str, &str); 5] = [
    (TEST_SCHEDULE, "@never"),
    (replicas::COUNT, "0"),
    ("boot.autostart", "false"),
    (setting::instance::CLUSTER_EVACUATE.name, "stop"),
    (setting::instance::SECURITY_PROTECTION_DELETE.name, "false"),
];

/// The evidence that a restored instance works.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proof {
    Command,
    /// All instances of its group become healthy, keep running or complete.
    Health,
}

/// A test that is about to begin.
#[derive(Clone, Copy)]
struct Trial<'a> {
    ctx: &'a Context,
    who: &'a Caller,
    progress: &'a Progress,
    settings: &'a Backups,
    proof: Proof,
}

/// A temporary instance of a test.
struct Temporary<'a> {
    restore: Restore<'a>,
    service: Service,
    index: Index,
    attachments: Vec<Attachment>,
}

/// Tests the newest backup of an instance of this member.
pub async fn test(
    ctx: &Context,
    who: &Caller,
    target: &str,
    subject: &Subject,
) -> Result<Operation> {
    authorize(who, Action::Operate, Entity::Project(&subject.project))?;
    let Item::Instance(row) = create::find(ctx, who, subject).await? else {
        return Err(Error::invalid("Only the backups of instances can be tested"));
    };
    duties::request(ctx, who, Access::open(ctx, target).await?, Work::Test(row))
}

/// Chooses the newest backup of an instance and tests it. Damage that the restore meets is recorded.
pub(crate) async fn run_test(
    ctx: &Context,
    who: &Caller,
    access: &Access,
    row: &Instance,
    progress: &Progress,
) -> Result<()> {
    let read = ctx.db.read(|tx| {
        let mut found = [expand::by_id(tx, row.id)?];
        protect::apply(tx, &mut found)?;
        Ok(Backups::of(&found[0].config))
    });
    let settings = read.await?;

    report(progress, "Opening the repository");
    let all = access.finished(ctx).await?;
    let newest = ctx.db.read(|tx| newest(tx, row, &all)).await?;
    progress.add_metadata(SOURCE, json!(newest));

    let has_command = settings.test_command != Backups::of(&Map::new()).test_command;
    let proof = match is_application(&row.config) && !has_command {
        true => Proof::Health,
        false => Proof::Command,
    };

    let place = Place { project: &row.project, who };
    let entry =
        all.entries.iter().find(|entry| entry.backup.id == newest.id && entry.position.is_some());
    let backups = match entry.filter(|_| proof == Proof::Health) {
        Some(entry) => group::of_run(ctx, place, access, entry).await?,
        None => vec![newest.clone()],
    };

    let mut copies = Vec::new();
    for backup in backups {
        let restore = Restore::begin(ctx, place, access, backup, progress).await?;
        copies.push(Temporary::plan(restore, row, proof, &copies).await?);
    }
    let trial = Trial { ctx, who, progress, settings: &settings, proof };
    ctx.jobs
        .run(ctx, "Testing backup", [], async |job| Box::pin(trial.run(job, &copies)).await)
        .await
}

/// Returns the newest backup of an instance that all clients of its project may read, because they can enter the test.
fn newest(tx: &mut Tx<'_>, row: &Instance, all: &Listing) -> Result<Backup> {
    let clients = clients_of(tx, &row.project)?;

    let readable = all.entries.iter().filter(|entry| {
        let scope = entry.scope();
        all.lineage.identity(&entry.backup) == row.id.volume()
            && (scope == project(&row.project)
                || clients.iter().all(|rights| rights.allow(Action::Operate, &scope)))
    });
    let found = catalog::newest(readable)?.map(|entry| entry.backup.clone());
    found.ok_or_else(|| Error::not_found("This instance has no backup in the target"))
}

/// Returns the rights of the certificates and groups that have a permission on a project.
fn clients_of(tx: &mut Tx<'_>, name: &str) -> Result<Vec<Rights>> {
    let entries = certificates::list(tx)?;
    let mut all = Vec::from_iter(entries.iter().map(|entry| Rights::of_operator(&entry.projects)));
    for group in auth_groups::list(tx)? {
        all.push(permissions::of_groups(tx, &[group.id].into())?.into_iter().collect());
    }

    all.retain(|rights| rights.grants().iter().any(|grant| grant.object == project(name)));
    Ok(all)
}

fn project(name: &str) -> Object {
    Object::global(EntityType::Project, name)
}

impl Trial<'_> {
    /// Restores the temporary instances, examines them, and deletes them.
    async fn run(&self, job: &mut Job, copies: &[Temporary<'_>]) -> Result<()> {
        let Self { ctx, who, progress, settings, proof } = *self;
        let services = Vec::from_iter(copies.iter().map(|copy| copy.service.clone()));
        let bridge = match services.len() {
            1 => None,
            _ => Some(enclose(ctx, job, &services).await?),
        };

        for copy in copies {
            let Restore { access, backup, .. } = &copy.restore;
            check::observe(ctx, access, backup, Box::pin(copy.create(job)).await).await?;
        }
        reached("backup test: restored");

        if let (Proof::Command, [Service { id, .. }]) = (proof, &services[..]) {
            report(progress, "Running the command");
            Box::pin(state::start_new(ctx, who, *id)).await?;
            progress.unless_cancelled(probe(ctx, *id, settings)).await??;
        } else {
            report(progress, "Waiting for the health checks");
            let run = Box::pin(run_services(ctx, who, &services, settings.test_timeout, progress));
            run.await?;
        }

        // The deletion is part of the job, so the rollback completes it after a crash. The instances come first, because
        // volumes in use are kept.
        for service in &services {
            DeleteTested(service.id).undo(ctx).await?;
        }
        for Temporary { service, attachments, .. } in copies {
            for attachment in attachments {
                let Fate::Created(volume) = attachment.fate else { continue };
                let object = Created::Volume(volume);
                DiscardRestored { instance: service.id, object }.undo(ctx).await?;
            }
        }
        match bridge {
            Some(deletion) => deletion.undo(ctx).await,
            None => Ok(()),
        }
    }
}

impl<'a> Temporary<'a> {
    /// Describes the isolated copy of a backup. It shares the volumes that `earlier` ones of its group restore.
    async fn plan(
        mut restore: Restore<'a>,
        row: &Instance,
        proof: Proof,
        earlier: &[Self],
    ) -> Result<Self> {
        for saved in &mut restore.manifest.volumes {
            disarm(&mut saved.volume.config, &[]);
        }

        let id = InstanceId::random();
        let Described { mut index, mut instance, .. } = restore.described()?;
        index.name = names::of_restore_test(id.volume());
        index.pool.clone_from(&row.pool);

        let mut attachments = Vec::new();
        for saved in &restore.manifest.volumes {
            let mut known = earlier.iter().flat_map(|copy| &copy.attachments);
            if let Some(known) = known.find(|attachment| attachment.saved.id == saved.id) {
                attachments.push(Attachment { fate: Fate::Shared, ..known.clone() });
                continue;
            }

            let db = &restore.ctx.db;
            let pool = db.read(|tx| surroundings::pool(tx, &row.project, "", &saved.pool)).await?;
            let volume = VolumeId::random();
            let name = names::of_restore_test(volume);
            let fate = Fate::Created(volume);
            attachments.push(Attachment { saved: saved.clone(), pool, name, fate });
        }

        let name = &restore.backup.subject.name;
        let service = Service::new(id, name, &instance.config, &instance.expanded_devices);

        instance.config.extend(instance.expanded_config.clone());
        isolate(&mut instance.config, &mut instance.expanded_devices, proof);
        instance.devices = instance.expanded_devices.clone();
        instance.profiles.clear();
        instance.ephemeral = false;

        instance.devices = own_devices(&instance, &Devices::new(), &index.pool, &attachments);
        index.addresses.clear();
        index.config.get_or_insert_default().container = Some(instance);
        Ok(Self { restore, service, index, attachments })
    }

    async fn create(&self, job: &mut Job) -> Result<()> {
        let Self { restore, service: Service { id, .. }, index, attachments } = self;
        restore.create_volumes(job, *id, attachments).await?;
        job.undo(&DeleteTested(*id)).await?;

        report(restore.progress, "Downloading the instance");
        let files = restore.files(INSTANCE.into());
        Box::pin(from_backup::create(restore.ctx, restore.place, *id, index, files)).await
    }
}

/// Removes everything with which an instance could reach the outside from its expanded keys and devices.
pub(super) fn isolate(config: &mut Map, devices: &mut Devices, proof: Proof) {
    config.remove("raw.lxc");
    config.remove(machine::RAW_QEMU);
    config.remove(placement::GROUP);
    config.remove(start_protection::KEY);
    disarm(config, &INSTANCE_KEYS);
    config.remove(dependencies::KEY);
    config.remove(shared_network::KEY);
    scheduled::pause(config);
    if proof == Proof::Command && is_application(config) {
        config.insert("healthcheck.command".to_owned(), oci::NO_CHECK.to_owned());
    }

    devices.retain(|_, options| match device::get(options, "type") {
        Some("disk") => options.contains_key("pool") || disk_source::is_tmpfs(options),
        // The TPM can have the key of an encrypted disk.
        kind => kind == Some("tpm"),
    });
}

/// Replaces the keys for protection by [`VOLUME_KEYS`] and `further` ones, so that no schedule applies to a test.
pub(super) fn disarm(config: &mut Map, further: &[(&str, &str)]) {
    config.retain(|key, _| !is_protection_key(key));
    let keys = VOLUME_KEYS.iter().chain(further);
    config.extend(keys.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
}
