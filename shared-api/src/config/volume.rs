//! The keys of custom storage volumes.

use super::check::{any, expiry};
use super::keys::Type::{Boolean, Size, Text};
use super::keys::{Key, Problem, key, matches, row, unsupported, validate as check_keys};
use super::{Invalid, Map, protect, schedule, setting, snapshot_names};

/// The keys of custom volumes. A pool has some of them with the prefix `volume.`, as the initial value.
pub const KEYS: &[Key] = &[
    protect::KEEP_ROW,
    protect::SCHEDULE_ROW,
    protect::TARGET_ROW,
    protect::POLICY_ROW,
    key(
        "security.shifted",
        Boolean,
        "false",
        "Whether instances with other IDs can use it; they always can",
    )
    .ignored(),
    row(
        setting::volume::SECURITY_UNMAPPED,
        Boolean,
        "Whether files keep the IDs of the host in instances",
    ),
    key("size", Size, "", "Maximum size"),
    key("snapshots.expiry", Text(expiry), "", "Time until new snapshots are deleted, such as 1d"),
    protect::SNAPSHOTS_KEEP_ROW,
    key("snapshots.pattern", Text(any), snapshot_names::DEFAULT, "Name of new snapshots"),
    key("snapshots.schedule", Text(schedule::check), "", "Cron expression for automatic snapshots"),
    key("user.*", Text(any), "", "Free text"),
];

/// The additional keys that volumes of LVM and ZFS have in LXD.
const UNSUPPORTED: &[Key] = &[
    unsupported("block.filesystem"),
    unsupported("block.mount_options"),
    unsupported("lvm.stripes"),
    unsupported("lvm.stripes.size"),
    unsupported("zfs.blocksize"),
    unsupported("zfs.remove_snapshots"),
    unsupported("zfs.reserve_space"),
    unsupported("zfs.use_refquota"),
];

/// Checks the configuration of a volume. `name` is the one in LXD's errors, `PROJECT_VOLUME`.
pub fn validate(name: &str, config: &Map) -> Result<(), Invalid> {
    check_keys(&[KEYS, UNSUPPORTED], config).map_err(|problem| match problem {
        Problem::Unknown(key, suggestion) => Invalid::new(format_args!(
            "Invalid option for volume \"{name}\" option \"{key}\"{suggestion}"
        )),
        Problem::Invalid(key, reason) => Invalid::new(format_args!(
            "Invalid value for volume \"{name}\" option \"{key}\": {reason}"
        )),
    })
}

/// Checks the configuration of a block volume, which has no owners of files.
pub fn validate_block(name: &str, config: &Map) -> Result<(), Invalid> {
    let Some(key) = config.keys().find(|key| key.starts_with("security.")) else {
        return validate(name, config);
    };
    Err(Invalid::new(format_args!("Invalid option for volume \"{name}\" option \"{key}\"")))
}

/// Returns whether the volumes of this server can have a key.
pub fn is_supported(name: &str) -> bool {
    KEYS.iter().any(|key| matches(key.name, name))
}

/// Adds the initial values that a pool sets.
pub fn add_defaults(config: &mut Map, pool: &Map) {
    for key in KEYS.iter().filter(|key| !key.name.contains('*')) {
        if let Some(value) =
            pool.get(&format!("volume.{}", key.name)).filter(|value| !value.is_empty())
        {
            config.entry(key.name.to_owned()).or_insert_with(|| value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_volume() {
        for (key, value, problem) in [
            ("size", "1GB", ""),
            ("user.a", "b", ""),
            ("snapshots.schedule", "@daily", ""),
            ("bogus", "1", "Invalid option for volume \"default_v\" option \"bogus\""),
            (
                "size",
                "zz",
                "Invalid value for volume \"default_v\" option \"size\": Invalid value: zz",
            ),
        ] {
            let config = Map::from([(key.to_owned(), value.to_owned())]);
            let found = validate("default_v", &config).err().map(|error| error.to_string());
            assert_eq!(found.unwrap_or_default(), problem, "{key}={value}");
        }
    }

    #[test]
    fn pools_have_initial_values() {
        let map = |pairs: &[(&str, &str)]| -> Map {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
        };
        let mut config = map(&[("size", "1GB")]);
        let pool =
            map(&[("volume.size", "2GB"), ("volume.snapshots.expiry", "3d"), ("source", "/x")]);
        add_defaults(&mut config, &pool);
        assert_eq!(config, map(&[("size", "1GB"), ("snapshots.expiry", "3d")]));
    }
}
