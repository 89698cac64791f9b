//! Translations of configurations in the format of pct.conf(5).

use serde_json::{Value, json};

use super::*;
use crate::map;

/// Translates further lines of an unprivileged container for a default cluster, with overrides for devices.
fn translated(lines: &str, devices: Value) -> Translation {
    let to = Destination::example(devices);
    translate(&format!("rootfs: tank:subvol-1,size=8G\nunprivileged: 1\n{lines}"), &to).unwrap()
}

fn has_note(new: &Translation, text: &str) -> bool {
    new.notes.iter().any(|note| note.contains(text))
}

#[test]
fn limits_and_features_become_keys() {
    let lines = "#Shop%3A front\n#end\nhostname: web.example.org\narch: arm64\ncores: 2\ncpulimit: 1.5\n\
                 memory: 2048\nswap: 0\nfeatures: keyctl=1,nesting=1\nonboot: 1\nstartup: 2,up=30\n";
    let new = translated(lines, json!({}));

    let expected = json!({
        "boot.autostart": "true",
        "boot.autostart.delay": "30",
        "boot.autostart.priority": "9998",
        "boot.stop.priority": "-9998",
        "limits.cpu": "2",
        "limits.cpu.allowance": "150ms/100ms",
        "limits.memory": "2048MiB",
        "limits.memory.swap": "false",
        "security.nesting": "true",
    });
    assert_eq!(json!(new.config), expected);
    assert!(new.notes.is_empty(), "{new:?}");
    assert_eq!([new.name, new.architecture, new.description], ["web", "arm64", "Shop: front\nend"]);
}

#[test]
fn unknown_and_unusable_settings_are_reported_and_sections_do_not_apply() {
    let lines = "cores: many\nswap: 64\nfeatures: mount=nfs;cifs\nlxc.cap.drop:\nlxc.mount.auto = proc:rw\n\
                 unprivileged: perhaps\n\n[old]\n#Before\nmemory: 64\n";
    let new = translated(lines, json!({}));

    let names = ": [old], cores, features.mount, lxc.cap.drop, lxc.mount.auto, swap, unprivileged";
    assert!(has_note(&new, names), "{new:?}");
    assert_eq!(new.config, map([("limits.memory", "512MiB")]));
    assert_eq!(new.description, "");
}

#[test]
fn the_firewall_is_named_also_for_an_interface_that_is_not_connected() {
    let lines =
        "net0: name=a,bridge=vmbr0,firewall=1\nnet1: name=b,bridge=gone,firewall=1,link_down=1";
    let new = translated(lines, json!({}));

    for text in ["no longer filters \"a\"", "no longer filters \"b\"", "\"gone\" is not connected"]
    {
        assert!(has_note(&new, text), "{text}: {new:?}");
    }
}

#[test]
fn defaults_are_those_of_proxmox() {
    let new = translate("rootfs: tank:subvol-1,size=0T", &Destination::default()).unwrap();
    assert_eq!(new.config, map([("limits.memory", "512MiB"), ("security.privileged", "true")]));
    assert_eq!(json!(new.devices), json!({"root": {"type": "disk", "path": "/"}}));
    assert!(has_note(&new, "is privileged"));

    assert_eq!(translate("", &Destination::default()).unwrap_err(), NoRootDisk);
}

#[test]
fn only_saved_mount_points_enlarge_the_root_disk() {
    let lines = "mp0: tank:a,mp=/a,backup=1,size=0.5G,ro=1\nmp1: tank:b,mp=/b,size=1T\nmp2: /srv,mp=/c,backup=1";
    let new = translated(lines, json!({}));

    assert_eq!(new.devices["root"]["size"], "8704MiB");
    for text in ["\"/a\" are now in the root disk", "from \"tank:b\"", "from \"/srv\"", ": mp0.ro"]
    {
        assert!(has_note(&new, text), "{text}: {new:?}");
    }
}

#[test]
fn an_interface_only_keeps_the_options_that_work_on_its_network() {
    let line = "net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:0A,ip=dhcp,mtu=1400,rate=12.5,tag=20,type=veth";
    let new = translated(line, json!({}));
    let expected =
        json!({"type": "nic", "name": "eth0", "network": "lxdbr0", "limits.max": "100000kbit"});
    assert_eq!(json!(new.devices["eth0"]), expected);
    assert_eq!(new.config["volatile.eth0.hwaddr"], "bc:24:11:00:00:0a");
    assert!(has_note(&new, ": net0.mtu, net0.tag"), "{new:?}");

    let new = translated(line, json!({"eth0": {"nictype": "bridged", "parent": "vmbr0"}}));
    assert_eq!(new.devices["eth0"]["mtu"], "1400");
    assert_eq!(new.devices["eth0"]["vlan"], "20");
    assert!(new.notes.is_empty(), "{new:?}");

    let new = translated(&line.replace("vmbr0", "vmbr7"), json!({}));
    assert_eq!(new.devices["eth0"]["network"], "vmbr7");
    assert!(has_note(&new, ": net0.mtu, net0.rate, net0.tag"), "{new:?}");
}

#[test]
fn static_addresses_are_reserved_or_reported() {
    for (options, is_reserved, is_reported) in [
        ("ip=10.1.0.5/24,gw=10.1.0.1", true, false),
        ("ip=10.1.0.5/24,gw=10.1.0.254", true, true),
        ("ip=10.1.0.1/24", false, true),
        ("ip=192.0.2.5/24,gw=192.0.2.1", false, true),
        ("ip=dhcp,ip6=2001:db8::5/64", false, true),
        ("ip=dhcp,ip6=auto", false, false),
    ] {
        let new = translated(&format!("net0: name=eth0,bridge=vmbr0,{options}"), json!({}));
        assert_eq!(new.devices["eth0"].contains_key("ipv4.address"), is_reserved, "{options}");
        assert_eq!(has_note(&new, "switch to DHCP"), is_reported, "{options}");
    }
}

#[test]
fn interfaces_replace_those_of_profiles_or_stay_disconnected() {
    let new = translated("net0: name=lan,bridge=vmbr0", json!({}));
    assert_eq!(new.devices["eth0"]["type"], "none");
    assert_eq!(new.devices["lan"]["network"], "lxdbr0");

    let lines = "net0: name=eth0,bridge=vmbr0,link_down=1\nnet1: name=eth1,bridge=vmbr1";
    let new = translated(lines, json!({}));
    assert_eq!(new.devices["eth0"]["type"], "none");
    assert!(has_note(&new, "\"eth1\" of bridge \"vmbr1\" is not connected"), "{new:?}");

    let new = translated(lines, json!({"eth1": {"network": "lxdbr0"}}));
    assert_eq!(new.devices["eth1"]["network"], "lxdbr0");
}
