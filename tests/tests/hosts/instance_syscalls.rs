//! The keys `security.syscalls.*`.

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

/// The profile that people publish for Docker.
const DOCKER: &str = "security.nesting=true security.syscalls.intercept.mknod=true security.syscalls.intercept.setxattr=true";
/// Leaves a program in the container that creates a device file when `/begin` appears.
const LATER: &str =
    "(until [ -e /begin ]; do sleep 0.05; done; mknod /null c 1 3) >/dev/null 2>&1 &";

#[test]
fn calls_are_intercepted_without_the_daemon_and_other_keys_are_checked() -> Result<()> {
    let rack = Rack::new("instance-syscalls", Flavour::Ours, 1)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.sh(&format!("lxc profile set default {DOCKER} security.syscalls.intercept.bpf=false"))?;
    host.lxc(&[
        "launch",
        "demo:busybox",
        "web",
        "--config",
        "security.syscalls.deny=chroot errno 38",
    ])?;
    for (line, message) in [
        ("exec web chroot / true", "Function not implemented"),
        ("config set web security.syscalls.deny=chrot", "Unknown system call \"chrot\""),
        (
            "profile set default security.syscalls.intercept.bpf=true",
            "intercept.bpf\" is not supported",
        ),
    ] {
        let rejected = host.sh(&format!("lxc {line}")).map_err(|error| format!("{error:#}"));
        ensure!(rejected.as_ref().is_err_and(|error| error.contains(message)), "{rejected:?}");
    }

    host.lxc(&["exec", "web", "--", "sh", "-c", LATER])?;
    cluster.daemons.remove(0).kill()?;
    let root = host.data().join("storage-pools/local/containers/web/rootfs");
    std::fs::write(root.join("begin"), "")?;
    wait_until("the device file exists", LIMIT, || root.join("null").exists().then_some(()))?;
    let _daemon = Daemon::start_ready(host)?;
    // Changed keys only apply at the next start.
    host.lxc(&["profile", "unset", "default", "security.syscalls.intercept.mknod"])?;
    host.sh("lxc exec web mknod /zero c 1 5; lxc restart web")?;
    refused(host.sh("lxc exec web mknod /full c 1 7"), "Operation not permitted")?;
    rack.finish()
}
