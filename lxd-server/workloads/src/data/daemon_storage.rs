//! The custom volumes in which this member keeps its images and backups.
//!
//! The keys are not stored. Their values are the links `images` and `backups` in the daemon's directory, which change in
//! one step with the data.

use super::exports;
use base::id::MemberId;
use host::movable_directory::MovableDirectory;
use host::path::Directory;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots;
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::projects::DEFAULT;
use lxd_resources::model::volume_users::users_of;
use lxd_resources::pools;
use shared_api::config::Map;
use std::path::Path;

/// A directory that can be in a volume.
#[derive(Clone, Copy, Debug)]
struct Store {
    key: &'static str,
    /// Its name in the daemon's directory and in the volume.
    name: &'static str,
}

const BACKUPS: Store = Store { key: "storage.backups_volume", name: "backups" };
const STORES: [Store; 2] = [BACKUPS, Store { key: "storage.images_volume", name: "images" }];

/// Returns the keys that are set, with values of the form `POOL/VOLUME`.
pub fn keys(ctx: &Context) -> Map {
    let pair = |store: Store| Some((store.key.to_owned(), value(&store.directory(ctx).target()?)?));
    STORES.into_iter().filter_map(pair).collect()
}

/// Removes the keys of this module from a configuration, and returns them.
pub fn take_keys(config: &mut Map) -> Map {
    STORES.into_iter().filter_map(|store| config.remove_entry(store.key)).collect()
}

/// Moves the directories to the volumes of these keys, and the others back to the daemon's directory.
pub async fn apply(ctx: &Context, wanted: &Map) -> Result<()> {
    let present = keys(ctx);
    for store in STORES.into_iter().filter(|store| present.get(store.key) != wanted.get(store.key))
    {
        let moved = store.move_to(ctx, wanted.get(store.key).map(String::as_str)).await;
        moved.map_err(|error| error.prefix(format_args!("Failed to change \"{}\"", store.key)))?;
    }
    Ok(())
}

/// Ends the moves that an earlier run of the daemon has begun. The pools have to be mounted.
pub async fn resume(ctx: &Context) {
    for store in STORES {
        if let Err(error) = store.run(ctx, MovableDirectory::finish).await {
            tracing::warn!("The volume of {} is not usable: {}", store.key, error.chain());
        }
    }
    if BACKUPS.directory(ctx).target().is_some() {
        exports::clean_backups(ctx);
    }
}

/// Returns an error if this member keeps its files in a volume. They belong to all projects, so nobody may attach, copy
/// or replace it. The caller holds the lock of the volume.
pub fn require_unreserved(ctx: &Context, volume: &Volume) -> Result<()> {
    let named = format!("{}/{}", volume.pool, volume.name);
    let is_candidate =
        volume.kind == Kind::Custom && volume.project == DEFAULT && volume.node == ctx.node.id();
    let uses = |store: &Store| {
        store.directory(ctx).targets().any(|target| value(&target).as_ref() == Some(&named))
    };
    match STORES.into_iter().find(|store| is_candidate && uses(store)) {
        Some(Store { key, .. }) => Err(Error::invalid(format_args!(
            "The storage volume is still in use by the server; unset {key} first"
        ))),
        None => Ok(()),
    }
}

impl Store {
    fn directory(self, ctx: &Context) -> MovableDirectory {
        MovableDirectory(ctx.dir.entry(self.name))
    }

    async fn move_to(self, ctx: &Context, wanted: Option<&str>) -> Result<()> {
        if self.directory(ctx).is_busy() {
            let text = format_args!("Some {} are being written; try again afterwards", self.name);
            return Err(Error::conflict(text));
        }

        let Some(wanted) = wanted else {
            return self.run(ctx, |directory| directory.move_to(None)).await;
        };
        let node = ctx.node.id();
        let id = ctx.db.read(|tx| usable(tx, node, wanted)).await?.id;
        let _locked = ctx.jobs.lock([volume_lock(id)]).await;
        let volume = ctx.db.read(|tx| usable(tx, node, wanted)).await?;
        pools::mounted_pool(ctx, &volume.pool).await?;

        let path = pools::volume_path(ctx, &volume.pool, &volume.on_host()).entry(self.name);
        self.run(ctx, MovableDirectory::finish).await?;
        if volume.id != id || path.symlink_metadata().is_ok() {
            return Err(Error::invalid(format_args!("Storage volume \"{wanted}\" isn't empty")));
        }

        // The link stays valid if the daemon's directory is moved.
        let target = path.strip_prefix(&ctx.dir).unwrap_or(&path).to_owned();
        self.run(ctx, move |directory| directory.move_to(Some(&target))).await
    }

    /// Changes the directory. Files in a pool that is not mounted would count as missing, so that is an error.
    async fn run(
        self,
        ctx: &Context,
        work: impl FnOnce(&MovableDirectory) -> std::io::Result<()> + Send + 'static,
    ) -> Result<()> {
        let directory = self.directory(ctx);
        for named in Vec::from_iter(directory.targets().filter_map(|target| value(&target))) {
            pools::mounted_pool(ctx, named.split('/').next().unwrap_or_default()).await?;
        }

        let action = format!("move the {}", self.name);
        tokio::task::spawn_blocking(move || work(&directory))
            .await
            .context(&action)?
            .context(&action)
    }
}

/// Returns `POOL/VOLUME` for a link to `…/POOL/custom/default_VOLUME/STORE`.
fn value(target: &Path) -> Option<String> {
    let mut names = target.iter().rev().skip(1);
    let volume = names.next()?.to_str()?;
    let kind = names.next()?;
    let pool = names.next()?.to_str()?;
    let volume = volume.strip_prefix(DEFAULT)?.strip_prefix('_').filter(|_| kind == "custom")?;
    Some(format!("{pool}/{volume}"))
}

/// Returns the volume `POOL/VOLUME` of a member, if nothing else can reach its files.
fn usable(tx: &mut Tx<'_>, node: MemberId, named: &str) -> Result<Volume> {
    let (pool, name) = named.split_once('/').unwrap_or((named, ""));
    let mut all = table::by_name(tx, Kind::Custom, pool, DEFAULT, name)?.into_iter();
    let volume = all.find(|volume| volume.is_available_on(node)).ok_or_else(|| {
        Error::invalid(format_args!(
            "Storage volume \"{named}\" not found on this member in the project \"{DEFAULT}\""
        ))
    })?;
    let problem = if volume.is_block || volume.is_shared {
        "Storage volumes for use by LXD itself must be file systems of a single member"
    } else if !users_of(tx, volume.id)?.is_empty() {
        "The storage volume is still in use"
    } else if !snapshots::of_volume(tx, volume.id)?.is_empty() {
        "Storage volumes for use by LXD itself cannot have snapshots"
    } else {
        return Ok(volume);
    };
    Err(Error::invalid(problem))
}
