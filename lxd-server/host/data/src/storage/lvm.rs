//! Storage pools of type `lvm`. A pool is a thin pool in a volume group, which is created on a block device or in a file,
//! or exists already.
//!
//! A tag marks everything that was created for a pool, so that nothing else is ever deleted.

use std::path::Path;
use std::time::Duration;

use shared_api::config::{Effective, Map, setting};

use super::ceph::rbd;
use super::ext4::{self, Ext4};
use super::managed::{Manager, Source};
use super::{Error, Pool, Resources, device, file};
use base::failpoint::reached;
use base::limits;
use host_system::programs::{Failed, Program};

/// The key with the name of the volume group.
const NAME_KEY: &str = "lvm.vg_name";
/// Time that a probe waits for the status of a thin pool. A slower pool has not failed.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// The thin pool of a storage pool.
pub(super) struct ThinPool(pub(super) Pool);

impl ThinPool {
    /// Returns the name of the volume group.
    fn group(&self) -> &str {
        self.0.get(NAME_KEY).unwrap_or(self.0.name.as_str())
    }

    /// Returns the name of a logical volume for LVM's programs.
    fn volume(&self, name: &str) -> String {
        format!("{}/{name}", self.group())
    }

    /// Returns the name of the thin pool.
    fn thin_pool(&self) -> &str {
        Effective::pool(&self.0.config).text(setting::pool::LVM_THINPOOL_NAME)
    }

    /// Returns fields of the volume group, or an empty text if it does not exist.
    fn group_field(&self, field: &str) -> Result<String, Failed> {
        let select = format!("vg_name=\"{}\"", self.group());
        Ok(run("vgs", &["--noheadings", "--options", field, "--select", &select])?
            .trim()
            .to_owned())
    }

    /// Returns fields of a logical volume in bytes, or an empty text if it does not exist.
    fn volume_field(&self, name: &str, field: &str) -> Result<String, Failed> {
        let select = format!("vg_name=\"{}\" && lv_name=\"{name}\"", self.group());
        let units = ["--noheadings", "--units", "b", "--nosuffix"];
        let fields = ["--options", field, "--select", &select];
        Ok(run("lvs", &[&units[..], &fields].concat())?.trim().to_owned())
    }

    /// Returns the tag of everything that was created for the pool.
    fn tag(&self) -> String {
        let name = self.0.name.as_str().bytes().map(|byte| format!("{byte:02x}"));
        format!("lxd-{}", name.collect::<String>())
    }

    /// Returns an error if the volume group contains volumes that do not belong to the pool.
    fn require_alone(&self) -> Result<(), Error> {
        let group = self.group();
        let pool = self.thin_pool();
        let others = format!("vg_name=\"{group}\" && lv_name!=\"{pool}\" && pool_lv!=\"{pool}\"");
        let others = run("lvs", &["--noheadings", "--options", "lv_name", "--select", &others])?;
        let is_alone = others.trim().is_empty();
        is_alone.then_some(()).ok_or_else(|| Error::HasOthers(format!("Volume group \"{group}\"")))
    }

    fn device(&self, id: &str) -> String {
        format!("/dev/{}", self.volume(id))
    }
}

impl Manager for ThinPool {
    fn plan(&self) -> Result<Map, Error> {
        Source::plan(&self.0, NAME_KEY)
    }

    fn name_key(&self) -> Option<&'static str> {
        Some(NAME_KEY)
    }

    fn check(&self) -> Result<(), Error> {
        let group = self.group();
        let exists = !self.group_field("vg_name")?.is_empty();
        match Source::of(&self.0) {
            Source::Existing(_) if !exists => {
                Err(Error::Missing(format!("volume group \"{group}\"")))
            }
            Source::Existing(_) if !self.volume_field(self.thin_pool(), "lv_name")?.is_empty() => {
                Err(Error::Taken(format!("Logical volume \"{}\"", self.volume(self.thin_pool()))))
            }
            Source::File | Source::Device(_) if exists => {
                Err(Error::Taken(format!("Volume group \"{group}\"")))
            }
            _ => Ok(()),
        }
    }

    fn create(&self) -> Result<(), Error> {
        if let Some(mut device) = Source::create(&self.0)? {
            if let Source::File = Source::of(&self.0) {
                device = device::attach(&device)?;
            }
            let create = lvm("vgcreate").args(["--addtag", &self.tag(), self.group()]);
            device::run(create.arg(device))?;
            reached("pool: formatted");
        }
        let tag = &self.tag();
        let create = ["--yes", "--type", "thin-pool", "--addtag", tag, "--extents", "100%FREE"];
        run("lvcreate", &[&create[..], &["--name", self.thin_pool(), self.group()]].concat())?;
        // Writes to a full pool fail at once, instead of after a minute.
        run("lvchange", &["--errorwhenfull", "y", &self.volume(self.thin_pool())])?;
        Ok(())
    }

    fn start(&self) -> Result<(), Error> {
        if let Source::File = Source::of(&self.0) {
            let file = file::path(&self.0);
            if device::loops(&file)?.is_empty() {
                device::attach(&file)?;
            }
            self.expand()?;
        }
        run("vgchange", &["--activate", "y", self.group()])?;
        Ok(())
    }

    fn rejects_writes(&self) -> bool {
        let names = [self.group(), self.thin_pool(), "tpool"].map(|name| name.replace('-', "--"));

        // Unlike lvs, dmsetup reads no other disks. The kernel first commits the metadata, which tests a write.
        let status = Program::new("dmsetup").arg("status").arg(names.join("-"));
        device::run(status.limit(STATUS_TIMEOUT)).is_ok_and(|status| has_failed(&status))
    }

    fn expand(&self) -> Result<(), Error> {
        for device in device::loops(&file::path(&self.0))? {
            device::run(Program::new("losetup").arg("--set-capacity").arg(&device))?;
            device::run(lvm("pvresize").arg(&device))?;
        }
        if self.group_field("vg_free_count")? != "0" {
            run("lvextend", &["--extents", "+100%FREE", &self.volume(self.thin_pool())])?;
        }
        Ok(())
    }

    fn stop(&self) -> Result<(), Error> {
        match Source::of(&self.0) {
            Source::Existing(_) => return Ok(()),
            Source::File | Source::Device(_) => {
                run("vgchange", &["--activate", "n", self.group()])?
            }
        };
        device::detach_all(&file::path(&self.0))
    }

    fn delete(&self) -> Result<(), Error> {
        if let Source::Existing(_) = Source::of(&self.0) {
            if self.volume_field(self.thin_pool(), "lv_tags")? == self.tag() {
                run("lvremove", &["--yes", &self.volume(self.thin_pool())])?;
            }
            return Ok(());
        }
        if self.group_field("vg_tags")? == self.tag() {
            self.require_alone()?;
            let devices = self.group_field("pv_name")?;
            run("vgremove", &["--force", "--yes", self.group()])?;
            for device in devices.split_whitespace() {
                run("pvremove", &["--yes", device])?;
            }
        }
        file::delete(&self.0)
    }

    fn resources(&self) -> Result<Resources, Error> {
        let found = self.volume_field(self.thin_pool(), "lv_size,data_percent")?;
        let mut numbers = found.split_whitespace().filter_map(|number| number.parse::<f64>().ok());
        let size = numbers.next().unwrap_or(0.0);
        let percent = numbers.next().unwrap_or(0.0);
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "sizes are positive"
        )]
        let whole = |bytes: f64| bytes as u64;
        let total = whole(size);
        let used = whole(size * percent / 100.0);
        Ok(Resources::of_space(used, total - used))
    }

    fn create_volume(&self, id: &str) -> Result<(), Error> {
        let size = format!("{}b", ext4::initial_bytes(&self.0, id));
        let create =
            ["--yes", "--type", "thin", "--virtualsize", &size, "--name", id, "--thinpool"];
        run("lvcreate", &[&create[..], &[&self.volume(self.thin_pool())]].concat())?;
        device::format(&self.device(id))
    }

    fn copy_volume(&self, from: &str, id: &str) -> Result<(), Error> {
        let copy = ["--yes", "--snapshot", "--setactivationskip", "n", "--name", id];
        run("lvcreate", &[&copy[..], &[&self.volume(from)]].concat())?;
        Ok(())
    }

    fn mount_volume(&self, id: &str, at: &Path) -> Result<(), Error> {
        Ext4 { pool: &self.0, device: self.device(id) }.mount(at)
    }

    fn delete_volume(&self, id: &str) -> Result<(), Error> {
        if !self.volume_field(id, "lv_name")?.is_empty() {
            run("lvremove", &["--yes", &self.volume(id)])?;
        }
        Ok(())
    }

    fn limit_volume(&self, id: &str, at: &Path, bytes: Option<u64>) -> Result<(), Error> {
        let sizes = self.volume_field(id, "lv_size,vg_extent_size")?;
        let mut sizes = sizes.split_whitespace().filter_map(|size| size.parse::<u64>().ok());
        let current = sizes.next().unwrap_or(0);
        let extent = sizes.next().unwrap_or(1);
        let resize = |bytes| {
            let size = format!("{bytes}b");
            match bytes > current {
                true => run("lvextend", &["--size", &size, &self.volume(id)]),
                false => run("lvreduce", &["--force", "--yes", "--size", &size, &self.volume(id)]),
            }
        };
        let files = Ext4 { pool: &self.0, device: self.device(id) };
        files.limit(at, bytes, current, extent.max(1), resize)
    }
}

/// Returns whether the status of a thin pool shows a failure. The kernel's thin-provisioning.rst describes the format.
fn has_failed(status: &str) -> bool {
    let fields = Vec::from_iter(status.split_whitespace().skip(2));
    match fields.as_slice() {
        ["thin-pool", "Fail" | "Error", ..] => true,
        // A pool with full metadata is also read-only.
        ["thin-pool", _, metadata, _, _, "ro", ..] => {
            metadata.split_once('/').is_some_and(|(used, total)| used != total)
        }
        _ => false,
    }
}

fn run(program: &'static str, arguments: &[&str]) -> Result<String, Failed> {
    device::run(lvm(program).args(arguments))
}

/// Returns a program of LVM that ignores the volumes of Ceph pools. It reads all other devices, and would wait forever while
/// Ceph does not respond. A filter of the administrator takes precedence.
fn lvm(name: &'static str) -> Program {
    const FILTER: &str = "devices/global_filter";
    let program = Program::new(name).limit(limits::VOLUME_TIMEOUT);
    let rejected = Vec::from_iter(rbd::devices().map(|device| format!("\"r|^{device}$|\"")));
    if rejected.is_empty() || device::run(Program::new("lvmconfig").arg(FILTER)).is_ok() {
        return program;
    }
    program.arg(format!("--config={FILTER}=[{}]", rejected.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_thin_pool_has_failed_unless_it_is_full() {
        let fails = |state: &str| {
            has_failed(&format!(
                "0 8192 thin-pool 3 {state} discard_passdown error_if_no_space - 256"
            ))
        };

        assert!(has_failed("0 8192 thin-pool Fail\n"));
        assert!(fails("120/1024 9/64 - ro"));
        assert!(!fails("120/1024 9/64 - rw"));
        assert!(!fails("120/1024 64/64 - out_of_data_space"));
        assert!(!fails("1024/1024 9/64 - ro"));
    }
}
