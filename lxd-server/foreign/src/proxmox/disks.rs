//! The root disk and the mount points of Proxmox, whose files form one tree in a backup.

use super::NoRootDisk;
use super::syntax::{Settings, scale};
use crate::{Destination, Translation};

/// Options that only describe the former storage.
const OF_STORAGE: &[&str] = &["acl", "replicate", "shared", "volume"];
const UNITS: [(char, u64); 4] = [('K', 1 << 10), ('M', 1 << 20), ('G', 1 << 30), ('T', 1 << 40)];

pub(super) fn translate(
    settings: &mut Settings<'_>,
    to: &Destination,
    new: &mut Translation,
) -> Result<(), NoRootDisk> {
    let root = Settings::options(settings.take("rootfs").ok_or(NoRootDisk)?, "volume");
    let mut total = include("rootfs", root, new);

    for (setting, list) in settings.take_numbered("mp") {
        let mut options = Settings::options(list, "volume");
        let source = options.take("volume").unwrap_or_default();
        let path = options.take("mp").unwrap_or_default();

        // Backups never contain directories and devices of the host.
        if source.starts_with('/') || !options.take_switch("backup") {
            new.notes.push(format!(
                "The backup lacks the files of mount point {path:?}; copy them from {source:?}, and attach them as a disk"
            ));
            continue;
        }

        let size = include(setting, options, new);
        total = total.zip(size).and_then(|(total, size)| total.checked_add(size));
        new.notes.push(format!("The files of mount point {path:?} are now in the root disk"));
    }

    let size = total.map(|bytes| ("size".to_owned(), format!("{}MiB", bytes.div_ceil(1 << 20))));
    new.add_root(size.into_iter().collect(), to);
    Ok(())
}

/// Takes the options of a volume whose files are in the backup. Returns its size in bytes, or `None` if it has no limit.
fn include(setting: &str, mut options: Settings<'_>, new: &mut Translation) -> Option<u64> {
    let size = options.take_with("size", parse_size);
    options.ignore(OF_STORAGE);
    new.drop_rest(setting, &options);
    size.filter(|bytes| *bytes > 0)
}

fn parse_size(text: &str) -> Option<u64> {
    let scaled =
        UNITS.into_iter().find_map(|(letter, unit)| scale(text.strip_suffix(letter)?, unit));
    scaled.or_else(|| scale(text, 1))
}
