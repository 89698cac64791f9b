//! A thousand instances, some of them running, on ten members.

use anyhow::{Context, Result};
use tests::{
    cluster::{self, Cluster},
    flavour::Flavour,
    image,
    rack::Rack,
};

use crate::{
    report::Report,
    round::time_command,
    rows::{INSTANCES, Row},
};

const MEMBERS: u8 = 10;
const LISTS: u32 = 5;
/// Number of instances that run.
const RUNNING: u32 = 50;

/// Measures `lxc list` of all instances, before and directly after a member has become unreachable.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::SpreadListCut]) {
        return Ok(());
    }
    let mut rack = Rack::new(&format!("bench-spread-{}", flavour.name()), flavour, MEMBERS)?;
    rack.expect_error("");
    let cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    image::busybox()?.import(host)?;
    host.lxc(&["network", "set", cluster::BRIDGE, "ipv4.address=10.158.0.1/20"])?;
    let stopped = report.scaled(INSTANCES - RUNNING);
    let running = report.scaled(RUNNING);
    host.sh(&format!(
        "seq {stopped} | xargs -P8 -I{{}} lxc init --quiet busybox stopped{{}} &&
        seq {running} | xargs -P8 -I{{}} lxc launch --quiet busybox running{{}}"
    ))?;
    let list = || time_command(host, &mut host.client(flavour, &["list"])?, "");
    for _ in 0..LISTS {
        report.add_plain(Row::SpreadListCut, INSTANCES, list()?);
    }
    let leader = cluster::leader(&rack, host)?;
    let other = (1..rack.hosts.len()).find(|index| *index != leader);
    rack.isolate(other.context("there are ten members")?)?;
    for _ in 0..LISTS {
        report.add_at(flavour, Row::SpreadListCut, INSTANCES, Some(list()?));
    }
    rack.restore_links()?;
    drop(cluster);
    rack.finish()
}
