//! Runs the demo with its own program.

use std::{
    path::{Path, PathBuf},
    thread,
};

use anyhow::{Context, Result, ensure};
use tests::{daemon::LIMIT, flavour::Flavour, keep, program, rack::Rack, wait::wait_until};

use crate::commands::{refused, unanswered};

#[test]
fn the_demo_starts_and_stops() -> Result<()> {
    let Demo(folder) = &Demo(keep::create()?.join("demo"));
    let up = demo(folder, &["up"])?;
    ensure!(up.matches("ONLINE").count() == 3, "{up}");
    let link = up.lines().find(|line| line.starts_with("https://127.0.0.1:"));
    let link = link.context("the demo prints a link to the console, whose build needs Node")?;
    open_console(link)?;
    refused(demo(folder, &["up"]), "already running")?;
    let token = demo(folder, &["exec", "node2", "lxc", "cluster", "add", "node4"])?;
    ensure!(token.starts_with("Member node4 join token:\n"), "{token}");
    let cluster = demo(folder, &["exec", "node3", "lxc", "query", "/1.0/cluster"])?;
    ensure!(cluster.contains("\"server_name\": \"node3\""), "{cluster}");
    let list = demo(folder, &["exec", "node1", "/usr/bin/lxc", "cluster", "list"])?;
    ensure!(list.matches("ONLINE").count() == 3, "{list}");
    let image = demo(folder, &["exec", "node2", "/usr/bin/lxc", "image", "info", "demo:busybox"])?;
    ensure!(image.contains("description: Busybox 1 "), "{image}");
    for (name, member) in [("web", "node1"), ("db", "node2")] {
        demo(folder, &["exec", member, "lxc", "launch", "demo:busybox", name, "--target", member])?;
    }
    wait_until("an instance reaches the other by name", LIMIT, || {
        demo(folder, &["exec", "node3", "sh", "-c", "lxc exec web -- ping -c 1 -W 1 db"]).ok()
    })?;
    demo(folder, &["exec", "node2", "lxc", "launch", "hub:busybox", "app", "--target", "node2"])?;
    demo(folder, &["site"])?;
    let second = demo(folder, &["exec", "node2", "lxc", "cluster", "list", "b:"])?;
    ensure!(second.contains("node5") && !second.contains("node1"), "{second}");
    demo(folder, &["power-off", "node1"])?;
    refused(demo(folder, &["exec", "node1", "true"]), "node1 is powered off")?;
    let ping = || demo(folder, &["exec", "node2", "sh", "-c", "lxc exec db -- ping -c 1 -W 1 web"]);
    // The client itself can fail during an election.
    let pinged = wait_until("the ping runs", LIMIT, || {
        Some(ping()).filter(|result| !format!("{result:?}").contains("Error: "))
    })?;
    unanswered(pinged)?;
    refused(demo(folder, &["up"]), "already running")?;
    open_console(demo(folder, &["webui"])?.trim())?;
    demo(folder, &["power-off", "node3"])?;
    let booted = power_on_at_once(folder, ["node1", "node1", "node3"]);
    ensure!(booted[0].is_ok() != booted[1].is_ok() && booted[2].is_ok(), "{booted:?}");
    refused(demo(folder, &["power-on", "node1"]), "node1 is already powered on")?;
    wait_until("the instance runs again", LIMIT, || {
        demo(folder, &["exec", "node3", "sh", "-c", "lxc exec web -- ping -c 1 -W 1 db"]).ok()
    })?;
    demo(folder, &["down"])?;
    ensure!(!folder.exists());
    refused(open_console(link), "curl: (7)").context("the relay has ended")?;
    refused(demo(folder, &["exec", "node1", "true"]), "the demo is not running")?;
    keep::remove(folder.parent().unwrap_or(folder))
}

#[test]
fn a_failed_start_reports_its_cause() -> Result<()> {
    let rack = Rack::new("demo-failure", Flavour::Ours, 1)?;
    let program = env!("CARGO_BIN_EXE_demo");
    let output = rack.hosts[0].sh(&format!(
        "mount --bind /dev/null /usr/sbin/dnsmasq && ! {program} --folder ~/demo up 2>&1 && test ! -e ~/demo"
    ))?;
    ensure!(
        output.contains("Failed to run: dnsmasq") && !output.contains("not removed"),
        "{output}"
    );
    rack.finish()
}

fn power_on_at_once(folder: &Path, hosts: [&str; 3]) -> [Result<String>; 3] {
    thread::scope(|scope| {
        let commands = hosts.map(|host| scope.spawn(move || demo(folder, &["power-on", host])));
        commands.map(|command| command.join().expect("a command does not panic"))
    })
}

/// Fetches the page of a login link from this machine.
fn open_console(link: &str) -> Result<()> {
    let mut curl = program::command("curl");
    let page = program::stdout(curl.args(["--insecure", "--fail-with-body", link]), "")?;
    ensure!(link.contains("/ui/#login=") && page.contains("<script"), "{page}");
    Ok(())
}

/// The folder of a demo, which is stopped when the test ends.
pub(crate) struct Demo(pub(crate) PathBuf);

impl Drop for Demo {
    fn drop(&mut self) {
        let _ = demo(&self.0, &["down"]);
    }
}

pub(crate) fn demo(folder: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = program::command(env!("CARGO_BIN_EXE_demo"));
    program::stdout(command.arg("--folder").arg(folder).args(arguments), "")
}
