//! Follows the how-tos of LXD's documentation with Debian's programs and with ours. `tests/run howtos` runs these tests.
//!
//! Each line of `howtos/TOPIC.txt` is a shell command for the first host. It must succeed with both, or fail if it
//! begins with `! `, and print the same on stdout. Intended differences are left out, and listed in the manual.

use std::{fs, path::Path, process::Output, thread};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::Cluster,
    flavour::{Flavour, workspace},
    host::Host,
    rack::Rack,
};

#[test]
fn instances_behave_as_in_lxd() -> Result<()> {
    compare("instances", 1)
}

#[test]
fn devices_behave_as_in_lxd() -> Result<()> {
    compare("devices", 1)
}

#[test]
fn files_behave_as_in_lxd() -> Result<()> {
    compare("files", 1)
}

#[test]
fn cloud_init_behaves_as_in_lxd() -> Result<()> {
    compare("cloud-init", 1)
}

#[test]
fn snapshots_behave_as_in_lxd() -> Result<()> {
    compare("snapshots", 1)
}

#[test]
fn volumes_behave_as_in_lxd() -> Result<()> {
    compare("volumes", 1)
}

#[test]
fn projects_behave_as_in_lxd() -> Result<()> {
    compare("projects", 1)
}

#[test]
fn clustering_behaves_as_in_lxd() -> Result<()> {
    compare("clustering", 3)
}

/// Runs the commands of a topic on two clusters, and reports all differences.
fn compare(topic: &str, members: u8) -> Result<()> {
    let path = workspace().join(format!("tests/tests/hosts/howtos/{topic}.txt"));
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let is_command = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let lines = Vec::from_iter(text.lines().filter(is_command));

    let debian = Rack::new(&format!("howto-{topic}-debian"), Flavour::Debian, members)?;
    let ours = Rack::new(&format!("howto-{topic}"), Flavour::under_test(), members)?;
    debian.serve_images()?;
    ours.serve_images()?;

    let (expected, found) = thread::scope(|scope| {
        let expected = scope.spawn(|| follow(&debian, &lines));
        let found = follow(&ours, &lines);
        (expected.join().expect("no panic in a command"), found)
    });

    let mut differences = Vec::new();
    for ((line, expected), found) in lines.iter().zip(expected?).zip(found?) {
        let have_succeeded = expected.status.success() && found.status.success();
        if !have_succeeded || stdout(&expected) != stdout(&found) {
            let [expected, found] = [&expected, &found].map(describe);
            differences.push(format!("{line}\n--- Debian\n{expected}\n--- ours\n{found}"));
        }
    }
    ensure!(differences.is_empty(), "commands fail or differ:\n{}", differences.join("\n\n"));

    debian.finish()?;
    ours.finish()
}

/// Forms a cluster, and runs the commands in a directory that all its hosts can reach.
fn follow(rack: &Rack, lines: &[&str]) -> Result<Vec<Output>> {
    let _cluster = Cluster::form(rack)?;
    let host = &rack.hosts[0];
    // Debian's client prints hints on its first use.
    host.lxc(&["config", "set", "core.trust_password", "sekret"])?;

    let scratch = rack.folder.join("scratch");
    fs::create_dir(&scratch).context("create the scratch directory")?;

    lines.iter().map(|line| run(host, &scratch, line)).collect()
}

/// Runs a line. A command that hangs is killed and counts as failed, even if it is negated.
fn run(host: &Host, scratch: &Path, line: &str) -> Result<Output> {
    let script = match line.strip_prefix("! ") {
        Some(negated) => format!("! ( {negated}\n)"),
        None => line.to_owned(),
    };

    let mut command = host.command("/usr/bin/timeout")?;
    command.args(["--signal=KILL", "180", "/bin/sh", "-ec", &script]).current_dir(scratch);
    host.capture(&mut command, "")
}

fn stdout(output: &Output) -> String {
    // Debian's client returns to the start of the line even if it has shown no progress.
    String::from_utf8_lossy(&output.stdout).replace('\r', "")
}

fn describe(output: &Output) -> String {
    format!("{}{}{}", stdout(output), String::from_utf8_lossy(&output.stderr), output.status)
}
