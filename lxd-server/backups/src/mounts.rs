//! The places of the disks of an instance, by which the paths in the instance become paths in its backup.

use super::catalog::Entry;
use super::manifest::{DATABASE, INSTANCE};
use lxd_member::db::tables::backup_records::volume_tree;
use shared_api::backups::Kind;
use shared_api::config::device::get;
use shared_api::config::{Devices, Map, disk_source};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// The source of a disk that no backup contains, such as a directory of the host. No pool has this name.
const NOT_STORED: &str = ":";

/// The directories of a snapshot, by the absolute paths at which its instance or volume has them.
#[derive(Clone)]
pub(super) struct Mounts(BTreeMap<PathBuf, PathBuf>);

/// Returns the source of each disk by its path: `POOL/VOLUME`, followed by the path in the volume.
pub(super) fn of(devices: &Devices) -> Map {
    let disks = devices.values().filter(|device| get(device, "type") == Some("disk"));
    // The root disk has no source, and block and ISO volumes have no path.
    let mounts = disks.filter(|disk| get(disk, "source").is_some()).filter_map(|disk| {
        let source = match get(disk, "pool").zip(disk_source::volume(disk)) {
            Some((pool, volume)) => match disk_source::subpath(disk) {
                Some(inside) => format!("{pool}/{volume}/{inside}"),
                None => format!("{pool}/{volume}"),
            },
            None => NOT_STORED.to_owned(),
        };
        Some((get(disk, "path")?.to_owned(), source))
    });
    mounts.collect()
}

/// Returns a path from the root, without `.` and `..`.
pub(super) fn absolute(path: impl AsRef<Path>) -> PathBuf {
    let mut clean = PathBuf::from("/");
    for component in path.as_ref().components() {
        match component {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => drop(clean.pop()),
            _ => {}
        }
    }
    clean
}

/// Returns the [`absolute`] path to which `rest` leads from a directory in an instance or a snapshot.
pub(super) fn resolve(directory: &Path, rest: impl AsRef<Path>) -> PathBuf {
    absolute(PathBuf::from_iter([directory, rest.as_ref()]))
}

impl Mounts {
    pub(super) fn of(Entry { backup, mounts, .. }: &Entry) -> Self {
        let subject = &backup.subject;
        let root = match subject.kind {
            Kind::Instance => Path::new(INSTANCE).join("rootfs"),
            Kind::Volume => volume_tree(&format!("{}/{}", subject.pool, subject.name)),
            Kind::Database => DATABASE.into(),
        };
        let disks = mounts.iter().map(|(path, key)| (absolute(path), volume_tree(key)));
        Self([("/".into(), root)].into_iter().chain(disks).collect())
    }

    /// Returns the place of an [`absolute`] path in the snapshot.
    pub(super) fn stored(&self, path: &Path) -> String {
        // The innermost mount comes last.
        let mut places = self.0.iter().rev();
        let found =
            places.find_map(|(mount, tree)| Some(resolve(tree, path.strip_prefix(mount).ok()?)));
        found.unwrap_or_default().display().to_string()
    }

    /// Returns the mount points below an [`absolute`] path, relative to it. Each comes before those inside it.
    pub(super) fn below(&self, path: &Path) -> Vec<PathBuf> {
        let others = self.0.keys().filter(|mount| *mount != path);
        others.filter_map(|mount| Some(mount.strip_prefix(path).ok()?.to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn paths_stay_in_the_root_disk_or_the_innermost_disk() {
        let devices = serde_json::from_value(json!({
            "root": {"type": "disk", "path": "/", "pool": "local"},
            "a": {"type": "disk", "path": "/srv", "pool": "local", "source": "a"},
            "b": {"type": "disk", "path": "srv/b/", "pool": "local", "source": "b/inner/"},
            "host": {"type": "disk", "path": "/mnt", "source": "/home"},
        }));
        let mounts = Mounts::of(&Entry { mounts: of(&devices.unwrap()), ..Entry::default() });

        for (named, stored) in [
            ("", "/instance/rootfs"),
            ("etc//./hosts/", "/instance/rootfs/etc/hosts"),
            ("/../../backup.json", "/instance/rootfs/backup.json"),
            ("/srv", "/volumes/local/a"),
            ("/srv2", "/instance/rootfs/srv2"),
            ("/srv/b/c", "/volumes/local/b/inner/c"),
            ("/mnt/hidden", "/volumes/:/hidden"),
        ] {
            assert_eq!(mounts.stored(&absolute(named)), stored);
        }
        assert_eq!(mounts.below(Path::new("/")), ["mnt", "srv", "srv/b"].map(PathBuf::from));
        assert_eq!(mounts.below(Path::new("/srv")), [PathBuf::from("b")]);
    }
}
