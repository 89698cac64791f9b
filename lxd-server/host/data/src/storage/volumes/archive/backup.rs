//! Volumes that are restored from backups.

use std::path::Path;

use base::id::TemporaryId;
use containers::{IdKind, SharedIds};
use serde::Deserialize;

use super::machine;
use crate::export::{Layout, Parts, Rest, Source};
use crate::image::{self, Room};
use crate::storage::managed::contents;
use crate::storage::volumes::draft::place;
use crate::storage::volumes::owners;
use crate::storage::volumes::{Claim, Quota, Volume, block, close, flagged, quota, unfinished};
use crate::storage::{Error, Pool, blocking, driver};

/// The kernel maps at most 340 ranges of users, and as many of groups.
const ID_RANGES_MAX: usize = 680;

/// A part of a backup to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupPart {
    /// The name of a snapshot, or `None` for the volume.
    pub snapshot: Option<String>,
    /// The owners of the files of a custom volume. Its files are stored with the ids of the container.
    pub owners: HostIds,
    /// The size of its volume, if that is a block volume or a virtual machine's.
    pub block_bytes: Option<u64>,
}

/// The ids that another host has given to the users and groups of a container. Without any, they are the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostIds(Vec<SharedIds>);

/// An entry of LXD's `volatile.idmap.last`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IdRange {
    isuid: bool,
    isgid: bool,
    hostid: u32,
    nsid: u32,
    maprange: u32,
}

impl HostIds {
    /// Parses the value of LXD's `volatile.idmap.last`.
    pub fn parse(text: &str) -> serde_json::Result<Self> {
        let entries: Option<Vec<IdRange>> = serde_json::from_str(text)?;

        let mut ranges = Vec::new();
        for entry in entries.iter().flatten().take(ID_RANGES_MAX) {
            let range = |kind| SharedIds {
                kind,
                inside: entry.nsid,
                host: entry.hostid,
                count: entry.maprange,
            };
            ranges.extend(entry.isuid.then(|| range(IdKind::User)));
            ranges.extend(entry.isgid.then(|| range(IdKind::Group)));
        }
        Ok(Self(ranges))
    }
}

/// Creates a volume and its snapshots from a backup, and returns the attached volumes that follow. After an error, the
/// caller discards the claim.
pub async fn restore_backup(
    pool: &Pool,
    claim: &Claim,
    file: impl Into<Source>,
    parts: &[BackupPart],
    quota: Quota,
    id: TemporaryId,
) -> Result<Option<Rest>, Error> {
    let driver = driver::of(pool)?;
    let new = unfinished(pool, &id);
    let has_disk = parts.iter().any(|part| part.block_bytes.is_some());
    let layout = match claim.volume_name() {
        Volume::Instance(_) if has_disk => Layout::Machine,
        Volume::Instance(_) => Layout::Instance,
        Volume::Custom { .. } if has_disk => Layout::Block,
        Volume::Custom { .. } => Layout::Files,
    };

    let names = Vec::from_iter(parts.iter().map(|part| part.snapshot.as_deref()));
    let mut backup = Parts::open(file, layout, &names).await?;
    // The first room is that of the present part.
    let mut rooms = [quota.for_snapshot(pool), quota::of_pool(pool).await?];
    while let Some(number) = backup.advance(&mut rooms[1..]).await? {
        let part = &parts[number];
        let snapshot = names[number];
        rooms[0] =
            if snapshot.is_some() { quota.for_snapshot(pool) } else { quota.for_volume(pool) };
        driver.delete_volume(&new).await?;
        let restored = async {
            driver.create_volume(&new).await?;
            extract(&mut backup, layout, part, &new, quota, &mut rooms).await?;
            place(pool, &driver, claim, snapshot, &new).await
        };
        let restored = Box::pin(restored).await;
        driver.delete_volume(&new).await?;
        restored?;
    }

    Ok(backup.finish().await?)
}

/// Extracts the present part of a backup into a new volume, and gives its files the owners that volumes have here.
async fn extract(
    backup: &mut Parts,
    layout: Layout,
    part: &BackupPart,
    new: &Path,
    quota: Quota,
    rooms: &mut [Room],
) -> Result<(), Error> {
    if let (Layout::Machine, Some(size)) = (layout, part.block_bytes) {
        let size =
            if part.snapshot.is_some() { machine::snapshot_limit(size, quota) } else { size };
        Box::pin(machine::extract(backup, new, size, rooms)).await?;

        let root = new.to_owned();
        return blocking(move || machine::check(&root, Some(size)).and_then(|()| close(&root)))
            .await;
    }
    if let Some(bytes) = part.block_bytes {
        return block::extract(backup, new, bytes, rooms).await;
    }

    backup.extract(new, rooms).await?;
    backup.take_flags().apply(new).await?;
    if layout != Layout::Instance && part.owners.0.is_empty() {
        return Ok(());
    }

    let root = new.to_owned();
    let HostIds(ranges) = part.owners.clone();
    blocking(move || {
        let failed = Error::host("change the owners of", &root);
        if layout != Layout::Instance {
            let unmap = || containers::unmap(&contents(&root), &ranges);
            return flagged::while_all_lifted(&root, unmap).map_err(failed);
        }
        if image::has_root(&root) {
            image::check(&root)?;
            owners::unshift(&root.join("rootfs")).map_err(failed)?;
        } else {
            image::check_types(&root)?;
        }
        close(&root)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ranges_of_an_id_map_are_read() {
        let text = r#"[{"Isuid":true,"Isgid":true,"Hostid":100000,"Nsid":0,"Maprange":1000},
                       {"Isuid":true,"Isgid":false,"Hostid":1500,"Nsid":1000,"Maprange":1}]"#;
        let expected = vec![
            SharedIds { kind: IdKind::User, inside: 0, host: 100_000, count: 1000 },
            SharedIds { kind: IdKind::Group, inside: 0, host: 100_000, count: 1000 },
            SharedIds { kind: IdKind::User, inside: 1000, host: 1500, count: 1 },
        ];
        assert_eq!(HostIds::parse(text).unwrap(), HostIds(expected));
    }

    #[test]
    fn a_damaged_id_map_differs_from_an_empty_one() {
        assert_eq!(HostIds::parse("[]").unwrap(), HostIds::default());
        assert_eq!(HostIds::parse("null").unwrap(), HostIds::default());
        assert!(HostIds::parse(r#"[{"Isuid":true,"Hostid":10"#).unwrap_err().is_eof());
    }
}
