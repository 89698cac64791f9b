//! Values are checked when they are set, so that accepted changes leave instances that can start.

use anyhow::{Result, ensure};
use tests::{cluster::Cluster, flavour::Flavour, rack::Rack};

use crate::restrictions::rejects;

/// Keys with values that the host rejects, and a part of the error.
const UNUSABLE: &[(&str, &str)] = &[
    ("limits.cpu=0,9999", "The host only has the CPUs"),
    ("limits.hugepages.1MB=1MiB", "cannot limit huge pages"),
    ("limits.kernel.nofile=unlimited", "fs.nr_open"),
    ("linux.kernel_modules=lxd_missing", "Failed to load kernel module"),
    ("linux.sysctl.net.ipv4.missing=1", "cannot set the kernel parameter"),
    ("linux.sysctl.net.ipv4.ip_default_ttl=many", "cannot set the kernel parameter"),
    ("raw.lxc=lxc.missing=1", "liblxc rejects the line"),
    ("security.idmap.base=4294967000", "Not enough uid/gid"),
];
const UNUSABLE_DEVICES: &[(&str, &str)] = &[
    ("disk source=/missing path=/mnt", "Missing source path"),
    ("disk source=/usr path=/proc/a", "Nothing can be mounted"),
    ("disk source=/usr path=/sys/a", "Nothing can be mounted"),
    ("unix-char path=/dev/missing", "device path doesn't exist"),
    ("unix-char source=/dev/zero path=/zero uid=4000000000", "has no ID"),
    ("nic nictype=p2p name=eth0", "already uses the interface name"),
];

#[test]
fn accepted_changes_leave_instances_that_start() -> Result<()> {
    let rack = Rack::new("values", Flavour::Ours, 2)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    host.sh("lxc init demo:busybox web --target node2")?;
    for (pair, error) in UNUSABLE {
        rejects(host, &format!("lxc config set web {pair}"), error)?;
    }
    // Only the other member can check the changes of the profile.
    for (words, error) in UNUSABLE_DEVICES {
        for command in ["config device add web", "profile device add default"] {
            rejects(host, &format!("lxc {command} d {words}"), error)?;
        }
    }
    host.sh("lxc start web; lxc stop --force web
        lxc config set web limits.memory=6MiB limits.cpu=0-0 limits.cpu.allowance=1000ms/1000ms \
            limits.processes=4194304 limits.kernel.nofile=100:200 linux.sysctl.net.ipv4.ip_default_ttl=33 \
            raw.lxc=lxc.environment=A=b
        lxc start web")?;
    let found = host.sh("lxc exec web -- cat /proc/sys/net/ipv4/ip_default_ttl")?;
    ensure!(found == "33\n" && rack.hosts[1].sh("cat /proc/sys/net/ipv4/ip_default_ttl")? != found);
    rack.finish()
}

#[test]
fn a_daemon_can_reject_privileged_containers() -> Result<()> {
    let mut rack = Rack::new("values-unprivileged", Flavour::Ours, 2)?;
    rack.hosts[1].environment.push(("LXD_UNPRIVILEGED_ONLY".to_owned(), "true".to_owned()));
    let _cluster = Cluster::form(&rack)?;
    let [open, strict] = &rack.hosts[..] else { anyhow::bail!("two hosts") };
    let error = "LXD was configured to only allow unprivileged containers";
    open.sh("lxc init --empty web --target node2 && lxc profile create unused")?;
    for pair in ["security.privileged=true", "'raw.idmap=both 0 0'", "raw.lxc=lxc.include=/a"] {
        rejects(strict, &format!("lxc profile set unused {pair}"), error)?;
        for command in
            ["config set web", "profile set default", "init --empty new --target node2 -c"]
        {
            rejects(open, &format!("lxc {command} {pair}"), error)?;
        }
    }
    open.sh("lxc init --empty root -c security.privileged=true --target node1")?;
    rejects(open, "lxc copy root new --target node2", error)?;
    rejects(open, "lxc move root --target node2", error)?;
    rack.finish()
}
