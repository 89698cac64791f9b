//! The containers that run on this host, whether the database lists them or not.

use std::fs;
use std::path::{Path, PathBuf};

use base::id::InstanceId;

use super::container;

/// A container that runs.
#[derive(Clone, Debug)]
pub struct RunningContainer {
    pub id: InstanceId,
    /// The process id of its init on the host.
    pub init: i32,
    /// The directory of its volume.
    pub volume: PathBuf,
}

/// Returns the running containers with a wanted id, sorted by id. `root` is the daemon's directory.
pub fn running_containers(
    root: &Path,
    is_wanted: impl Fn(InstanceId) -> bool,
) -> Vec<RunningContainer> {
    let records = fs::read_dir(root.join("run")).into_iter().flatten().flatten();
    let ids = records.filter_map(|record| record.file_name().to_str()?.parse().ok());
    let running = ids.filter(|id| is_wanted(*id)).filter_map(|id| {
        let container = container(root, id);
        let init = container.running()?.init;
        let volume = volume(container.directory()).unwrap_or_default();
        Some(RunningContainer { id, init, volume })
    });
    let mut running = Vec::from_iter(running);
    running.sort_unstable_by_key(|one| one.id);
    running
}

/// Reads the volume of a container from the configuration with which it was started.
fn volume(records: &Path) -> Option<PathBuf> {
    let config = fs::read_to_string(records.join("lxc.conf")).ok()?;
    let root = config.lines().find_map(|line| line.strip_prefix("lxc.rootfs.path = dir:"))?;
    Path::new(root).parent().map(Path::to_owned)
}
