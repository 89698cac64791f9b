//! Requests, command lines and files that were written for LXD.

#[path = "../../lxd/differences.rs"]
mod differences;

use std::fs;

use anyhow::{Result, ensure};
use reqwest::Method;
use tests::{
    api::{Api, block_on},
    cluster::Cluster,
    daemon::Daemon,
    flavour::{Flavour, workspace},
    host::Host,
    rack::{Rack, SWITCH_ADDRESS},
    releases::interface,
};

use crate::restrictions::rejects;
use differences::Item;

/// Files with preseeds in the shapes that releases of LXD print, each with a command and its output afterwards.
const PRESEEDS: [(&str, &str, &str); 3] = [
    ("lxd-3", "lxc profile device get default eth0 parent", "lxdbr0\n"),
    (
        "lxd-6",
        "lxc profile device get default eth0 network; lxc storage volume get default data user.team
         lxc profile device get default root pool --project shop",
        "lxdbr0\nshop\ndefault\n",
    ),
    (
        "lxd-5-cluster",
        "lxc network get lxdfan0 ipv4.nat; lxc cluster get node1 -p server_name",
        "true\nnode1\n",
    ),
];

#[test]
fn the_manual_lists_the_missing_endpoints() -> Result<()> {
    let rack = Rack::new("missing-endpoints", Flavour::Ours, 1)?;
    Daemon::start_ready(&rack.hosts[0])?;
    let api = Api::of(&rack.hosts[0]);
    let mut items = Vec::new();
    for (path, methods) in differences::list("endpoints.txt") {
        let mut own = Vec::new();
        for method in methods {
            // The answer to HEAD has no body that could tell a missing route from a missing object.
            let is_served = match method.as_str() {
                "HEAD" => {
                    block_on(async { api.request(Method::HEAD, &path).send().await })?.status()
                        != 501
                }
                _ => interface::has_route(&api, &format!("{method} {path}"))?,
            };
            own.push(Item::new(&method, &path, !is_served));
        }
        let is_missing = own.iter().all(|item| item.is_rejected);
        items.push(Item::new("All", &path, is_missing));
        items.extend(own.into_iter().filter(|_| !is_missing));
    }
    rack.finish()?;
    differences::check("Endpoints", &items);
    Ok(())
}

#[test]
fn preseeds_of_lxd_3_to_6_are_applied_and_idempotent() -> Result<()> {
    let rack = Rack::new("lxd-preseeds", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    // The Fan takes its underlay from this route.
    host.sh(&format!("ip route add default via {SWITCH_ADDRESS}"))?;
    let _daemon = Daemon::start_ready(host)?;
    for (name, command, expected) in PRESEEDS {
        let preseed = &read(&format!("{name}.yaml"))?;
        host.lxd(&["init", "--preseed"], preseed)?;
        let saved_on_windows = format!("\u{feff}{}", preseed.replace('\n', "\r\n"));
        host.lxd(&["init", "--preseed", "--dry-run"], &saved_on_windows)?;
        prints(host, command, expected)?;
    }
    rack.finish()
}

#[test]
fn answers_for_lxd_can_be_piped_into_the_dialog() -> Result<()> {
    let rack = Rack::new("piped-answers", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    host.hide_drivers()?;
    let _daemon = Daemon::start_ready(host)?;
    host.lxd(&["init"], "no\nyes\ndefault\nno\nyes\nlan\nauto\nnone\nno\nyes\nno\n")?;
    prints(host, "lxc profile device get default eth0 network", "lan\n")?;
    host.sh("yes '' | lxd init")?;
    prints(host, "lxc profile device get default eth0 network", "lxdbr0\n")?;
    rack.finish()
}

#[test]
fn command_lines_of_lxd_have_their_effect() -> Result<()> {
    let rack = Rack::new("lxd-commands", Flavour::Ours, 2)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    host.sh("lxc init demo:busybox c --target node2; lxc snapshot c s
        lxc storage volume create local v --target node2")?;
    for line in
        read("commands.txt")?.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        match (line.split_once(" => "), line.split_once(" fails with ")) {
            (Some((command, output)), _) => prints(host, command, &format!("{output}\n"))?,
            (_, Some((command, error))) => rejects(host, command, error)?,
            _ => drop(host.sh(line)?),
        }
    }
    rack.finish()
}

fn read(name: &str) -> Result<String> {
    Ok(fs::read_to_string(workspace().join("tests/tests/hosts/lxd_inputs").join(name))?)
}

fn prints(host: &Host, command: &str, expected: &str) -> Result<()> {
    let printed = host.sh(command)?;
    ensure!(printed == expected, "{command} printed {printed:?} instead of {expected:?}");
    Ok(())
}
