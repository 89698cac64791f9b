//! OVN networks of a cluster with three members, on the userspace datapath of Open vSwitch.

use std::{path::Path, time::Instant};

use anyhow::Result;
use tests::{
    cluster::Cluster,
    flavour::Flavour,
    host::Host,
    image,
    ovn::{self, Parent},
    rack::Rack,
};

use crate::{
    instances::wait_address,
    report::Report,
    round::{milliseconds, time_command},
    rows::Row,
};

const ROWS: &[Row] = &[Row::OvnCreate, Row::OvnDelete, Row::OvnAddress];
const TIMES: u32 = 5;
/// LXD does not choose an uplink while the cluster also has a bridge.
const UPLINK: &str = "network=UPLINK";

/// Measures single commands, if OVN is installed.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(ROWS) || !Path::new("/usr/bin/ovn-northd").exists() {
        return Ok(());
    }
    let mut rack = Rack::new(&format!("bench-ovn-{}", flavour.name()), flavour, 3)?;
    rack.expect_error("");
    let _cluster = Cluster::form(&rack)?;
    ovn::start(&rack)?;
    ovn::create_uplink(&rack.hosts, Parent::SwitchBridge)?;
    let host = &rack.hosts[0];
    image::busybox()?.import(host)?;
    // The first network connects the uplink, and the first container unpacks the image.
    host.lxc(&["network", "create", "blue", "--type=ovn", UPLINK])?;
    launch(host)?;
    for _ in 0..report.scaled(TIMES) {
        let mut time = |row, words: &[&str]| {
            settle(host)?;
            report.add(flavour, row, time_command(host, &mut host.client(flavour, words)?, "")?);
            anyhow::Ok(())
        };
        time(Row::OvnCreate, &["network", "create", "green", "--type=ovn", UPLINK])?;
        time(Row::OvnDelete, &["network", "delete", "green"])?;
        report.add(flavour, Row::OvnAddress, launch(host)?);
    }
    rack.finish()
}

/// Returns the milliseconds until a new container has its address, and deletes it.
fn launch(host: &Host) -> Result<f64> {
    settle(host)?;
    let begin = Instant::now();
    host.lxc(&["launch", "busybox", "web", "--network", "blue", "--target", &host.name])?;
    wait_address(host, "web")?;
    let took = milliseconds(begin);
    host.lxc(&["delete", "--force", "web"])?;
    Ok(took)
}

/// Waits until all hosts have applied the earlier changes.
fn settle(host: &Host) -> Result<()> {
    host.sh("ovn-nbctl --timeout=60 --wait=hv sync").map(drop)
}
