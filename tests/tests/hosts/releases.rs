//! The data directories and interfaces of the releases, as `tests/run upgrade -- --record` has stored them.

use std::fs;

use anyhow::{Context, Result, ensure};
use tests::{
    api::Api,
    cluster::{self, BRIDGE, POOL},
    daemon::{Daemon, LIMIT},
    flavour::{Flavour, workspace},
    host::Host,
    rack::Rack,
    releases::{Release, interface, protected, requests, scenarios, stored},
    wait::wait_until,
};

const PRECEDING_SCHEMA: u64 = 35;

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

/// Starts two members, which serve with the schema of the preceding release, and then the third one.
fn upgrade(release: Release) -> Result<()> {
    let (rack, objects) = stored::unpack(release)?;
    let [first, second, third] = &rack.hosts[..] else { unreachable!("there are three hosts") };
    let daemons = [Daemon::start(first)?, Daemon::start(second)?];
    if !release.is_preceding()? {
        scenarios::check_waits(first)?;
        // The third member records this when it runs the preceding release.
        let upgraded = format!("UPDATE nodes SET schema = {PRECEDING_SCHEMA} WHERE name = 'node3'");
        wait_until("the members have a quorum", LIMIT, || {
            first.lxd(&["sql", "global", &upgraded], "").ok()
        })?;
    }
    for (mut daemon, host) in daemons.into_iter().zip([first, second]) {
        daemon.wait_ready(host)?;
        cluster::check_host(host)?;
    }
    objects.check(first)?;
    get_everything(first)?;
    // A follower also sends its statements to the leader.
    let follower = &rack.hosts[1 - cluster::leader(&rack, first)?];
    let round = requests::begin_round(follower, Flavour::Ours)?;
    if !objects.have_instances() {
        let backup = "/run/backup.db";
        first.lxc(&["cluster", "backup", backup])?;
        first.lxd(&["cluster", "restore", "--inspect", backup], "")?;
    }
    if objects.have_protection() {
        protected::fail_over(first)?;
    }

    Daemon::start_ready(third)?;
    cluster::wait_online(first, 3)?;
    requests::end_round(third, Flavour::Ours, round)?;
    cluster::check_host(third)?;
    if objects.have_protection() {
        protected::move_back(first)?;
    }
    objects.check(first)?;
    objects.change(first)?;
    rack.finish()
}

/// Checks that no GET route of the present release fails with an internal error.
fn get_everything(host: &Host) -> Result<()> {
    for path in interface::present_paths()? {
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
