//! Storage pools of type `ceph`. Each volume is an RBD image in an OSD pool.
//!
//! The names of a member's images start with its id, and it neither maps nor deletes any others. Copies are clones. Ceph
//! keeps a deleted image in its trash until its last clone is deleted, whichever member has that.
//! The receiver of a move also clones the image, so no failure can leave one mapped on two hosts.

use std::fs;
use std::path::{Path, PathBuf};

use nix::libc::{EBUSY, ENOENT, ENOTEMPTY, EPERM};
use parking_lot::Mutex;
use shared_api::config::pool::PRISTINE;
use shared_api::config::{Effective, Map, setting};

use super::{ceph, member_id, program, query, unless};
use crate::storage::ext4::{self, Ext4};
use crate::storage::managed::{Manager, POOL, mount_point};
use crate::storage::{Error, Pool, Resources, device, mount, volumes};
use base::failpoint::reached;
use base::limits;
use host_system::programs::{Failed, Program, Status};

/// The first letters of the names of all images.
const PREFIX: &str = "lxd_";
/// The unit of the sizes of images.
const UNIT_BYTES: u64 = 4 << 10;
/// The objects that remain in an OSD pool without images.
const METADATA: [&str; 4] = ["rbd_children", "rbd_directory", "rbd_info", "rbd_trash"];
/// The settings with which images and snapshots can be deleted before their clones.
const SETTINGS: [&str; 2] =
    ["--rbd-default-clone-format=2", "--rbd-move-parent-to-trash-on-remove=true"];

/// The images of this member.
pub(in crate::storage) struct Images(pub(in crate::storage) Pool);

/// An image that is a block device of this host, as its directory in sysfs.
pub(super) struct Mapped(PathBuf);

impl Manager for Images {
    fn plan(&self) -> Result<Map, Error> {
        let mut config = super::plan(&self.0, "ceph.osd.pool_name", Some(self.0.name.as_str()))?;
        let exists = self.list(&config["source"])?.is_some();
        config.entry(PRISTINE.to_owned()).or_insert((!exists).to_string());
        Ok(config)
    }

    fn check(&self) -> Result<(), Error> {
        match self.data_pool() {
            Some(name) if self.list(name)?.is_none() => Err(missing(name)),
            _ => Ok(()),
        }
    }

    fn prefix(&self) -> String {
        format!("{PREFIX}{}_", member_id(&self.0))
    }

    fn create(&self) -> Result<(), Error> {
        let name = self.osd_pool();
        if self.list(name)?.is_none() {
            let groups = Effective::pool(&self.0.config).text(setting::pool::CEPH_OSD_PG_NUM);
            ceph(&self.0, &["osd", "pool", "create", name, groups])?;
            self.rbd(&["pool", "init", name])?;
            reached("pool: formatted");
        }
        Ok(())
    }

    /// Checks that no other host has the images, as one that was restored from a backup of this member would.
    fn start(&self) -> Result<(), Error> {
        if Mapped::find(&self.name(POOL)).is_some() {
            // If the cluster does not respond, this fails, whereas an access to the files would wait forever.
            self.list(self.osd_pool())?;
            return self.record_shared_client();
        }
        let is_watched = || {
            let status = query(program(&self.0, "rbd").args(["status", &self.image(POOL)]));
            status.map(|status| !status["watchers"][0].is_null())
        };
        let is_busy = |result: &Result<_, _>| matches!(result, Ok(true));
        match device::while_busy(limits::RBD_BUSY_TIMEOUT, is_watched, is_busy)? {
            true => Err(Error::MappedElsewhere(self.image(POOL))),
            false => Ok(()),
        }
    }

    fn stop(&self) -> Result<(), Error> {
        Vec::from_iter(self.mapped()).iter().try_for_each(|mapped| self.unmap(mapped))
    }

    fn delete(&self) -> Result<(), Error> {
        let name = self.osd_pool();
        self.stop()?;
        let Some(images) = self.list(name)? else { return Ok(()) };
        let (own, others): (Vec<_>, Vec<_>) =
            images.lines().partition(|image| image.starts_with(&self.prefix()));
        own.iter().try_for_each(|image| self.delete_volume(image))?;
        if Effective::pool(&self.0.config).is_on_by_name(PRISTINE)
            && others.is_empty()
            && self.is_empty()?
        {
            let delete = ["osd", "pool", "delete", name, name, "--yes-i-really-really-mean-it"];
            if unless(EPERM, ceph(&self.0, &delete))?.is_none() {
                tracing::warn!(name, "The Ceph cluster does not allow deleting the empty OSD pool");
            }
        }
        Ok(())
    }

    fn resources(&self) -> Result<Resources, Error> {
        let name = self.data_pool().unwrap_or(self.osd_pool());
        let all = query(program(&self.0, "ceph").arg("df"))?;
        let found = all["pools"].as_array().into_iter().flatten().find(|pool| pool["name"] == name);
        let bytes = |key| found.and_then(|pool| pool["stats"][key].as_u64());
        let (used, available) = bytes("stored").zip(bytes("max_avail")).ok_or(missing(name))?;
        Ok(Resources::of_space(used, available))
    }

    fn create_volume(&self, id: &str) -> Result<(), Error> {
        let size = format!("{}B", ext4::initial_bytes(&self.0, id).next_multiple_of(UNIT_BYTES));
        self.create_image(&["create", "--size", &size], id)?;
        device::format(&self.map(id)?.device())
    }

    /// Clones an image, which may belong to another member.
    fn copy_volume(&self, from: &str, id: &str) -> Result<(), Error> {
        self.clone_image(from, id)?;
        let ancestors = self.map(id)?.read("parent").matches("\nimage_id ").count();
        if !from.starts_with(&self.prefix()) {
            // Other members offer fresh copies, so only repeated failovers reach this limit.
            if ancestors > limits::RBD_INHERITED_ANCESTORS_MAX {
                self.rbd(&["flatten", "--no-progress", &self.image(id)])?;
            }
            return Ok(());
        }
        if ancestors <= limits::RBD_ANCESTORS_MAX {
            return Ok(());
        }
        // If the clone were flattened instead, every further snapshot of the original would be a full copy.
        self.delete_volume(id)?;
        self.rbd(&["flatten", "--no-progress", &self.image(from)])?;
        self.clone_image(from, id)
    }

    fn mount_volume(&self, id: &str, at: &Path) -> Result<(), Error> {
        let mapped = self.map(id)?;
        self.record_client(&mapped)?;
        Ext4 { pool: &self.0, device: mapped.device() }.mount(at)
    }

    fn is_cut_off(&self, id: &str) -> bool {
        Mapped::find(&self.name(id)).is_some_and(|mapped| mapped.is_cut_off())
    }

    fn release_volume(&self, id: &str) -> Result<(), Error> {
        Mapped::find(&self.name(id)).map_or(Ok(()), |mapped| self.unmap(&mapped))
    }

    fn delete_volume(&self, id: &str) -> Result<(), Error> {
        /// An image can remain in the trash if its last clone is deleted at the same time.
        static DELETING: Mutex<()> = Mutex::new(());
        self.release_volume(id)?;
        let _locked = DELETING.lock();
        let image = self.image(id);
        let remove = || unless(ENOENT, self.rbd(&["rm", "--no-progress", &image]));
        if unless(ENOTEMPTY, remove())?.is_none() {
            // An interrupted copy has left its snapshot.
            self.rbd(&["snap", "purge", "--no-progress", &image])?;
            remove()?;
        }
        Ok(())
    }

    fn limit_volume(&self, id: &str, at: &Path, bytes: Option<u64>) -> Result<(), Error> {
        let mapped = self.map(id)?;
        let image = self.image(id);
        let current = serde_json::from_str(&mapped.read("size")).map_err(Error::Output)?;
        let resize = |bytes| {
            let size = format!("--size={bytes}B");
            self.rbd(&["resize", "--no-progress", "--allow-shrink", &size, &image])
        };
        let files = Ext4 { pool: &self.0, device: mapped.device() };
        files.limit(at, bytes, current, UNIT_BYTES, resize)
    }
}

impl Images {
    fn osd_pool(&self) -> &str {
        self.0.get("source").unwrap_or(self.0.name.as_str())
    }

    fn data_pool(&self) -> Option<&str> {
        self.0.get("ceph.osd.data_pool_name")
    }

    /// Returns the name of a volume's image.
    pub(super) fn name(&self, id: &str) -> String {
        if id == POOL { self.prefix() + POOL } else { id.to_owned() }
    }

    /// Returns the name of a volume's image with its OSD pool.
    pub(super) fn image(&self, id: &str) -> String {
        format!("{}/{}", self.osd_pool(), self.name(id))
    }

    /// Returns a line for each image of an OSD pool, or `None` if the pool does not exist.
    fn list(&self, osd_pool: &str) -> Result<Option<String>, Failed> {
        match device::run(program(&self.0, "rbd").args(["ls", osd_pool])) {
            // The exit status is the same if the configuration file or the keyring is missing.
            Err(failed) if !failed.stderr.contains("error opening pool") => Err(failed),
            listed => unless(ENOENT, listed),
        }
    }

    /// Returns whether the OSD pool has no data, not even that of other applications.
    fn is_empty(&self) -> Result<bool, Failed> {
        let list = program(&self.0, "rados").args(["ls", "--all", "--pool", self.osd_pool()]);
        match device::run(list) {
            Ok(objects) => Ok(objects.split_whitespace().all(|name| METADATA.contains(&name))),
            // The list is too long.
            Err(Failed { status: Status::Io(_) | Status::TimedOut(_), .. }) => Ok(false),
            Err(failed) => Err(failed),
        }
    }

    fn create_image(&self, command: &[&str], id: &str) -> Result<String, Failed> {
        let features = self.0.get("ceph.rbd.features").into_iter().flat_map(|all| all.split(','));
        let features = features.chain(["layering"]).map(|name| ["--image-feature", name.trim()]);
        let options = features.chain(self.data_pool().map(|name| ["--data-pool", name]));
        device::run(self.command(command).arg(self.image(id)).args(options.flatten()))
    }

    fn clone_image(&self, from: &str, id: &str) -> Result<(), Error> {
        // The journal makes the snapshot consistent. A frozen file system would stay frozen if the daemon were killed.
        let at = mount_point(&self.0, from);
        if mount::is_mount_point(&at) {
            volumes::flush::file_system(&at)?;
        }
        let snapshot = format!("{}@{id}", self.image(from));
        self.rbd(&["snap", "create", &snapshot])?;
        let cloned = self.create_image(&["clone", &snapshot], id);
        // The snapshot disappears with the clone.
        cloned.and(self.rbd(&["snap", "rm", &snapshot]))?;
        Ok(())
    }

    /// Returns the images of this member that are mapped.
    pub(super) fn mapped(&self) -> impl Iterator<Item = Mapped> {
        Mapped::all().filter(|mapped| mapped.read("name").starts_with(&self.prefix()))
    }

    /// Maps an image with a separate client, unless it is mapped.
    fn map(&self, id: &str) -> Result<Mapped, Error> {
        let name = self.name(id);
        if Mapped::find(&name).is_none() {
            self.rbd(&["map", "--options", "noudev,noshare", &self.image(id)])?;
        }
        Mapped::find(&name).ok_or_else(|| Error::Missing(format!("device of image \"{name}\"")))
    }

    fn unmap(&self, mapped: &Mapped) -> Result<(), Error> {
        self.rbd(&["unmap", "--options", "noudev", &mapped.device()])?;
        Ok(())
    }

    pub(super) fn rbd(&self, arguments: &[&str]) -> Result<String, Failed> {
        device::while_busy(
            limits::RBD_BUSY_TIMEOUT,
            || device::run(self.command(arguments)),
            |result| result.as_ref().is_err_and(|failed| failed.code() == Some(EBUSY)),
        )
    }

    fn command(&self, arguments: &[&str]) -> Program {
        program(&self.0, "rbd").args(SETTINGS).args(arguments).limit(limits::VOLUME_TIMEOUT)
    }
}

impl Mapped {
    fn all() -> impl Iterator<Item = Self> {
        // The directory is missing until the first image is mapped.
        let devices = fs::read_dir("/sys/bus/rbd/devices").into_iter().flatten().flatten();
        devices.map(|device| Self(device.path()))
    }

    fn find(name: &str) -> Option<Self> {
        Self::all().find(|mapped| mapped.read("name") == name && mapped.read("current_snap") == "-")
    }

    pub(super) fn device(&self) -> String {
        format!("/dev/rbd{}", self.0.file_name().unwrap_or_default().display())
    }

    /// Returns an attribute, or an empty text if the image is no longer mapped.
    pub(super) fn read(&self, attribute: &str) -> String {
        fs::read_to_string(self.0.join(attribute)).unwrap_or_default().trim().to_owned()
    }
}

/// Returns the paths of the block devices of all pools on this host.
pub(in crate::storage) fn devices() -> impl Iterator<Item = String> {
    Mapped::all()
        .filter(|mapped| mapped.read("name").starts_with(PREFIX))
        .map(|mapped| mapped.device())
}

fn missing(osd_pool: &str) -> Error {
    Error::Missing(format!("OSD pool \"{osd_pool}\""))
}
