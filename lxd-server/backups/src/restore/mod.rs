//! Restoring instances and volumes.

mod drill;
mod group;
mod instance;
mod placement;
mod probe;
mod surroundings;
mod trial;

pub use drill::{drill, drill_own};
pub use surroundings::DiscardRestored;
pub(super) use trial::run_test;
pub use trial::test;

use self::instance::Attachment;
use super::access::Access;
use super::lineage::Lineage;
use super::manifest::Manifest;
use super::{announce, check, choice, owner, report, task, volume_of};
use base::clock;
use base::id::VolumeId;
use futures::FutureExt;
use host::storage::volumes::Saved;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::backup_heirs::{self, Heir};
use lxd_member::db::tables::instances;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::projects::{self, Place};
use lxd_workloads::data::download::Download;
use lxd_workloads::instances::exports::from_backup::{Touched, check_replaceable};
use lxd_workloads::instances::exports::lost;
use lxd_workloads::volumes::{self, given_or};
use serde_json::json;
use shared_api::backups::{Backup, Kind, RestorePost, SOURCE, Subject};
use shared_api::name::{InstanceName, VolumeName};
use shared_api::operations::Operation;
use shared_api::paths;
use std::path::PathBuf;

/// A backup that is restored on this member.
struct Restore<'a> {
    ctx: &'a Context,
    place: Place<'a>,
    access: &'a Access,
    backup: Backup,
    manifest: Manifest,
    lineage: Lineage,
    progress: &'a Progress,
    notes: Notes,
    /// The volumes that other instances of its group have restored, if the whole group is restored.
    of_group: Option<Vec<Attachment>>,
    touched: Touched,
}

/// The object that has the name which a request restores.
enum Present {
    Instance(Box<Expanded>),
    Volume(Box<Volume>),
}

/// Returns the member that serves a request, or `None` if it is this one. An object is replaced where it is, unless
/// it is an instance whose member has lost its data.
pub async fn destination(
    ctx: &Context,
    place: Place<'_>,
    repository: &str,
    request: &RestorePost,
    target: Option<&str>,
) -> Result<Option<OtherMember>> {
    let new = restored(place, request);
    let exists = ctx.db.read(|tx| instances::has_row(tx, &new.project, &new.name)).await?;
    match (new.kind, target) {
        (Kind::Instance, _) if !exists => {
            Box::pin(placement::choose(ctx, place, repository, &request.source, target)).await
        }
        (Kind::Instance, Some(_))
            if request.replace && lost::ask(ctx, &new.project, &new.name).await? =>
        {
            Box::pin(placement::choose(ctx, place, repository, &request.source, target)).await
        }
        (Kind::Volume, Some(target)) => lookup::by_target(ctx, target).await,
        _ => owner(ctx, place.who, &new, None).await,
    }
}

/// Restores an instance or a volume on this member.
pub async fn restore(
    ctx: &Context,
    place: Place<'_>,
    target: &str,
    request: RestorePost,
) -> Result<Operation> {
    let new = restored(place, &request);
    if request.group {
        group::check(&request)?;
    }

    let access = Access::open(ctx, target).await?;
    let present = ctx.db.read(|tx| present(ctx, tx, place.who, &new, &request)).await?;

    let who = place.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task("Restoring backup", &new), move |progress| async move {
        let replaced = present.as_ref().map(|present| match present {
            Present::Instance(found) => found.row.id.volume(),
            Present::Volume(row) => row.id,
        });
        report(&progress, "Opening the repository");
        let entry = choice::select(&ctx, &who, &access, &request.source, replaced).await?;
        progress.add_metadata(SOURCE, json!(entry.backup));

        let place = Place { project: &new.project, who: &who };
        if entry.position.is_some() {
            if request.group {
                group::run(&ctx, place, &access, &request, &entry, &progress).boxed().await?;
                return require_exact(&access);
            }
            if !request.reuse_volumes {
                let text =
                    "The instance was saved with its group; to restore all of it, use --group";
                Notes::new(&progress).add(text.to_owned());
            }
        }

        let backup = entry.backup;
        let restore = Restore::begin(&ctx, place, &access, backup.clone(), &progress).await?;
        let restored = restore.run(&request, present).boxed().await;
        check::observe(&ctx, &access, &backup, restored).await?;

        let source = paths::target_backup(&access.target.name, &backup.id);
        announce(&ctx, &who, "offsite-backup-restored", source, &new);
        require_exact(&access)
    })
}

/// Returns an error after a restore that has not written all files exactly. Its result stays, because no other pool may be
/// able to store them.
pub(super) fn require_exact(access: &Access) -> Result<()> {
    let problems = access.inexact.texts();
    if problems.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(format_args!(
        "The backup was restored, but some files differ from it: {}",
        problems.join("; ")
    )))
}

/// Returns the object that a request creates or replaces.
fn restored(place: Place<'_>, request: &RestorePost) -> Subject {
    let old = &request.source.subject;
    let pool = given_or(request.pool_for(&old.pool), &old.pool);
    let name = given_or(&request.name, &old.name);
    Subject { kind: old.kind, project: place.project.to_owned(), pool, name }
}

/// Checks the new name, and returns the object that the request replaces.
fn present(
    ctx: &Context,
    tx: &mut Tx<'_>,
    who: &Caller,
    new: &Subject,
    request: &RestorePost,
) -> Result<Option<Present>> {
    projects::home(tx, &new.project)?;
    for pool in request.pools.values().chain([&request.pool]) {
        if !pool.is_empty() && !surroundings::has_pool(tx, pool)? {
            return Err(Error::not_found("Storage pool not found"));
        }
    }

    let found = match new.kind {
        Kind::Database => {
            return Err(Error::invalid("The database is restored by \"lxd cluster restore\""));
        }
        Kind::Instance => {
            new.name.parse::<InstanceName>().map_err(Error::invalid)?;
            let rows = Vec::from_iter(instances::by_name(tx, &new.project, &new.name)?);
            expand::expand_all(tx, rows)?.pop().map(Box::new).map(Present::Instance)
        }
        Kind::Volume => {
            new.name.parse::<VolumeName>().map_err(Error::invalid)?;
            let has_pool = surroundings::has_pool(tx, &new.pool)?;
            let all = if has_pool { volume_of(who, new).find_all(tx)? } else { Vec::new() };
            let here = all.into_iter().find(|row| row.is_available_on(ctx.node.id()));
            here.map(Box::new).map(Present::Volume)
        }
    };

    match &found {
        Some(_) if !request.replace => Err(Error::conflict(format_args!(
            "The {new} already exists; choose another name, or replace it"
        ))),
        Some(Present::Instance(one)) if !["", &one.row.pool].contains(&request.pool.as_str()) => {
            Err(Error::invalid("A replaced instance stays in its storage pool"))
        }
        Some(Present::Instance(one)) => check_replaceable(one).map(|()| found),
        _ => Ok(found),
    }
}

impl<'a> Restore<'a> {
    /// Reads the manifest of a backup, and warns the user if the backup has a flaw.
    async fn begin(
        ctx: &'a Context,
        place: Place<'a>,
        access: &'a Access,
        backup: Backup,
        progress: &'a Progress,
    ) -> Result<Self> {
        let manifest = check::observe(ctx, access, &backup, access.manifest(&backup).await).await?;
        let lineage = ctx.db.read(Lineage::read).await?;

        let notes = Notes::new(progress);
        if !backup.warning.is_empty() {
            notes.add(format!("The backup has a flaw: {}", backup.warning));
        }
        Ok(Self {
            ctx,
            place,
            access,
            backup,
            manifest,
            lineage,
            progress,
            notes,
            of_group: None,
            touched: Touched::default(),
        })
    }

    /// Creates the instance or volume of the backup, or replaces the `present` one.
    async fn run(mut self, request: &RestorePost, present: Option<Present>) -> Result<()> {
        self.retarget().await?;

        let new = restored(self.place, request);
        match present {
            Some(Present::Instance(found)) => {
                self.instance(request, Some(&found)).boxed().await.map(drop)
            }
            Some(Present::Volume(row)) => self.volume(request, &new.name, Some(&row)).boxed().await,
            None if new.kind == Kind::Instance => {
                self.instance(request, None).boxed().await.map(drop)
            }
            None => self.volume(request, &new.name, None).boxed().await,
        }
    }

    /// Makes `id` the heir of an object of the backup that no longer exists. Under another name, the result is only a copy.
    async fn inherit(&self, request: &RestorePost, saved: VolumeId, id: VolumeId) -> Result<()> {
        let old = &request.source.subject;
        let new = restored(self.place, request);
        let former = self.lineage.follow(saved, self.backup.created_at);
        let is_copy = new.name != old.name || new.project != old.project;
        if is_copy || self.lineage.existing.contains_key(&former) {
            return Ok(());
        }

        let heir = Heir { id, restored: Some(clock::now().max(self.backup.created_at)) };
        self.ctx.db.write_idempotent(|tx| backup_heirs::insert(tx, former, heir)).await
    }

    /// Returns a directory of the backup as the source of a volume.
    fn files(&self, tree: PathBuf) -> Download {
        let repository = self.access.repository.clone();
        let id = self.backup.id.clone();
        Download {
            saved: Saved { repository, id, tree, disk_bytes: None },
            notes: self.notes.clone(),
            inexact: self.access.inexact.clone(),
        }
    }

    /// Creates the custom volume of the backup under `name`, or replaces the `present` one.
    async fn volume(
        &self,
        request: &RestorePost,
        name: &str,
        present: Option<&Volume>,
    ) -> Result<()> {
        let ctx = self.ctx;
        let Place { who, project } = self.place;
        let saved = self.manifest.volumes.first().context("find the volume in the backup")?;
        let files = self.files(saved.tree());

        report(self.progress, "Downloading the volume");
        if let Some(present) = present {
            return volumes::from_backup::replace(ctx, who, present, &saved.volume, files).await;
        }

        let wanted = request.pool_for(&saved.pool);
        let pool = ctx.db.read(|tx| surroundings::pool(tx, project, wanted, &saved.pool)).await?;

        let new = volumes::NamedVolume { who, project, pool: &pool, kind: volumes::CUSTOM, name };
        let id = VolumeId::random();
        volumes::from_backup::create(ctx, new, id, &saved.volume, files).await?;
        self.inherit(request, saved.id, id).await
    }
}
