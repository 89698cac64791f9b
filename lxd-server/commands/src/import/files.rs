//! The files of LXD's instances and storage volumes, which the daemon receives as backups.

use crate::{Client, objects};
use base::clock;
use host::export::{self, CUSTOM, NewExport};
use host::lxd_directory::{self, LxdDirectory};
use host::storage::volumes::{Volume, block, disk_length};
use host::{facts, image};
use lxd_member::db::inventory::{Kind, Object};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::volume_names::instance_volume;
use serde::Deserialize;
use serde_json::{Value, json};
use shared_api::config::{Map, device, instance};
use shared_api::exports::{Config, Index};
use shared_api::instances::NEVER;
use shared_api::operations::StatusCode;
use shared_api::volumes::ISO;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// The key by which a repeated import recognises its storage volumes, which have no UUID.
pub(super) const ORIGIN: &str = "user.imported_from";
/// The key that describes the owners of an instance's files on disk.
const OWNERS: &str = "volatile.last_state.idmap";
/// The key of an instance whose templates have not been applied yet.
const TEMPLATES: &str = "volatile.apply_template";
/// The directories of LXD's pools with virtual machines and with their snapshots.
const MACHINE_FOLDERS: [&str; 2] = ["virtual-machines", "virtual-machines-snapshots"];

/// The files of a stopped LXD.
pub(super) struct Files {
    directory: LxdDirectory,
    /// The directories of the storage pools, by name.
    pools: BTreeMap<String, io::Result<PathBuf>>,
    /// IPv4 addresses by MAC address.
    leases: BTreeMap<String, String>,
}

/// A range of user or group ids in LXD's format.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IdRange {
    hostid: i64,
    nsid: i64,
}

impl Files {
    /// Opens the storage pools of the member `own`. Errors are reported for the objects that need a pool.
    pub(super) async fn open(directory: LxdDirectory, objects: &[Object], own: &str) -> Self {
        let mut pools = BTreeMap::new();
        for pool in objects.iter().filter(|object| object.kind == Kind::Pool) {
            let source = pool.parts.get(own).and_then(|keys| device::get(keys, "source"));
            let opened = directory.open_pool(&pool.name, pool.text("driver"), source.unwrap_or(""));
            pools.insert(pool.name.clone(), opened.await);
        }
        Self { leases: directory.leases(), directory, pools }
    }

    /// Adds the origin to a storage volume, and the leased addresses to an instance.
    pub(super) fn add_keys(&self, object: &mut Object) {
        if object.kind == Kind::Volume {
            object.config.insert(ORIGIN.to_owned(), self.directory.path.display().to_string());
        }
        let address = |(key, hwaddr): (&String, &String)| {
            let nic = key.strip_prefix("volatile.")?.strip_suffix(".hwaddr")?;
            Some((format!("volatile.{nic}.ipv4.address"), self.leases.get(hwaddr)?.clone()))
        };
        let addresses = Vec::from_iter(object.config.iter().filter_map(address));
        object.config.extend(addresses);
    }

    /// Checks that the files of an instance or storage volume can be copied.
    pub(super) fn check(&self, object: &Object) -> Result<()> {
        if matches!(volume(object), Volume::Instance(name) if lxd_directory::is_running(&name)) {
            return Err(Error::conflict("It still runs. Stop it with LXD, or reboot the host"));
        }
        for path in self.directories(object)? {
            if !path.is_dir() {
                return Err(Error::not_found(format_args!("{} is missing", path.display())));
            }
            if object.instance_kind().has_block_disks() {
                let disk = path.join(block::FILE);
                let missing = || Error::not_found(format_args!("{} is missing", disk.display()));
                disk_length(&path).ok_or_else(missing)?;
            } else if object.kind == Kind::Instance {
                image::check(&path).context(format_args!("use {}", path.display()))?;
            }
        }
        let parts = object.snapshots.iter().chain([object]);
        parts.filter_map(|part| part.config.get(OWNERS)).try_for_each(|ranges| check_owners(ranges))
    }

    /// Creates an instance or storage volume with its snapshots.
    pub(super) async fn upload(&self, client: &Client, object: &Object) -> Result<()> {
        let volumes = self.directories(object)?;
        let own = volumes.last().filter(|_| object.kind == Kind::Instance);
        let index = Index { disk_bytes: own.and_then(|path| disk_length(path)), ..index(object)? };

        let contents = NewExport { index, volumes };
        let archive = export::stream(&contents, &self.directory.scratch).await;
        let [collection, _] = objects::urls(object);
        let body = reqwest::Body::wrap_stream(archive.context("read the files")?);
        client.upload(&collection, body).await
    }

    /// Returns the directories of the snapshots and, last, that of the object.
    fn directories(&self, object: &Object) -> Result<Vec<PathBuf>> {
        let pool = self.pools.get(&object.parent).context("find its storage pool")?;
        let pool = pool.as_ref().map_err(ToString::to_string);
        let pool = pool.context(format_args!("read the storage pool \"{}\"", object.parent))?;

        let [own, snapshots] = match volume(object) {
            Volume::Instance(name) if object.instance_kind().has_block_disks() => {
                MACHINE_FOLDERS.map(|folder| pool.join(folder).join(&name))
            }
            // LXD adds a suffix to the directories of ISO volumes, except in its first release with them.
            volume if object.text("content_type") == ISO => {
                let plain = volume.path(pool);
                let suffixed = PathBuf::from(format!("{}.{ISO}", plain.display()));
                [if suffixed.exists() { suffixed } else { plain }, volume.snapshots_path(pool)]
            }
            volume => [volume.path(pool), volume.snapshots_path(pool)],
        };
        let snapshot = |snapshot: &Object| snapshots.join(&snapshot.name);
        Ok(object.snapshots.iter().map(snapshot).chain([own]).collect())
    }
}

/// Returns the volume of an object. The pools of this daemon have the layout of LXD's, except for machines.
fn volume(object: &Object) -> Volume {
    match object.kind {
        Kind::Instance => instance_volume(&object.project, &object.name),
        _ => Volume::custom(&object.project, &object.name),
    }
}

/// Rejects owners of a root disk that the daemon cannot translate. It subtracts the id of root, and keeps lower ids.
fn check_owners(ranges: &str) -> Result<()> {
    let ranges: Vec<IdRange> = serde_json::from_str(ranges).context("read its ID map")?;
    let root = ranges.first().map_or(0, |first| first.hostid);
    let translate = |id| if id < root { id } else { id - root };
    if ranges.iter().all(|range| translate(range.hostid) == range.nsid) {
        return Ok(());
    }
    Err(Error::invalid(
        "LXD has shifted the owners of its files by several offsets, which this server cannot undo",
    ))
}

/// Describes an object as the index of a backup does.
fn index(object: &Object) -> Result<Index> {
    let snapshots = object.snapshots.iter();
    let (kind, config) = if object.kind == Kind::Volume {
        let snapshots = Vec::from_iter(snapshots.map(describe));
        (CUSTOM, json!({"volume": describe(object), "volume_snapshots": snapshots}))
    } else {
        let snapshots = Vec::from_iter(snapshots.map(|part| describe_instance(object, part)));
        let mut container = describe_instance(object, object);
        if let Some(event) = object.config.get(TEMPLATES) {
            container["config"][TEMPLATES] = json!(event);
        }
        (object.instance_kind().name(), json!({"container": container, "snapshots": snapshots}))
    };
    let config: Config = serde_json::from_value(config).context("describe the backup")?;
    // The instances keep the volumes that they have shared in LXD.
    let disks = config.container.iter().flat_map(|instance| instance.devices.keys());
    Ok(Index {
        name: object.name.clone(),
        shared_disks: disks.cloned().collect(),
        pool: object.parent.clone(),
        snapshots: object.snapshots.iter().map(|snapshot| snapshot.name.clone()).collect(),
        kind: kind.to_owned(),
        config: Some(config),
        ..Index::default()
    })
}

fn describe(object: &Object) -> Value {
    // LXD does not store the dates of volumes and their snapshots.
    merge(json!({"name": object.name, "created_at": clock::now()}), object.body())
}

/// Describes an instance or one of its snapshots, without the volatile keys that only LXD knows.
fn describe_instance(instance: &Object, part: &Object) -> Value {
    let mut part = part.clone();
    part.config.retain(|key, value| {
        let single = Map::from([(key.clone(), value.clone())]);
        !objects::is_volatile(key) || instance::validate(&single).is_ok()
    });
    let common = json!({
        "architecture": facts::architecture_name(facts::architecture_id()),
        "ephemeral": instance.fields["ephemeral"],
        "last_used_at": NEVER,
        "location": instance.member,
        "profiles": instance.fields["profiles"],
        "project": instance.project,
        "size": -1,
        "stateful": false,
        "status": "Stopped",
        "status_code": StatusCode::Stopped,
    });
    merge(common, describe(&part))
}

fn merge(mut defaults: Value, fields: Value) -> Value {
    if let (Value::Object(defaults), Value::Object(fields)) = (&mut defaults, fields) {
        defaults.extend(fields);
    }
    defaults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_with_several_offsets_are_rejected() {
        let is_accepted = |host: u32, inside: u32| {
            let ranges = json!([{"Hostid": 100_000, "Nsid": 0}, {"Hostid": host, "Nsid": inside}]);
            check_owners(&ranges.to_string()).is_ok()
        };
        assert!(is_accepted(100_000, 0) && is_accepted(101_001, 1001) && is_accepted(1000, 1000));
        assert!(!is_accepted(200_000, 0) && !is_accepted(1000, 33));
    }
}
