//! The data directories and interfaces of the releases, as `tests/run upgrade -- --record` has stored them.

use std::fs;

use anyhow::{Context, Result, ensure};
use tests::{
    api::Api,
    cluster::{self, BRIDGE, POOL},
    daemon::Daemon,
    flavour::{Flavour, workspace},
    host::Host,
    rack::Rack,
    releases::{Release, interface, protected, requests, stored},
};

#[test]
fn stored_clusters_serve_before_and_after_the_upgrade_of_their_schema() -> Result<()> {
    Release::all()?.into_iter().try_for_each(|release| upgrade(release).context(release))
}

#[test]
fn released_commands_and_flags_are_accepted() -> Result<()> {
    let lines = interface::recorded(interface::COMMANDS)?;
    let rejected = lines.iter().filter_map(|line| interface::help(Flavour::Ours, line).err());
    let rejected: Vec<_> = rejected.map(|error| error.to_string()).collect();
    ensure!(rejected.is_empty(), "{}", rejected.join("\n"));
    Ok(())
}

#[test]
fn released_routes_have_handlers() -> Result<()> {
    let rack = Rack::new("released-routes", Flavour::Ours, 1)?;
    Daemon::start_ready(&rack.hosts[0])?;
    let api = Api::of(&rack.hosts[0]);
    ensure!(!interface::has_route(&api, "DELETE /1.0")? && !interface::has_route(&api, "GET /2")?);
    for route in interface::recorded(interface::ROUTES)? {
        ensure!(interface::has_route(&api, &route)?, "{route} is missing");
    }
    rack.finish()
}

#[test]
fn released_keys_are_in_the_reference() -> Result<()> {
    let tables = fs::read_to_string(workspace().join(interface::KEY_TABLES))?;
    let mut missing = interface::recorded(interface::KEYS)?;
    missing.retain(|key| !tables.contains(&format!("`{key}`")));
    ensure!(missing.is_empty(), "{missing:?}");
    Ok(())
}

/// Starts two members, which keep the schema of the release, and then the third one.
fn upgrade(release: Release) -> Result<()> {
    let (rack, objects) = stored::unpack(release)?;
    let [first, second, third] = &rack.hosts[..] else { unreachable!("there are three hosts") };
    let daemons = [Daemon::start(first)?, Daemon::start(second)?];
    for (mut daemon, host) in daemons.into_iter().zip([first, second]) {
        daemon.wait_ready(host)?;
        cluster::check_host(host)?;
    }
    objects.check(first)?;
    get_everything(first)?;
    if !objects.have_protection() {
        check_later_features_wait(first)?;
    }
    // A follower also sends its statements to the leader.
    let follower = &rack.hosts[1 - cluster::leader(&rack, first)?];
    let round = requests::begin_round(follower, Flavour::Ours)?;
    let needs_step = ["network", "acl", "create", "upgraded"];
    if !objects.have_instances() {
        let error = format!("{:?}", follower.lxc(&needs_step));
        ensure!(error.contains("finish the upgrade"), "{error}");
        let backup = "/run/backup.db";
        first.lxc(&["cluster", "backup", backup])?;
        first.lxd(&["cluster", "restore", "--inspect", backup], "")?;
    }
    if objects.have_protection() {
        protected::fail_over(first)?;
    }

    Daemon::start_ready(third)?;
    third.lxc(&needs_step)?;
    cluster::wait_online(first, 3)?;
    ensure!(offers_push(third)?);
    requests::end_round(third, Flavour::Ours, round)?;
    cluster::check_host(third)?;
    if objects.have_protection() {
        protected::move_back(first)?;
    }
    objects.check(first)?;
    objects.change(first)?;
    rack.finish()
}

/// Checks that the features of the third release are rejected while an older member remains.
fn check_later_features_wait(first: &Host) -> Result<()> {
    ensure!(!offers_push(first)?, "an owner of the release would ignore the target of a push");
    for change in ["create fan", "set lxdbr0"] {
        let error = format!("{:?}", first.sh(&format!("lxc network {change} bridge.mode=fan")));
        ensure!(error.contains("finish the upgrade"), "{error}");
    }
    Ok(())
}

fn offers_push(host: &Host) -> Result<bool> {
    let extensions = Api::of(host).get("/1.0")?["api_extensions"].to_string();
    Ok(["copy_between_clusters", "container_push"].iter().any(|name| extensions.contains(name)))
}

/// Checks that no GET route of the present release fails with an internal error.
fn get_everything(host: &Host) -> Result<()> {
    let source = fs::read_to_string(workspace().join(interface::PATHS))?;
    for path in interface::public_paths(&source) {
        let name: fn(&str) -> &str = |collection| match collection {
            "members" => "node1",
            "networks" => BRIDGE,
            "projects" => "shop",
            "storage-pools" => POOL,
            "volumes" => "custom",
            "custom" => "data",
            _ => "web",
        };
        let (status, body) = interface::request(&Api::of(host), &format!("GET {path}"), name)?;
        ensure!(status != 500, "{path}: {body}");
    }
    Ok(())
}
