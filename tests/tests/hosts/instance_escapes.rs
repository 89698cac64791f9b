//! Known attempts of root in an unprivileged container to reach the host. The manual lists them.

use anyhow::{Context, Result, ensure};
use tests::{cluster::Cluster, flavour::Flavour, host::Host, rack::Rack};

/// Files through which root controls the kernel: programs that it starts, and emergency functions.
const FILES: [&str; 5] = [
    "/proc/sys/kernel/core_pattern",
    "/proc/sys/kernel/modprobe",
    "/proc/sys/kernel/sysrq",
    "/proc/sysrq-trigger",
    "/sys/kernel/uevent_helper",
];
/// File systems that give access to the kernel or to disks of the host.
const FILE_SYSTEMS: [&str; 5] = ["btrfs", "debugfs", "ext4", "securityfs", "tracefs"];

#[test]
fn root_in_a_container_does_not_reach_the_host() -> Result<()> {
    let rack = Rack::new("instance-escapes", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    // The kernel may lack some of them.
    let files = FILES.iter().filter(|file| host.sh(&format!("test -w {file}")).is_ok());
    let writes = files.map(|file| format!(": >> {file}"));
    let known = host.sh("cat /proc/filesystems")?;
    let kinds = FILE_SYSTEMS.iter().filter(|kind| known.contains(*kind));
    let mounts = kinds.map(|kind| format!("mount -t {kind} /dev/disk /mnt"));
    let device = "mknod /dev/disk b 8 0".to_owned();
    let attempts: Vec<String> = [device].into_iter().chain(writes).chain(mounts).collect();
    ensure!(attempts.len() > 3, "{attempts:?}");
    for nesting in ["false", "true"] {
        let nesting = format!("security.nesting={nesting}");
        host.lxc(&["launch", "demo:busybox", "web", "-c", &nesting])?;
        for attempt in &attempts {
            ensure!(!succeeds(host, attempt)?, "{attempt} succeeded with {nesting}");
        }
        ensure!(succeeds(host, "mount -t tmpfs none /mnt")?);
        host.lxc(&["delete", "--force", "web"])?;
    }
    rack.finish()
}

#[test]
fn text_of_a_client_is_neither_syntax_nor_a_burden() -> Result<()> {
    let rack = Rack::new("instance-texts", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let error = |result: Result<String>| result.err().map(|error| format!("{error:#}"));
    // The name is a keyword of dnsmasq, and liblxc removes spaces and quotation marks.
    let settings =
        ["-c", "environment.'A=b'", "-c", "environment.B=c ", "-c", "limits.kernel.nofile=900"];
    host.lxc(&[&["launch", "demo:busybox", "ignore"], &settings[..]].concat())?;
    let script = "tr '\\0' '|' </proc/1/environ; grep 'open files' /proc/1/limits";
    let found = host.lxc(&["exec", "ignore", "--", "sh", "-ec", script])?;
    ensure!(["'A=b'|", "B=c |", " 900 "].iter().all(|text| found.contains(text)), "{found}");
    ensure!(host.sh("lxc exec ignore -- sh -c 'ulimit -n'")? == "900\n");
    crate::instances::address(host, "ignore")?;
    host.lxc(&["stop", "ignore", "--force"])?;

    // Earlier releases have stored such values. The instance can be repaired.
    let store = "UPDATE instances_config SET value = '900' || char(10) || 'lxc.uts.name = other' \
        WHERE key = 'limits.kernel.nofile'";
    host.lxd(&["sql", "global", store], "")?;
    let rejected = error(host.lxc(&["start", "ignore"])).context("the line was passed on")?;
    ensure!(rejected.contains("limits.kernel.nofile"), "{rejected}");
    host.lxc(&["config", "unset", "ignore", "limits.kernel.nofile"])?;

    let aliases =
        format!("#cloud-config\na: &a {}\nb: [{}]", "x".repeat(200_000), "*a,".repeat(2500));
    let patch = serde_json::json!({"config": {"cloud-init.user-data": aliases}});
    let patched = tests::api::Api::of(host).patch("/1.0/instances/ignore", &patch);
    let rejected = patched.err().context("the aliases were expanded")?.to_string();
    ensure!(rejected.contains("expand the document by more than 8 MiB"), "{rejected}");

    let edit = |words: &[&str], input: &str| {
        let words = [&["config"], words].concat();
        host.stdout(&mut host.client(Flavour::Ours, &words)?, input)
    };
    edit(&["template", "create", "ignore", "large"], "")?;
    edit(&["metadata", "edit", "ignore"], "templates: {/a: {when: [start], template: large}}")?;
    for (template, reason) in [
        ("{% set a = 'x' * 9000000 %}{{ a ~ a ~ a ~ a ~ a ~ a }}".to_owned(), "out of fuel"),
        (format!("{{{{ a{} }}}}", "+a".repeat(300_000)), "It is nested too deeply"),
    ] {
        edit(&["template", "edit", "ignore", "large"], &template)?;
        let rejected =
            error(host.lxc(&["start", "ignore"])).context("the template has no limit")?;
        ensure!(rejected.contains(reason), "{rejected}");
    }
    rack.finish()
}

/// The daemon reads the templates of images as the host's root user.
#[test]
fn device_files_are_not_read_as_templates() -> Result<()> {
    let rack = Rack::new("instance-escapes-templates", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;
    host.sh("lxc init --empty web; cd /run/lxd/storage-pools/local/containers/web
        mkdir -p templates; mknod templates/zero c 1 5")?;
    crate::restrictions::rejects(
        host,
        "lxc config template show web zero",
        "is not a regular file",
    )?;
    rack.finish()
}

fn succeeds(host: &Host, attempt: &str) -> Result<bool> {
    let arguments = ["exec", "web", "--", "sh", "-ec", attempt];
    let output = host.capture(&mut host.client(Flavour::Ours, &arguments)?, "")?;
    let code = output.status.code().context("lxc was killed")?;
    ensure!(code != 127, "a program is missing: {attempt}");
    Ok(code == 0)
}
