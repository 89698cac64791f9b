//! The requirements that an image declares in its properties.

use shared_api::config::{Effective, Map, parse_bool, setting};
use std::path::Path;

/// A file that only exists on hosts whose controllers are all in cgroup v2.
const UNIFIED_CGROUPS: &str = "/sys/fs/cgroup/cgroup.controllers";

/// Returns the reason why an instance with this configuration cannot work on this host.
pub(super) fn unmet(config: &Map) -> Option<&'static str> {
    unmet_on(config, Path::new(UNIFIED_CGROUPS).exists())
}

fn unmet_on(config: &Map, has_only_cgroup_v2: bool) -> Option<&'static str> {
    let wanted = |key: &str| config.get(key).and_then(|value| parse_bool(value));
    let is_on = |key| Effective::instance(config).is_on(key);
    if wanted("image.requirements.privileged") == Some(false)
        && is_on(setting::instance::SECURITY_PRIVILEGED)
    {
        return Some("The image used by this instance is incompatible with privileged containers");
    }
    if wanted("image.requirements.nesting") == Some(true)
        && !is_on(setting::instance::SECURITY_NESTING)
    {
        return Some("The image used by this instance requires security.nesting=true");
    }
    let needs_v1 = config.get("image.requirements.cgroup").is_some_and(|value| value == "v1");
    (needs_v1 && has_only_cgroup_v2)
        .then_some("The image used by this instance requires a CGroupV1 host system")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements_of_images_are_checked() {
        for (keys, has_only_v2, is_met) in [
            ("image.requirements.cgroup=v1", true, false),
            ("image.requirements.cgroup=v1", false, true),
            ("image.requirements.nesting=true", true, false),
            ("image.requirements.nesting=true security.nesting=true", true, true),
            ("image.requirements.privileged=false security.privileged=true", true, false),
            ("image.requirements.privileged=false image.requirements.secureboot=false", true, true),
        ] {
            let pairs = keys.split(' ').filter_map(|pair| pair.split_once('='));
            let config = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            assert_eq!(unmet_on(&config, has_only_v2).is_none(), is_met, "{keys}");
        }
    }
}
