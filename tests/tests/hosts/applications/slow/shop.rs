//! The stack in `tests/shop` loses its host, and then its cluster, while a client uploads files.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster,
    failover::{FLOATING, protection},
    flavour::{self, Flavour},
    host::Host,
    offsite::{self, Repository},
    rack::Rack,
    registry::{Registry, Server},
    wait::wait_until,
};

use crate::{manual::Page, offsite_rebuild::form};

/// The query for the protection of the database.
const DATABASE: &str = "db&project=shop";
/// The published port of nginx.
const PORT: u16 = 8000;

#[test]
fn every_row_has_its_file_after_a_failover_and_after_a_restore() -> Result<()> {
    let mut rack = Rack::new("shop", Flavour::Ours, 5)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let url = Repository::create(&rack.folder.join("repository"))?.url();
    let members = &rack.hosts[..3];
    let daemons = form(members)?;
    cluster::wait_voters(&members[0], 3)?;
    offsite::add_target(&members[0], "offsite", &url, "")?;
    start_shop(&rack)?;

    // The rows that exist before a round must survive.
    protection::wait_guarded(&members[1], DATABASE)?;
    let (members, others) = rack.hosts.split_at_mut(3);
    let client = &others[0];
    let saved = while_uploading(client, || {
        let saved = wait_for_rows(client, 5)?;
        protection::wait_round(&members[1], DATABASE)?;
        members[0].power_off().map(|()| saved)
    })?;
    check(client, &saved)?;
    ensure!(!members[1].sh("lxc compose -p shop ps -f csv -c L")?.contains("node1"));

    let saved = while_uploading(client, || {
        let saved = wait_for_rows(client, saved.len() + 5)?;
        members[1].sh("lxc backup create offsite --all").map(|_| saved)
    })?;
    members[1..].iter_mut().try_for_each(Host::power_off)?;
    drop(daemons);

    let _daemons = form(&others[1..])?;
    offsite::add_target(&others[1], "offsite", &url, "")?;
    others[1].sh("lxc backup restore offsite --all")?;
    check(client, &saved)?;
    rack.finish()
}

#[test]
fn the_commands_of_the_guide_work() -> Result<()> {
    let rack = Rack::new("manual-compose", Flavour::Ours, 3)?;
    let _registry = provide_shop(&rack)?;
    let _cluster = cluster::Cluster::form(&rack)?;

    // In `dir`, each container and each snapshot is a full copy of Debian.
    let mut page = Page::named("compose")?;
    page.timeout = 600;
    page.run(&rack.hosts)?;
    rack.finish()
}

/// Gives the first host the directory `shop`, and a registry with its images.
fn provide_shop(rack: &Rack) -> Result<Registry> {
    let host = &rack.hosts[0];
    host.sh(&format!("cp -r {} ~", flavour::workspace().join("tests/shop").display()))?;

    let registry = Registry::start(rack)?;
    for server in Server::ALL {
        registry.push(server.name(), &server.image()?)?;
    }
    registry.add_remote(host, "hub").map(|()| registry)
}

/// Runs the stack on the first member, and stops the registry.
fn start_shop(rack: &Rack) -> Result<()> {
    let host = &rack.hosts[0];
    let mut registry = provide_shop(rack)?;

    host.sh("lxc protect create standard replicas.count=1 replicas.interval=10s")?;
    let up = "cd ~/shop; lxc compose up";
    host.sh(&format!("{up} --address {FLOATING} --policy standard --target node1"))?;

    registry.stop()?;
    ensure!(host.sh(up)? == format!("Stack shop is up at {FLOATING} in project shop\n"));
    Ok(())
}

fn while_uploading<T>(client: &Host, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                // Uploads fail while the shop is down.
                let _ = upload(client);
            }
        });

        let result = work();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

fn upload(client: &Host) -> Result<String> {
    client.sh(&format!("curl -fsS --max-time 5 --data contents {FLOATING}:{PORT}"))
}

/// Waits until the address answers with some rows, and returns all.
fn wait_for_rows(client: &Host, count: usize) -> Result<Vec<String>> {
    wait_until("the shop lists its rows", protection::LIMIT * 3, || {
        let rows = client.sh(&format!("curl -fsS --max-time 2 {FLOATING}:{PORT}")).ok()?;
        Some(Vec::from_iter(rows.lines().map(str::to_owned))).filter(|rows| rows.len() >= count)
    })
}

/// Checks that the shop has the saved rows, a file for each row, and accepts uploads.
fn check(client: &Host, saved: &[String]) -> Result<()> {
    let rows = wait_for_rows(client, 0)?;
    ensure!(saved.iter().all(|row| rows.contains(row)), "{saved:?} are not all in {rows:?}");

    for row in rows.iter().chain([&upload(client)?.trim().to_owned()]) {
        let file = client.sh(&format!("curl -fsS {FLOATING}:{PORT}/files/{row}"));
        ensure!(file.with_context(|| format!("read the file of {row}"))? == "contents");
    }
    Ok(())
}
