//! The keys of projects.

use super::check::{any, uint32};
use super::duration::{DAYS, HOURS};
use super::keys::{Key, Problem, Type, key, row, unsupported, validate as check_keys};
use super::project_networks::LIMIT;
use super::server::architecture;
use super::setting::project::{LIMITS_ROUTES, REPLICA_KEEP};
use super::{Effective, Invalid, Map, protect, restrictions, sites};
use crate::exports::Compression;
use crate::projects::DEFAULT;

/// Whether a project has its own profiles instead of using those of `default`.
pub const PROFILES: &str = "features.profiles";
/// Whether a project has its own images.
pub const IMAGES: &str = "features.images";
/// Whether a project has its own custom volumes.
pub const VOLUMES: &str = "features.storage.volumes";
/// Whether a project has its own networks and network ACLs.
pub const NETWORKS: &str = "features.networks";
/// The size of a project's objects in the database from which restricted clients can only delete them.
pub const DATABASE: &str = "limits.database";
/// The beginning of the keys that limit the root disks and volumes in one storage pool.
pub const POOL_LIMIT: &str = "limits.disk.pool.";
/// The keys of the server for which a project can have other values.
pub const OVERRIDES: [&str; 5] = [
    "backups.compression_algorithm",
    "images.auto_update_cached",
    "images.auto_update_interval",
    "images.compression_algorithm",
    "images.remote_cache_expiry",
];
/// The kinds of objects that a project can have separately from `default`.
pub const FEATURES: [&str; 4] = [IMAGES, NETWORKS, PROFILES, VOLUMES];
/// The features that are on in a new project unless the request says otherwise.
pub const INITIAL: [&str; 3] = [IMAGES, PROFILES, VOLUMES];

/// The keys of projects.
pub const KEYS: &[Key] = &[
    key(
        "backups.compression_algorithm",
        Type::Text(compression),
        "",
        "Compression of exports, instead of the server's",
    ),
    key(IMAGES, Type::Boolean, "false", "Whether it has its own images"),
    key(NETWORKS, Type::Boolean, "false", "Whether it has its own networks"),
    key(
        "features.networks.zones",
        Type::OneOf(&["false"]),
        "false",
        "Whether it has its own DNS zones",
    )
    .fixed(),
    key(PROFILES, Type::Boolean, "false", "Whether it has its own profiles"),
    key("features.storage.buckets", Type::Boolean, "false", "Whether it has its own buckets")
        .ignored(),
    key(VOLUMES, Type::Boolean, "false", "Whether it has its own volumes"),
    key(
        "images.auto_update_cached",
        Type::Boolean,
        "",
        "Whether to update cached images, instead of the server's",
    ),
    key(
        "images.auto_update_interval",
        Type::Integer,
        "",
        "Hours between updates of images, instead of the server's",
    )
    .counts(HOURS),
    key(
        "images.compression_algorithm",
        Type::Text(compression),
        "",
        "Compression of images, instead of the server's",
    ),
    key("images.default_architecture", Type::Text(architecture), "", "Preferred architecture"),
    key(
        "images.remote_cache_expiry",
        Type::Integer,
        "",
        "Days to keep unused images, instead of the server's",
    )
    .counts(DAYS),
    key("limits.containers", Type::Text(uint32), "", "Maximum number of containers"),
    key("limits.cpu", Type::Text(uint32), "", "Maximum sum of the instances' limits.cpu"),
    key(
        DATABASE,
        Type::Size,
        "256MiB",
        "Size of its objects in the database, for restricted clients",
    ),
    key("limits.disk", Type::Size, "", "Maximum sum of the sizes of root disks and volumes"),
    key(
        "limits.disk.pool.*",
        Type::Size,
        "",
        "Like limits.disk, for one storage pool; 0 excludes it",
    ),
    key("limits.instances", Type::Text(uint32), "", "Maximum number of instances"),
    key("limits.memory", Type::Size, "", "Maximum sum of the instances' limits.memory"),
    key(LIMIT, Type::Text(uint32), "", "Maximum number of networks"),
    key(
        "limits.processes",
        Type::Text(uint32),
        "",
        "Maximum sum of the instances' limits.processes",
    ),
    row(LIMITS_ROUTES, Type::Text(uint32), "Maximum number of routes, for restricted clients"),
    key("limits.virtual-machines", Type::Text(uint32), "", "Maximum number of VMs"),
    key(protect::POLICY, Type::Text(any), "", "Protection policy of its instances and volumes"),
    key(
        sites::REPLICA_CLUSTER,
        Type::Text(any),
        "",
        "Cluster link that may send to it as a standby",
    ),
    row(REPLICA_KEEP, Type::Text(sites::check_keep), "Points that it keeps as a standby"),
    key("user.*", Type::Text(any), "", "Free text"),
];

const UNSUPPORTED: &[Key] = &[unsupported("limits.networks.uplink_ips.*")];

/// Returns whether a feature is on.
pub fn has(config: &Map, feature: &str) -> bool {
    Effective::project(config).is_on_by_name(feature)
}

/// Returns whether the restrictions of a project apply to all clients.
pub fn is_restricted(config: &Map) -> bool {
    has(config, restrictions::RESTRICTED)
}

/// Checks the configuration of a project.
pub fn validate(project: &str, config: &Map) -> Result<(), Invalid> {
    let checked = check_keys(&[KEYS, restrictions::KEYS, UNSUPPORTED], config);
    checked.map_err(|problem| match problem {
        Problem::Unknown(key, suggestion) => {
            Invalid::new(format_args!("Invalid project configuration key \"{key}\"{suggestion}"))
        }
        Problem::Invalid(key, reason) => invalid(key, &reason),
    })?;
    // LXD ignores the limit there.
    if project == DEFAULT && config.contains_key(LIMIT) {
        return Err(invalid(LIMIT, "Not supported by this server"));
    }
    if is_restricted(config) && !has(config, PROFILES) {
        return Err(Invalid::new("Projects without their own profiles cannot be restricted"));
    }
    Ok(())
}

fn compression(value: &str) -> Result<(), String> {
    value.parse::<Compression>().map(drop).map_err(|error| error.to_string())
}

fn invalid(key: &str, reason: &str) -> Invalid {
    Invalid::new(format_args!("Invalid project configuration key \"{key}\" value: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_without_effect_are_rejected() {
        let check = |project: &str, key: &str, value: &str| {
            let config = Map::from([(key.to_owned(), value.to_owned())]);
            validate(project, &config).map_err(|error| error.to_string())
        };
        for feature in FEATURES {
            assert_eq!(check(DEFAULT, feature, "true"), Ok(()));
            assert_eq!(check("p", feature, "false"), Ok(()));
            let text = format!(
                "Invalid project configuration key \"{feature}\" value: Invalid value for a boolean \"x\""
            );
            assert_eq!(check("p", feature, "x"), Err(text));
        }
        for feature in FEATURES {
            assert_eq!(check("p", feature, "true"), Ok(()));
        }
        assert_eq!(check("p", "user.x", "1"), Ok(()));
        let unknown = "Invalid project configuration key \"bogus\"";
        assert_eq!(check("p", "bogus", ""), Err(unknown.to_owned()));
        let key = "limits.networks.uplink_ips.ipv4.a";
        let text = "value: Not supported by this server";
        let text = format!("Invalid project configuration key \"{key}\" {text}");
        assert_eq!(check("p", key, "true"), Err(text));
        assert_eq!(check("p", key, ""), Ok(()));
    }
}
