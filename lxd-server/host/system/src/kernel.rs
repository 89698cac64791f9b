//! The optional features of the kernel that LXD reports to its clients.

use std::collections::BTreeMap;
use std::fs;

/// Returns whether the running kernel has each feature.
pub fn features() -> BTreeMap<String, bool> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    features_of(
        &release,
        &read("/proc/sys/kernel/seccomp/actions_avail"),
        &read("/proc/filesystems"),
    )
}

/// Derives the features from the version that introduced each, and from the lists of those that are optional.
fn features_of(release: &str, seccomp_actions: &str, file_systems: &str) -> BTreeMap<String, bool> {
    let mut numbers = release.split(['.', '-']).map(|number| number.parse().unwrap_or(0_u32));
    let version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    let lists = |list: &str, name| list.split_whitespace().any(|word| word == name);
    let has_listener = lists(seccomp_actions, "user_notif");
    let features = [
        ("idmapped_mounts", version >= (5, 12)),
        ("netnsid_getifaddrs", version >= (4, 20)),
        ("seccomp_listener", has_listener),
        ("seccomp_listener_continue", has_listener && version >= (5, 5)),
        ("shiftfs", lists(file_systems, "shiftfs")),
        ("uevent_injection", version >= (4, 18)),
        ("unpriv_fscaps", version >= (4, 14)),
    ];
    features.map(|(name, is_present)| (name.to_owned(), is_present)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_follow_the_version_and_the_lists_of_the_kernel() {
        let missing = |features: BTreeMap<String, bool>| {
            Vec::from_iter(features.into_iter().filter(|(_, has)| !has).map(|(name, _)| name))
        };
        let actions = "kill_process errno user_notif trace allow\n";
        assert_eq!(missing(features_of("6.1.0-18-amd64", actions, "\text4\n")), ["shiftfs"]);
        let ubuntu = features_of("5.4.0-42-generic", actions, "nodev\tshiftfs\n");
        assert_eq!(missing(ubuntu), ["idmapped_mounts", "seccomp_listener_continue"]);
    }
}
