//! Runs the commands of README.md and of the manual, so that they stay true.
//!
//! All `sh` blocks of a page are one script, which runs on the first host. A block that cannot run on a simulated host
//! gives the reason in its first line: `sh not-run: needs apt`. The test `generated` still parses its commands.

use std::{fs, os::unix::fs::PermissionsExt};

use anyhow::{Context, Result, bail, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::Daemon,
    flavour::{self, Flavour},
    host::Host,
    image, image_server,
    mail_server::Mailbox,
    rack::{Rack, SWITCH_ADDRESS},
};

/// The first line of each script. The trace names the line of the page that has failed.
const PROLOGUE: &str = "set -euo pipefail; cd; PS4='line $LINENO: '; set -x";
/// Languages of blocks that contain no commands.
const NO_COMMANDS: [&str; 3] = ["json", "text", "yaml"];
/// Seconds after which a script is stopped, because some commands wait for a condition.
const TIMEOUT: &str = "180";

#[test]
fn readme() -> Result<()> {
    let rack = Rack::new("manual-readme", Flavour::Ours, 1)?;
    // The script `tests/demo` would build the programs again.
    let folder = rack.hosts[0].folder.join("home/tests");
    let program = env!("CARGO_BIN_EXE_demo");
    fs::create_dir(&folder)?;
    let script = format!("#!/bin/sh\nexec {program} --folder ~/demo \"${{@:-up}}\"\n");
    fs::write(folder.join("demo"), script)?;
    fs::set_permissions(folder.join("demo"), fs::Permissions::from_mode(0o755))?;
    run(rack, "README.md")
}

#[test]
fn getting_started() -> Result<()> {
    let rack = rack("getting-started", 1)?;
    let _daemon = Daemon::start_ready(&rack.hosts[0])?;
    run(rack, "man/guide/getting-started.md")
}

#[test]
fn instances() -> Result<()> {
    run_in_cluster("instances", 2)
}

#[test]
fn placement() -> Result<()> {
    run_in_cluster("placement", 3)
}

#[test]
fn images() -> Result<()> {
    run_in_cluster("images", 1)
}

#[test]
fn storage() -> Result<()> {
    run_in_cluster("storage", 2)
}

#[test]
fn networks() -> Result<()> {
    run_in_cluster("networks", 2)
}

#[test]
fn floating_addresses() -> Result<()> {
    run_in_cluster("floating-addresses", 2)
}

#[test]
fn certificates() -> Result<()> {
    run_in_cluster("certificates", 1)
}

#[test]
fn projects() -> Result<()> {
    run_in_cluster("projects", 1)
}

#[test]
fn access() -> Result<()> {
    run_in_cluster("access", 1)
}

#[test]
fn single_sign_on() -> Result<()> {
    run_in_cluster("single-sign-on", 1)
}

#[test]
fn export_and_import() -> Result<()> {
    run_in_cluster("export-and-import", 1)
}

/// The recipes at the end of the page run on a new host, which only has the repository and its password.
#[test]
fn backups() -> Result<()> {
    const PAGE: &str = "man/guide/backups.md";
    let rack = rack("backups", 2)?;
    let [lost, new] = [&rack.hosts[0], &rack.hosts[1]];
    let shared = rack.folder.join("shared");
    fs::create_dir_all(shared.join("backups"))?;
    for host in [lost, new] {
        host.sh(&format!("mount --bind {} /mnt", shared.display()))?;
    }
    let text = read(PAGE)?;
    let (before, recipes) =
        text.split_once("\n## Restoring with plain").context("find the recipes")?;
    let daemon = Daemon::start_ready(lost)?;
    cluster::bootstrap(lost)?;
    run_on(lost, PAGE, before)?;
    daemon.kill()?;

    fs::copy(lost.folder.join("home/password.txt"), new.folder.join("home/password.txt"))?;
    let _daemon = Daemon::start_ready(new)?;
    // Empty lines keep the numbers of the others.
    run_on(new, PAGE, &format!("{}{recipes}", "\n".repeat(before.lines().count() + 1)))?;
    assert_eq!(new.lxc(&["list", "web2", "-c", "ns", "-f", "csv"])?, "web2,STOPPED\n");
    assert_eq!(
        new.sh("cat ~/restored/instance/rootfs/etc/passwd")?,
        lost.sh("cat ~/web-etc/passwd")?
    );
    new.sh("lxd cluster restore ~/cluster.db --inspect")?;
    rack.finish()
}

#[test]
fn protection() -> Result<()> {
    run_in_cluster("protection", 1)
}

#[test]
fn failover() -> Result<()> {
    run_in_cluster("failover", 3)
}

#[test]
fn monitoring() -> Result<()> {
    run_in_cluster("monitoring", 1)
}

#[test]
fn notifications() -> Result<()> {
    let rack = rack("notifications", 1)?;
    Mailbox::in_folder(&rack.folder).serve(rack.switch())?;
    let _cluster = Cluster::form(&rack)?;
    run(rack, "man/guide/notifications.md")
}

#[test]
fn remote_clients() -> Result<()> {
    run_in_cluster("remote-clients", 1)
}

#[test]
fn web_interface() -> Result<()> {
    run_in_cluster("web-interface", 1)
}

#[test]
fn rest_api() -> Result<()> {
    run_in_cluster("rest-api", 1)
}

#[test]
fn scripts_keep_the_line_numbers_of_their_pages() -> Result<()> {
    let page =
        "# A\n```sh\na\n```\n```text\nb\n```\n```sh not-run: needs apt\nc\n```\n```sh\nd\n```";
    let script = script(page)?;
    let lines = script.lines().zip(1..).filter(|(line, _)| !line.is_empty());
    assert_eq!(lines.collect::<Vec<_>>(), [(PROLOGUE, 1), ("a", 3), ("d", 12)]);
    Ok(())
}

#[test]
fn pages_cannot_evade_the_test() {
    for (blocks, error) in [
        ("```text\na\n```", "no block runs"),
        ("```sh not-run: needs apt\na\n```", "no block runs"),
        ("```sh\na\n```\n```sh not-run:\nb\n```", "line 5"),
        ("```sh\na\n```\n```console\n# b\n```", "line 5"),
    ] {
        let found = script(&format!("# A\n{blocks}")).unwrap_err().to_string();
        assert!(found.contains(error), "{blocks}: {found}");
    }
}

/// Runs a page of the manual in the cluster that its examples assume.
fn run_in_cluster(page: &str, members: u8) -> Result<()> {
    let rack = rack(page, members)?;
    let _cluster = Cluster::form(&rack)?;
    run(rack, &format!("man/guide/{page}.md"))
}

/// Creates hosts with an unused interface `eth1`, for which Debian on `images:` is the busybox of the harness.
pub(crate) fn rack(page: &str, hosts: u8) -> Result<Rack> {
    let rack = Rack::new(&format!("manual-{page}"), Flavour::Ours, hosts)?;
    rack.serve_images()?;
    for release in ["12", "12/cloud"] {
        let mut debian = image::busybox()?;
        (debian.name, debian.release) = ("debian", release);
        image_server::offer(&rack.folder.join("images"), &debian)?;
    }
    rack.hosts[0].lxc(&["remote", "set-url", "images", &format!("https://{SWITCH_ADDRESS}")])?;
    for host in &rack.hosts {
        host.sh("ip link add eth1 type veth peer name cable")?;
    }
    Ok(rack)
}

/// Runs a page in the home directory of the first host.
pub(crate) fn run(rack: Rack, page: &str) -> Result<()> {
    run_on(&rack.hosts[0], page, &read(page)?)?;
    rack.finish()
}

fn read(page: &str) -> Result<String> {
    fs::read_to_string(flavour::workspace().join(page)).with_context(|| format!("read {page}"))
}

/// Runs the text of a page in the home directory of a host.
fn run_on(host: &Host, page: &str, text: &str) -> Result<()> {
    let script = script(text).context(page.to_owned())?;
    let mut bash = host.command("timeout")?;
    let output = host.capture(bash.args([TIMEOUT, "bash", "-c", &script]), "")?;
    let [stdout, trace] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "{page} ended with {}:\n{stdout}\n{trace}", output.status);
    Ok(())
}

/// Returns the commands of a page, each in the line in which the page has it. The title becomes the [`PROLOGUE`].
fn script(page: &str) -> Result<String> {
    let mut lines = vec![PROLOGUE];
    // Whether the present block runs; `None` outside of blocks.
    let mut block = None;
    for (line, number) in page.lines().zip(1..).skip(1) {
        let fence = line.trim_start().strip_prefix("```");
        lines.push(if fence.is_none() && block == Some(true) { line } else { "" });
        block = match (fence, block) {
            (None, block) => block,
            (Some(_), Some(_)) => None,
            (Some("sh"), None) => Some(true),
            (Some(kind), None) if NO_COMMANDS.contains(&kind) => Some(false),
            (Some(kind), None) if kind.trim_end().starts_with("sh not-run: ") => Some(false),
            (Some(_), None) => {
                bail!("line {number}: use `sh`, `sh not-run: REASON` or one of {NO_COMMANDS:?}")
            }
        };
    }
    ensure!(lines[1..].iter().any(|line| !line.is_empty()), "no block runs");
    Ok(lines.join("\n"))
}
