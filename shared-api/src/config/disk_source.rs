//! The sources of disks that are neither a path of the host nor a whole volume: `tmpfs:` and `VOLUME/PATH`.

use super::check::{Checked, ensure};
use super::device::{self, get};
use super::{Devices, Map};

/// The source of an empty file system in memory.
pub const TMPFS: &str = "tmpfs:";

/// The option with which the daemon passes the path inside a volume to the host, after it has replaced the source by the
/// volume's directory. The value is `.` for the whole volume. Clients cannot set it.
pub const INSIDE: &str = "volume.path";

/// Returns whether a disk is a file system in memory.
pub fn is_tmpfs(disk: &Map) -> bool {
    get(disk, "source") == Some(TMPFS) && get(disk, "pool").is_none()
}

/// Returns the name of the custom volume that a disk uses.
pub fn volume(disk: &Map) -> Option<&str> {
    get(disk, "pool").and(get(disk, "source"))?.split('/').next()
}

/// Returns the path inside a custom volume, if a disk only uses a part of it.
pub fn subpath(disk: &Map) -> Option<&str> {
    let (_, path) = get(disk, "pool").and(get(disk, "source"))?.split_once('/')?;
    Some(path.trim_matches('/')).filter(|path| !path.is_empty())
}

/// Lets a disk use the same path in another volume.
pub fn set_volume(disk: &mut Map, volume: &str) {
    let source = subpath(disk).map_or_else(|| volume.to_owned(), |path| format!("{volume}/{path}"));
    disk.insert("source".to_owned(), source);
}

/// Adapts the `devices` of an original to its refreshed copy `name`, which has the devices `own`. The copy keeps the
/// volumes that were copied together with it, and are therefore named after it.
pub fn keep_copied(name: &str, own: &Devices, devices: &mut Devices) {
    for (disk, _, copied) in device::volumes(own) {
        // The copy may have been renamed, and the original's disk may come from a profile.
        let is_copied = match devices.get(disk).and_then(volume) {
            Some(source) => copied.contains(&format!("-{source}")),
            None => copied.starts_with(&format!("{name}-")),
        };
        if is_copied {
            set_volume(devices.entry(disk.to_owned()).or_insert_with(|| own[disk].clone()), copied);
        }
    }
}

/// Returns whether a disk has one of these sources, which only containers support.
pub(super) fn needs_container(disk: &Map) -> bool {
    is_tmpfs(disk) || subpath(disk).is_some()
}

/// Rejects the options that a file system in memory cannot have.
pub(super) fn check_tmpfs(disk: &Map) -> Checked {
    let Some(option) = ["limits.max", "limits.read", "limits.write"]
        .into_iter()
        .find(|option| get(disk, option).is_some())
    else {
        return Ok(());
    };

    ensure(!is_tmpfs(disk), || format!("A disk with \"source={TMPFS}\" cannot have \"{option}\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Devices, device, replicas};

    fn disk(options: &str) -> Map {
        let pairs = options.split(' ').chain(["type=disk", "path=/a"]);
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    fn devices(options: &str) -> Devices {
        Devices::from([("a".to_owned(), disk(options))])
    }

    #[test]
    fn a_subpath_belongs_to_its_volume_and_survives_a_rename() {
        let all = devices("pool=local source=data/etc/app.conf");
        assert_eq!(Vec::from_iter(device::volumes(&all)), [("a", "local", "data")]);

        for (source, renamed) in [("data/etc/x", "new/etc/x"), ("data", "new"), ("data/", "new")] {
            let mut disk = disk(&format!("pool=local source={source}"));
            set_volume(&mut disk, "new");
            assert_eq!(disk["source"], renamed);
        }
        assert_eq!(subpath(&disk("source=/srv/data")), None);
    }

    #[test]
    fn a_tmpfs_has_a_size_and_no_tie_to_the_host() {
        let all = devices("source=tmpfs: size=1MiB");
        device::validate(&all).unwrap();
        assert_eq!(replicas::tie_to_host(&all), None);

        for (invalid, text) in [
            ("source=tmpfs: limits.max=1MB", "cannot have \"limits.max\""),
            ("source=tmpfs:x", "must be absolute"),
            ("pool=p source=a/../b", "relative paths"),
        ] {
            let error = device::validate(&devices(invalid)).unwrap_err();
            assert!(error.to_string().contains(text), "{error}");
        }
    }
}
