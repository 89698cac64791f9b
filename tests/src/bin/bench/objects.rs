//! Storage pools, volumes and networks of a cluster with three members.

use anyhow::{Context, Result};
use tests::{
    cluster::{Cluster, POOL},
    flavour::Flavour,
    host::Host,
    rack::Rack,
};

use crate::{
    report::Report,
    round::time_command,
    rows::{OBJECTS, Row, VOLUMES},
};

const ROWS: &[Row] =
    &[Row::PoolCreate, Row::PoolDelete, Row::NetworkCreate, Row::NetworkDelete, Row::VolumeCopy];
const TIMES: u32 = 5;

/// Measures single commands.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(ROWS) {
        return Ok(());
    }
    let mut rack = Rack::new(&format!("bench-objects-{}", flavour.name()), flavour, 3)?;
    rack.expect_error("");
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    let times = report.scaled(TIMES);
    let mut time = |row, line: &str| {
        let took = time_command(host, host.command("/bin/sh")?.args(["-c", line]), "")?;
        report.add(flavour, row, took);
        anyhow::Ok(())
    };
    host.lxc(&["storage", "volume", "create", POOL, "v0"])?;
    let volume = host.data().join(format!("storage-pools/{POOL}/custom/default_v0"));
    let file = std::fs::File::create(volume.join("data"));
    std::io::copy(&mut std::io::Read::take(std::io::repeat(1), 100 << 20), &mut file?)
        .context("fill the volume")?;
    for number in 1..=times {
        time(Row::PoolCreate, &create("storage create p dir"))?;
        time(Row::PoolDelete, "lxc --quiet storage delete p")?;
        time(Row::NetworkCreate, &create("network create br1"))?;
        time(Row::NetworkDelete, "lxc --quiet network delete br1")?;
        let copy = format!("lxc --quiet storage volume copy {POOL}/v0 {POOL}/v{number}");
        time(Row::VolumeCopy, &copy)?;
    }
    rack.finish()
}

/// Measures lists of many objects.
pub(crate) fn lists(flavour: Flavour, report: &mut Report) -> Result<()> {
    // Creating the volumes with LXD would take an hour.
    let has_volumes = flavour != Flavour::Debian && report.includes(&[Row::VolumesList]);
    if !has_volumes && !report.includes(&[Row::PoolsList, Row::NetworksList]) {
        return Ok(());
    }
    let mut rack = Rack::new(&format!("bench-lists-{}", flavour.name()), flavour, 3)?;
    rack.expect_error("");
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    if has_volumes {
        host.lxd(&["sql", "global", "-"], &volumes(report.scaled(VOLUMES)))?;
        for _ in 0..TIMES {
            let list = &mut host.client(flavour, &["storage", "volume", "list", POOL])?;
            let took = time_command(host, list, "")?;
            report.add_at(flavour, Row::VolumesList, VOLUMES, Some(took));
        }
        host.lxd(&["sql", "global", "DELETE FROM storage_volumes"], "")?;
    }
    let mut list = |row, create: &str, words: &[&str]| {
        if !report.includes(&[row]) {
            return Ok(());
        }
        fill(host, report.scaled(OBJECTS), create)?;
        for _ in 0..TIMES {
            let took = time_command(host, &mut host.client(flavour, words)?, "")?;
            report.add_at(flavour, row, OBJECTS, Some(took));
        }
        anyhow::Ok(())
    };
    list(Row::PoolsList, "storage create p$i dir", &["storage", "list"])?;
    let network = "network create n$i ipv4.address=none ipv6.address=none";
    list(Row::NetworksList, network, &["network", "list"])?;
    rack.finish()
}

/// Creates many objects. `$i` is the number of each.
fn fill(host: &Host, count: u32, create_one: &str) -> Result<()> {
    host.sh(&format!("for i in $(seq {count}); do {}; done", create(create_one))).map(drop)
}

/// Returns SQL that inserts volumes without data.
fn volumes(count: u32) -> String {
    format!(
        "WITH RECURSIVE numbers (number) AS
            (SELECT 1 UNION ALL SELECT number + 1 FROM numbers WHERE number < {count})
        INSERT INTO storage_volumes (id, name, storage_pool_id, node_id, type, project_id)
        SELECT 1000000 + number, 'v' || number, storage_pools.id, (SELECT min(id) FROM nodes), 2, projects.id
        FROM numbers, storage_pools, projects
        WHERE storage_pools.name = '{POOL}' AND projects.name = 'default'"
    )
}

/// Returns a shell command that prepares an object on each member and then creates it. Only the last call has keys.
fn create(words: &str) -> String {
    let short: Vec<_> = words.split(' ').filter(|word| !word.contains('=')).collect();
    let short = short.join(" ");
    format!(
        "for member in node1 node2 node3; do lxc --quiet {short} --target $member; done && lxc --quiet {words}"
    )
}
