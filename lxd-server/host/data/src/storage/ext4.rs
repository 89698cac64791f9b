//! Volumes that are ext4 file systems on block devices of LVM or Ceph. The functions block.

use std::cmp::Ordering;
use std::path::Path;

use shared_api::config::{Effective, setting};
use shared_api::size::Size;

use super::managed::POOL;
use super::{Error, Pool, device, mount};
use base::limits;
use host_system::programs::{Failed, Program};

/// The default of `volume.size`, as in LXD.
const VOLUME_BYTES: u64 = 10 << 30;

/// The file system of a volume.
pub(super) struct Ext4<'a> {
    pub(super) pool: &'a Pool,
    pub(super) device: String,
}

/// Returns the size of a new volume in bytes.
pub(super) fn initial_bytes(pool: &Pool, id: &str) -> u64 {
    if id == POOL { VOLUME_BYTES } else { volume_bytes(pool) }
}

impl Ext4<'_> {
    pub(super) fn mount(&self, at: &Path) -> Result<(), Error> {
        let options =
            Effective::pool(&self.pool.config).text(setting::pool::VOLUME_BLOCK_MOUNT_OPTIONS);
        // systemd has to unmount it before it stops the network.
        let network = if self.pool.capabilities().is_remote { ",_netdev" } else { "" };
        let options = format!("{options},noinit_itable{network}");
        let program = Program::new("mount").args(["--types", "ext4", "--options", &options]);
        device::run(program.arg(&self.device).arg(at))?;
        Ok(())
    }

    /// Changes the size of the file system at `at`, and that of its device with `resize`. The device has `current` bytes,
    /// and its size is a multiple of `unit`.
    pub(super) fn limit(
        &self,
        at: &Path,
        bytes: Option<u64>,
        current: u64,
        unit: u64,
        resize: impl FnOnce(u64) -> Result<String, Failed>,
    ) -> Result<(), Error> {
        let wanted = bytes.unwrap_or(volume_bytes(self.pool).max(current)).next_multiple_of(unit);
        match wanted.cmp(&current) {
            Ordering::Equal => {}
            Ordering::Greater => {
                resize(wanted)?;
                device::run(self.program("resize2fs"))?;
            }
            Ordering::Less => {
                mount::unmount(at).map_err(|_| Error::OnlyGrows)?;
                let shrunk = self.shrink(wanted).and_then(|()| Ok(resize(wanted)?));
                self.mount(at).and(shrunk)?;
            }
        }
        Ok(())
    }

    /// Reduces a file system that is not mounted, if its files and its journal fit into the new size.
    fn shrink(&self, bytes: u64) -> Result<(), Error> {
        // Running containers have mounts of their own.
        device::check_unused(Path::new(&self.device)).map_err(|_| Error::OnlyGrows)?;
        match device::run(self.program("e2fsck").args(["-f", "-y"])) {
            // The file system was repaired.
            Err(failed) if failed.code() == Some(1) => {}
            checked => drop(checked?),
        }
        device::run(self.program("resize2fs").arg(format!("{}K", bytes >> 10)))?;
        Ok(())
    }

    fn program(&self, name: &'static str) -> Program {
        Program::new(name).arg(&self.device).limit(limits::VOLUME_TIMEOUT)
    }
}

/// Returns the key `volume.size` or its default.
pub(super) fn volume_bytes(pool: &Pool) -> u64 {
    let size = pool.get("volume.size").and_then(|size| size.parse::<Size>().ok());
    size.map_or(VOLUME_BYTES, Size::bytes)
}
