//! Tests of restrictions. The texts are those of LXD 5.0.2, which were recorded with profiles.

use super::*;
use crate::config::instance;

/// Builds a map from words such as `type=disk path=/`.
fn map(words: &str) -> Map {
    let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns the violation of a profile with these keys, or an empty text.
fn keys(project: &str, config: &[(&str, &str)]) -> String {
    let config = config.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    violation(project, CheckedObject::Profile("web"), &config, &Devices::new())
}

/// Returns the violation of a profile with this device, or an empty text.
fn device(project: &str, device: &str) -> String {
    let devices = Devices::from([("d".to_owned(), map(device))]);
    violation(project, CheckedObject::Profile("web"), &Map::new(), &devices)
}

fn violation(project: &str, subject: CheckedObject, config: &Map, devices: &Devices) -> String {
    let logical_networks = &["blue".to_owned()];
    let restrictions = Restrictions { project: "p", config: &map(project), logical_networks };
    let found = restrictions.check(subject, config, devices).err();
    found.map_or(String::new(), |violation| violation.to_string())
}

#[test]
fn dangerous_keys_are_forbidden_by_default() {
    let mut forbidden = Vec::new();
    for key in instance::KEYS {
        let value = if key.name == "raw.idmap" { "both 0 0" } else { "true" };
        if !keys("", &[(key.name, value)]).is_empty() {
            forbidden.push(key.name);
        }
    }
    assert_eq!(
        forbidden,
        [
            "boot.debug_edk2",
            "boot.host_shutdown_timeout",
            "limits.max_bus_ports",
            "limits.memory.hugepages",
            "linux.kernel_modules",
            "linux.kernel_modules.load",
            "raw.apparmor",
            "raw.idmap",
            "raw.lxc",
            "raw.qemu",
            "raw.qemu.conf",
            "raw.seccomp",
            "security.delegate_bpf",
            "security.delegate_bpf.*",
            "security.devlxd.images",
            "security.devlxd.management.volumes",
            "security.idmap.base",
            "security.idmap.size",
            "security.nesting",
            "security.privileged",
            "security.sev",
            "security.sev.*",
            "security.syscalls.intercept.bpf",
            "security.syscalls.intercept.bpf.devices",
            "security.syscalls.intercept.mknod",
            "security.syscalls.intercept.mount",
            "security.syscalls.intercept.mount.allowed",
            "security.syscalls.intercept.mount.fuse",
            "security.syscalls.intercept.mount.shift",
            "security.syscalls.intercept.sched_setscheduler",
            "security.syscalls.intercept.setxattr",
            "security.syscalls.intercept.sysinfo",
            "ubuntu_pro.guest_attach",
        ]
    );
    assert!(keys("", &[("a.key.of.tomorrow", "1")]).contains("is forbidden"));
}

#[test]
fn violations_have_the_text_of_lxd() {
    let location = "on profile \"web\" of project \"p\"";
    for (key, value, text) in [
        (
            "security.privileged",
            "1",
            format!(
                "Invalid value \"1\" for config \"security.privileged\" {location}: Privileged containers are forbidden"
            ),
        ),
        ("raw.lxc", "a=b", format!("Use of low-level config \"raw.lxc\" {location} is forbidden")),
        (
            "raw.idmap",
            "both 0 0",
            format!("Use of low-level \"raw.idmap\" element 0 {location} is forbidden"),
        ),
    ] {
        assert_eq!(keys("", &[(key, value)]), text);
    }
    let text = format!("Invalid device \"d\" {location}: USB devices are forbidden");
    assert_eq!(device("", "type=usb"), text);
}

#[test]
fn projects_can_allow_keys() {
    let syscalls = "security.syscalls.intercept.";
    for (project, key, value, reason) in [
        ("restricted.containers.nesting=allow", "security.nesting", "true", ""),
        ("restricted.containers.nesting=allow", "security.privileged", "true", "Privileged"),
        ("restricted.containers.privilege=allow", "security.privileged", "true", ""),
        ("restricted.containers.privilege=isolated", "security.privileged", "true", "Privileged"),
        ("restricted.containers.privilege=isolated", "security.idmap.isolated", "true", ""),
        (
            "restricted.containers.privilege=isolated",
            "security.idmap.isolated",
            "false",
            "Non-isolated",
        ),
        ("restricted.containers.privilege=unprivileged", "security.idmap.isolated", "false", ""),
        ("restricted.containers.interception=allow", &format!("{syscalls}mount"), "true", ""),
        (
            "restricted.containers.interception=allow",
            &format!("{syscalls}mount.allowed"),
            "ext4",
            "low-level",
        ),
        (
            "restricted.containers.interception=full",
            &format!("{syscalls}mount.allowed"),
            "ext4",
            "",
        ),
        ("restricted.containers.interception=block", &format!("{syscalls}mknod"), "false", ""),
        ("restricted.containers.lowlevel=allow", "raw.lxc", "a=b", ""),
        ("restricted.containers.lowlevel=allow", "raw.idmap", "both 0 0", ""),
        ("restricted.containers.lowlevel=allow", "raw.qemu", "x", "low-level"),
        ("restricted.virtual-machines.lowlevel=allow", "raw.qemu", "x", ""),
        ("restricted.virtual-machines.lowlevel=allow", "raw.lxc", "a=b", "low-level"),
        ("restricted.idmap.uid=1000-1999", "raw.idmap", "uid 1000-1999 0-999", ""),
        ("restricted.idmap.uid=1000-1999", "raw.idmap", "uid 1000 0\nuid 0 0", "element 1"),
        ("restricted.idmap.uid=1000-1999", "raw.idmap", "gid 1000 0", "element 0"),
        ("restricted.idmap.uid=1000-1999", "raw.idmap", "both 1000 0", "element 0"),
        ("restricted.idmap.uid=5 restricted.idmap.gid=5", "raw.idmap", "both 5 0", ""),
    ] {
        let found = keys(project, &[(key, value)]);
        assert!(found.contains(reason), "{project}: {key}={value}: {found}");
        assert_eq!(found.is_empty(), reason.is_empty(), "{project}: {key}={value}: {found}");
    }
}

#[test]
fn devices_with_access_to_the_host_are_forbidden_by_default() {
    let managed = "Only managed network devices are allowed";
    let unmanaged = "Attaching disks not backed by a pool is forbidden";
    for (project, words, reason) in [
        ("", "type=none", ""),
        ("", "type=tpm path=/dev/tpm0", ""),
        ("", "type=disk path=/ pool=local", ""),
        ("", "type=disk path=/x pool=local source=volume", ""),
        ("", "type=disk path=/x source=/", unmanaged),
        ("", "type=disk path=/x source=ceph:a/b", unmanaged),
        ("restricted.devices.disk=block", "type=disk path=/ pool=local", ""),
        (
            "restricted.devices.disk=block",
            "type=disk path=/x pool=local source=v",
            "Disk devices are forbidden",
        ),
        ("restricted.devices.disk=allow", "type=disk path=/x source=/srv/../etc", ""),
        ("restricted.devices.disk.paths=/srv", "type=disk path=/x source=/srv", unmanaged),
        ("", "type=nic network=br0", ""),
        ("", "type=nic network=br0 ipv4.routes=10.8.0.0/16", "Routes of the host are forbidden"),
        ("", "type=nic network=blue ipv4.routes=10.8.0.0/16 security.acls=web", ""),
        ("", "type=nic network=br0 vlan.tagged=7", "The choice of VLANs is forbidden"),
        ("restricted.devices.nic=allow", "type=nic network=br0 vlan=7", ""),
        ("", "type=nic nictype=bridged parent=br0", managed),
        ("", "type=nic nictype=macvlan parent=eth0", managed),
        ("", "type=nic nictype=p2p", managed),
        ("restricted.devices.nic=allow", "type=nic nictype=physical parent=eth0", ""),
        ("restricted.devices.nic=block", "type=nic network=br0", "Network devices are forbidden"),
        ("restricted.networks.access=br1,br0", "type=nic network=br0", ""),
        (
            "restricted.networks.access=br1",
            "type=nic network=br0",
            "Network not allowed in project",
        ),
        (
            "restricted.networks.access=br1 restricted.devices.nic=allow",
            "type=nic nictype=bridged parent=br0",
            "Network not allowed in project",
        ),
        ("restricted.networks.access=br1 restricted.devices.nic=allow", "type=nic nictype=p2p", ""),
    ] {
        let found = device(project, words);
        assert!(found.ends_with(reason), "{project}: {words}: {found}");
        assert_eq!(found.is_empty(), reason.is_empty(), "{project}: {words}: {found}");
    }
    for kind in
        ["gpu", "infiniband", "pci", "proxy", "unix-block", "unix-char", "unix-hotplug", "usb"]
    {
        let words = format!("type={kind}");
        assert!(device("", &words).ends_with(" devices are forbidden"), "{kind}");
        assert_eq!(device(&format!("restricted.devices.{kind}=allow"), &words), "", "{kind}");
    }
    assert!(device("", "type=tomorrow").ends_with("forbidden"));
}

#[test]
fn disks_outside_the_allowed_paths_are_forbidden() {
    let project = "restricted.devices.disk=allow restricted.devices.disk.paths=/srv/a,/data/";
    for (source, allowed) in [
        ("/srv/a", true),
        ("/srv/a/b", true),
        ("/data/x", true),
        ("/srv", false),
        ("/srv/ab", false),
        ("/srv/a/../b", false),
        ("/", false),
        ("ceph:a/b", false),
    ] {
        let found = device(project, &format!("type=disk path=/x source={source}"));
        let text = format!("Disk source path \"{source}\" not allowed");
        assert!(if allowed { found.is_empty() } else { found.ends_with(&text) }, "{found}");
    }
    assert_eq!(device(project, "type=disk path=/x pool=local source=volume"), "");
}

#[test]
fn containers_in_projects_with_isolation_must_ask_for_it() {
    let project = "restricted.containers.privilege=isolated";
    let check =
        |words| violation(project, CheckedObject::Container("c1"), &map(words), &Devices::new());
    assert_eq!(check("security.idmap.isolated=true"), "");
    assert_eq!(
        check(""),
        "Invalid value \"\" for config \"security.idmap.isolated\" on container \"c1\" of project \
         \"p\": Non-isolated containers are forbidden"
    );
}

#[test]
fn invalid_restrictions_are_rejected_with_the_text_of_lxd() {
    for (key, value, reason) in [
        ("restricted", "x", "Invalid value for a boolean \"x\""),
        ("restricted.devices.disk", "x", "Invalid value \"x\" (not one of [block allow managed])"),
        ("restricted.devices.disk.paths", "/a, b", "Item \"b\": Must be absolute file path"),
        ("restricted.idmap.uid", "x", "Item \"x\": Invalid number \"x\""),
        (
            "restricted.containers.nesting",
            "full",
            "Invalid value \"full\" (not one of [block allow])",
        ),
        ("restricted.containers.privilege", "isolated", ""),
        ("restricted.networks.access", "br0,br1", ""),
    ] {
        let config = Map::from([(key.to_owned(), value.to_owned())]);
        let found = crate::config::project::validate("p", &config).err();
        let expected = match reason {
            "" => String::new(),
            reason => format!("Invalid project configuration key \"{key}\" value: {reason}"),
        };
        assert_eq!(found.map_or(String::new(), |error| error.to_string()), expected);
    }
    let alone = crate::config::project::validate("p", &map("restricted=true")).unwrap_err();
    assert_eq!(alone.to_string(), "Projects without their own profiles cannot be restricted");
}
