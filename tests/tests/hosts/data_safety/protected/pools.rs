//! The markers in the storage pools of a host, which are read and written without its daemon.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use anyhow::Result;
use tests::host::{DATA, Host};

use super::model::{Kind, Marker, Place, UNMARKED};

/// The marker of a disk is in its second sector.
pub(super) const SECTOR_BYTES: usize = 512;
/// The file of a block volume.
const DISK: &str = "root.img";
/// The text before the number of a marker.
const PREFIX: &str = "model-marker-";

/// Returns the command that replaces the marker in a directory in one step.
pub(super) fn write_command(directory: &str, marker: Marker) -> String {
    format!("echo {PREFIX}{marker} >{directory}/next && mv {directory}/next {directory}/marker")
}

/// Like [`write_command`], for a block volume. The command writes in place and through the page cache, as QEMU does.
pub(super) fn write_disk_command(at: &Place, marker: Marker) -> String {
    let disk = disk(at);
    let script =
        tests::flavour::workspace().join("tests/tests/hosts/data_safety/protected/record_write.py");
    format!(
        "echo {PREFIX}{marker} | dd of={disk} bs={SECTOR_BYTES} seek=1 conv=nocreat,notrunc,sync && python3 {} {disk}",
        script.display()
    )
}

/// Returns the file of a block volume.
pub(super) fn disk(at: &Place) -> String {
    path(at, None).join(DISK).display().to_string()
}

/// Returns the directory of a volume, or that of one of its snapshots.
pub(super) fn path(at: &Place, snapshot: Option<&str>) -> PathBuf {
    match snapshot {
        Some(snapshot) => entry(at, "-snapshots").join(snapshot),
        None => entry(at, ""),
    }
}

/// Returns the store in which a holder keeps the points of a volume.
pub(super) fn store(Place { kind, pool, project, name, .. }: &Place, instance: i64) -> PathBuf {
    let store = if *kind == Kind::Instance { "root" } else { &format!("custom_{project}_{name}") };
    directory(pool).join(format!(".replicas/{instance}/{store}"))
}

/// Returns the markers of the volumes and snapshots of some projects in a pool, by their directories.
pub(super) fn volumes(
    host: &Host,
    pool: &str,
    projects: &[String],
) -> Result<BTreeMap<PathBuf, Marker>> {
    let list = |folder: &str| {
        let mut paths = entries(&directory(pool).join(folder));
        paths.retain(|path| {
            projects.iter().any(|project| name(path).starts_with(&format!("{project}_")))
        });
        paths
    };

    host.namespace().enter(|| {
        let mut paths = ["containers", "custom"].map(list).concat();
        for parent in ["containers-snapshots", "custom-snapshots"].map(list).concat() {
            paths.extend(entries(&parent));
        }
        Ok(paths.into_iter().map(|path| (path.clone(), read(&path))).collect())
    })
}

/// Returns the marker of a volume.
pub(super) fn marker(host: &Host, at: &Place) -> Result<Marker> {
    host.namespace().enter(|| Ok(read(&path(at, None))))
}

/// Returns the markers of the snapshots of a volume, by their names.
pub(super) fn snapshots(host: &Host, at: &Place) -> Result<BTreeMap<String, Marker>> {
    host.namespace().enter(|| {
        let paths = entries(&entry(at, "-snapshots"));
        Ok(paths.iter().map(|path| (name(path), read(path))).collect())
    })
}

/// Returns the markers in the stores that a pool has for one kind of volumes of an instance.
pub(super) fn replicated(
    host: &Host,
    pool: &str,
    instance: i64,
    kind: Kind,
) -> Result<BTreeSet<Marker>> {
    let list = || {
        let mut stores = entries(&directory(pool).join(format!(".replicas/{instance}")));
        stores.retain(|store| store.ends_with("root") == (kind == Kind::Instance));
        BTreeSet::from_iter(stores.iter().flat_map(|store| entries(store)))
    };

    // A round can rename points while they are read.
    host.namespace().enter(|| {
        loop {
            let points = list();
            let markers = points.iter().flat_map(|point| read_point(point)).collect();
            if list() == points {
                return Ok(markers);
            }
        }
    })
}

pub(super) fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().display().to_string()
}

/// Returns the markers in an entry of a store. A `dir` pool has its newest point in a journal for a moment.
fn read_point(path: &Path) -> Vec<Marker> {
    match path.extension() {
        None => vec![read(path)],
        Some(extension) if extension == "journal" => markers_in(path),
        Some(_) => Vec::new(),
    }
}

fn read(volume: &Path) -> Marker {
    let found = ["marker", "rootfs/marker"].map(|file| markers_in(&volume.join(file)));
    found.concat().pop().or_else(|| read_disk(volume)).unwrap_or(UNMARKED)
}

fn read_disk(volume: &Path) -> Option<Marker> {
    let mut sectors = [0; 2 * SECTOR_BYTES];
    File::open(volume.join(DISK)).ok()?.read_exact_at(&mut sectors, 0).ok()?;
    parse(&sectors).pop()
}

fn markers_in(file: &Path) -> Vec<Marker> {
    parse(&fs::read(file).unwrap_or_default())
}

fn parse(bytes: &[u8]) -> Vec<Marker> {
    let text = String::from_utf8_lossy(bytes);
    text.split(PREFIX).skip(1).filter_map(|rest| rest.lines().next()?.parse().ok()).collect()
}

fn entry(Place { kind, pool, project, name, .. }: &Place, suffix: &str) -> PathBuf {
    let folder = if *kind == Kind::Instance { "containers" } else { "custom" };
    directory(pool).join(format!("{folder}{suffix}/{project}_{name}"))
}

fn directory(pool: &str) -> PathBuf {
    Path::new(DATA).join("storage-pools").join(pool)
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
