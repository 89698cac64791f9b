//! The paths of storage pools and their volumes.

use super::{
    STORAGE_POOL, STORAGE_POOL_DISK, STORAGE_POOL_RESOURCES, STORAGE_VOLUME, STORAGE_VOLUMES,
    escape, fill,
};
use crate::volumes::CUSTOM;

pub fn storage_pool(name: impl AsRef<str>) -> String {
    fill(STORAGE_POOL, name.as_ref())
}

pub fn storage_pool_disk(name: impl AsRef<str>) -> String {
    fill(STORAGE_POOL_DISK, name.as_ref())
}

pub fn storage_pool_resources(name: impl AsRef<str>) -> String {
    fill(STORAGE_POOL_RESOURCES, name.as_ref())
}

pub fn storage_volumes(pool: impl AsRef<str>) -> String {
    fill(STORAGE_VOLUMES, pool.as_ref())
}

/// `kind` is `custom` or `container`.
pub fn storage_volume(pool: &str, kind: &str, name: &str) -> String {
    [pool, kind, name].into_iter().fold(STORAGE_VOLUME.to_owned(), |path, part| fill(&path, part))
}

pub fn storage_volume_export(pool: &str, name: &str) -> String {
    format!("{}/export", storage_volume(pool, CUSTOM, name))
}

pub fn storage_volume_backups(pool: &str, name: &str) -> String {
    format!("{}/backups", storage_volume(pool, CUSTOM, name))
}

pub fn storage_volume_backup(pool: &str, name: &str, backup: &str) -> String {
    format!("{}/{}", storage_volume_backups(pool, name), escape(backup))
}

pub fn storage_volume_backup_export(pool: &str, name: &str, backup: &str) -> String {
    format!("{}/export", storage_volume_backup(pool, name, backup))
}

pub fn storage_volume_snapshots(pool: &str, kind: &str, name: &str) -> String {
    format!("{}/snapshots", storage_volume(pool, kind, name))
}

pub fn storage_volume_snapshot(pool: &str, kind: &str, name: &str, snapshot: &str) -> String {
    format!("{}/{}", storage_volume_snapshots(pool, kind, name), escape(snapshot))
}

pub fn storage_volume_state(pool: &str, kind: &str, name: &str) -> String {
    format!("{}/state", storage_volume(pool, kind, name))
}
