//! The memory that members keep after many short-lived containers.

use anyhow::Result;
use tests::{cluster::Cluster, failover::protection, flavour::Flavour, image, rack::Rack};

use crate::{meter, report::Report, rows::Row};

const MEMBERS: u8 = 3;
const CONTAINERS: u32 = 300;
/// The number of containers among which one moves, and another gets a replica.
const CYCLE: usize = 10;
/// Seconds between the last deletion and the measurement.
const REST: u32 = 60;

/// Measures the member with the most anonymous memory.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::ChurnMemory]) {
        return Ok(());
    }

    let mut rack = Rack::new(&format!("bench-churn-{}", flavour.name()), flavour, MEMBERS)?;
    rack.expect_error("");
    let daemons = Cluster::form(&rack)?.daemons;
    image::busybox()?.import(&rack.hosts[0])?;

    for number in 0..report.scaled(CONTAINERS) {
        use_container(&rack, number as usize)?;
    }
    meter::pause(report.scaled(REST))?;

    let mut largest = 0.0;
    for daemon in &daemons {
        largest = meter::anonymous(daemon.id())?.max(largest);
    }
    report.add(flavour, Row::ChurnMemory, largest);

    rack.finish()
}

/// Launches, uses and deletes a container. The members take turns.
fn use_container(rack: &Rack, number: usize) -> Result<()> {
    let host = &rack.hosts[number % rack.hosts.len()];
    let next = &rack.hosts[(number + 1) % rack.hosts.len()];
    let name = format!("web{number}");

    host.lxc(&["launch", "busybox", &name, "--target", &host.name])?;
    host.lxc(&["exec", &name, "true"])?;
    host.lxc(&["snapshot", &name])?;

    match number % CYCLE {
        0 => {
            host.lxc(&["stop", "--force", &name])?;
            host.lxc(&["move", &name, "--target", &next.name])?;
        }
        1 => {
            host.lxc(&["config", "set", &name, "replicas.count=1"])?;
            protection::wait(host, &name, "a round ends", |found| found.replicated_at().is_some())?;
        }
        _ => {}
    }

    host.lxc(&["delete", "--force", &name]).map(drop)
}
