//! Custom storage volumes. Each is on one member, to which the others forward requests for it.
//!
//! Only volumes without users are deleted, renamed and moved separately. The database ensures that: the transaction that does it looks for
//! users, and each one that adds a user looks for the volume.

mod change;
mod copy;
mod create;
mod data;
mod disks;
pub mod exclusive;
mod exports;
pub mod from_backup;
mod iso;
pub mod iso_copies;
mod list;
mod migration;
pub mod moving;
pub(crate) mod parts;
mod refresh;
mod relocate;
pub(crate) mod remembered;
mod snapshots;
pub mod space;
pub mod substitutes;
mod users;

pub(crate) use change::update;
pub use change::{Patch, delete, discard, rename_volume};
pub(crate) use copy::AttachedCopy;
pub use copy::{VolumeCopy, receive};
pub use create::create;
pub use data::{GrowVolume, ReleaseVolume, RenameVolume, ResizeVolume, VolumeData, resume};
pub(crate) use data::{block_size, capacity, quota, restore_size};
pub use disks::import_disk;
pub(crate) use disks::{NewDisk, exact_size};
pub use exports::{
    create_backup, delete_backup, export, get_backup, list_backups, rename_backup, restore,
};
pub(crate) use exports::{forget_storage, index as export_index};
pub use iso::import_iso;
pub use list::{get, list, state, url};
pub use lxd_resources::model::volume_users::find as attached;
pub(crate) use migration::OfferedRefresh;
pub use migration::offer;
pub use parts::list_delivered;
pub use relocate::{EndMove, relocate};
pub use snapshots::{
    create_snapshot, delete_snapshot, follow_schedule, get_snapshot, list_snapshots,
    rename_snapshot, set_snapshot, snapshot_url,
};
pub(crate) use users::{Consumer, attach, check_attached, devices_of, local_users, require_data};

use crate::data::daemon_storage;
use base::id::{MemberId, VolumeId};
use host::storage::Pool;
use lxd_member::access::{Action, Caller, Entity, EntityType, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::error::{self, Error, Result};
use lxd_member::operations::NewOperation;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::{projects, protect};
use lxd_resources::owned::other_owner;
use lxd_resources::pools;
use shared_api::config::project::VOLUMES;
use shared_api::config::{Map, restrictions, usable};
pub use shared_api::volumes::CUSTOM;

/// The error for renaming the volume of an instance.
const RENAMED: &str = "Renaming storage volumes of type \"container\" is not allowed";

/// The volume that a request names, and its sender.
#[derive(Clone, Copy, Debug)]
pub struct NamedVolume<'a> {
    pub who: &'a Caller,
    /// The project of the request.
    pub project: &'a str,
    pub pool: &'a str,
    /// The type in the path, such as `custom`.
    pub kind: &'a str,
    pub name: &'a str,
}

impl NamedVolume<'_> {
    /// Returns the volumes with this name on all members.
    pub fn find_all(&self, tx: &mut Tx<'_>) -> Result<Vec<Volume>> {
        let kind = kind(self.kind)?;
        POOLS.by_name(tx, self.pool)?.ok_or_else(|| Error::not_found("Storage pool not found"))?;
        let project = match kind {
            Some(Kind::Custom) => home(tx, self.who, self.project)?,
            _ => self.project.to_owned(),
        };
        let Some(kind) = kind else { return Ok(Vec::new()) };

        let mut found = table::by_name(tx, kind, self.pool, &project, self.name)?;
        found.retain(|volume| type_name(volume) == self.kind);
        Ok(found)
    }

    /// Returns the volume of this member.
    fn find(&self, tx: &mut Tx<'_>, node: MemberId) -> Result<Volume> {
        let found = self.find_all(tx)?.into_iter().find(|volume| volume.node == node);
        found.ok_or_else(|| Error::not_found("Storage pool volume not found"))
    }

    /// Returns the member with the volume, or `None` if no member has it.
    ///
    /// # Errors
    /// Several members have one.
    pub fn owner(&self, tx: &mut Tx<'_>) -> Result<Option<MemberId>> {
        // The handler rejects other types.
        if kind(self.kind).is_err() {
            return Ok(None);
        }
        Ok(one(self.find_all(tx)?, self.name)?.map(|volume| volume.node))
    }

    /// Returns the custom volume of this member. `otherwise` is the error for volumes of containers, and is adapted
    /// to those of machines.
    async fn custom(&self, ctx: &Context, otherwise: &str) -> Result<Volume> {
        let node = ctx.node.id();
        match ctx.db.read(|tx| self.find(tx, node)).await? {
            volume if volume.kind == Kind::Custom => Ok(volume),
            _ => Err(Error::invalid(otherwise.replace("container", self.kind))),
        }
    }
}

/// Returns the value of a request, or a default if it is empty.
pub fn given_or(value: &str, default: &str) -> String {
    if value.is_empty() { default } else { value }.to_owned()
}

/// Returns the only volume.
fn one(mut found: Vec<Volume>, name: &str) -> Result<Option<Volume>> {
    if found.len() > 1 {
        return Err(Error::invalid(format_args!(
            "More than one cluster member has a volume named \"{name}\". Please target a specific member"
        )));
    }
    Ok(found.pop())
}

/// Returns the type of volumes for its name in paths, or `None` for one that this server does not have.
fn kind(name: &str) -> Result<Option<Kind>> {
    match name {
        "custom" => Ok(Some(Kind::Custom)),
        "container" | "virtual-machine" => Ok(Some(Kind::Container)),
        "image" => Ok(None),
        _ => Err(Error::invalid("Invalid storage volume type name")),
    }
}

/// Returns the type of a volume in paths.
fn type_name(volume: &Volume) -> &'static str {
    match volume.kind {
        Kind::Custom => CUSTOM,
        Kind::Container => volume.instance_kind().name(),
    }
}

/// Returns the project with the custom volumes of a project. A restricted client needs access to it, too.
fn home(tx: &mut Tx<'_>, who: &Caller, project: &str) -> Result<String> {
    // The error must not depend on whether a foreign project exists.
    authorize(who, Action::View, Entity::Project(project))?;

    let home = projects::owner(tx, project, VOLUMES)?.name;
    if home != project {
        authorize(who, Action::View, &Object::all(EntityType::StorageVolume, &home))?;
    }
    Ok(home)
}

/// Returns the object whose permissions apply to a volume.
pub fn object(volume: &Volume) -> Object {
    match volume.kind {
        Kind::Custom => {
            Object::volume(&volume.project, &volume.pool, &volume.name).at(&volume.member)
        }
        Kind::Container => Object::all(EntityType::StorageVolume, &volume.project),
    }
}

/// Checks the keys that a request sets in a custom volume of a project.
async fn check_values(ctx: &Context, subject: NamedVolume<'_>, keys: &Map) -> Result<()> {
    check_foreign_values(ctx, subject, keys).await?;
    ctx.db.read_local(|tx| protect::check_names(tx, keys)).await
}

/// Checks the keys of a volume from another cluster, whose policy and backup target may be missing here.
async fn check_foreign_values(ctx: &Context, subject: NamedVolume<'_>, keys: &Map) -> Result<()> {
    usable::check_keys(keys).map_err(Error::invalid)?;
    let checked = ctx.db.read(|tx| {
        let home = home(tx, subject.who, subject.project)?;
        let volume = restrictions::CheckedObject::Volume(subject.name);
        Policy::of(tx, subject.who, &home)?.check(|rules| rules.check_schedule(volume, keys))
    });
    checked.await?;
    check_schedules(ctx, subject, keys).await
}

/// Rejects the keys with which a client would get snapshots or backups of a volume that its project blocks.
async fn check_schedules(ctx: &Context, subject: NamedVolume<'_>, keys: &Map) -> Result<()> {
    let checked = ctx.db.read_local(|tx| {
        let home = home(tx, subject.who, subject.project)?;
        let volume = restrictions::CheckedObject::Volume(subject.name);
        protect::check_schedules(tx, subject.who, &home, volume, keys)
    });
    checked.await
}

/// Returns a volume that the caller has locked in order to use its data, which must not be the daemon's own.
async fn reload(ctx: &Context, id: VolumeId) -> Result<Volume> {
    let found = load(ctx, id).await?;
    daemon_storage::require_unreserved(ctx, &found).map(|()| found)
}

/// Returns a volume of this member as it is now.
async fn load(ctx: &Context, id: VolumeId) -> Result<Volume> {
    let found = ctx.db.read(|tx| table::by_id(tx, id)).await?;
    let found = found.filter(|found| found.node == ctx.node.id());
    found.ok_or_else(|| {
        Error::not_found("Storage pool volume not found: It was moved or deleted in the meantime")
    })
}

/// Returns a volume that a request has named and that the caller has locked, unless it was renamed in the meantime.
async fn reload_named(ctx: &Context, named: &Volume) -> Result<Volume> {
    let found = Some(reload(ctx, named.id).await?).filter(|found| found.name == named.name);
    found.ok_or_else(|| {
        Error::not_found("Storage pool volume not found: It was renamed in the meantime")
    })
}

/// Returns the pool of a volume of this member.
async fn pool(ctx: &Context, name: &str) -> Result<Pool> {
    let pool = pools::mounted_pool(ctx, name).await?;
    pool.ok_or_else(|| Error::not_found("Storage pool not found"))
}

/// Describes an operation on a volume.
fn task(description: &str, project: &str) -> NewOperation {
    let description = description.to_owned();
    NewOperation { description, project: Some(project.to_owned()), ..NewOperation::default() }
}

/// Returns the member with a volume, or `None` if it is this one or the volume does not exist.
///
/// # Errors
/// Several members have a volume of this name.
pub async fn volume_owner(ctx: &Context, volume: NamedVolume<'_>) -> Result<Option<OtherMember>> {
    let find = |tx: &mut Tx<'_>| match volume.owner(tx) {
        // The handler reports what is missing.
        Err(error) if error.kind == error::Kind::NotFound => Ok(None),
        found => found,
    };
    other_owner(ctx, find).await
}
