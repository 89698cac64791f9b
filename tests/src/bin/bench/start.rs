//! The start of a member that has many networks.

use std::time::Instant;

use anyhow::Result;
use tests::{
    cluster::{BRIDGE, Cluster},
    daemon::Daemon,
    flavour::Flavour,
    rack::Rack,
};

use crate::{meter, report::Report, rows::Row};

const ROWS: &[Row] = &[Row::NetworksStart, Row::NetworksStartCpu, Row::NetworksStartMemory];

/// Measures the start after a reboot, with bridges that have tunnels, NAT, DHCP and DNS for IPv4 and IPv6.
pub(crate) fn networks(flavour: Flavour, report: &mut Report) -> Result<()> {
    for size in report.sizes(ROWS) {
        let mut rack = Rack::new("bench-start", flavour, 1)?;
        let _cluster = Cluster::form(&rack)?;
        rack.hosts[0].lxd(&["sql", "global", "-"], &insert(report.scaled(size)))?;
        rack.reboot(0)?;
        let begin = Instant::now();
        let daemon = Daemon::start_ready(&rack.hosts[0])?;
        let took = begin.elapsed().as_secs_f64() * 1000.0;
        let cpu = meter::cpu_of_host(&rack.hosts[0])? * 1000.0;
        for (row, value) in ROWS.iter().zip([took, cpu, meter::memory(daemon.id())?]) {
            report.add_at(flavour, *row, size, Some(value));
        }
        rack.finish()?;
    }
    Ok(())
}

/// Returns SQL that adds created networks. Creating hundreds through the API would take minutes.
fn insert(count: u32) -> String {
    let network = |id: u32| {
        format!(
            "INSERT INTO networks SELECT {id}, project_id, 'n{id}', '', state, type FROM networks WHERE name = '{BRIDGE}';
            INSERT INTO networks_nodes SELECT {id}, id, 1 FROM nodes;
            INSERT INTO networks_config SELECT {id}, id, 'volatile.network.ipv4.address', '10.1.{id}.200' FROM nodes;
            INSERT INTO networks_config VALUES ({id}, 0, 'ipv4.address', '10.1.{id}.1/24'), ({id}, 0, 'ipv4.nat', 'true'),
                ({id}, 0, 'ipv6.address', 'fd42:{id}::1/64'), ({id}, 0, 'ipv6.nat', 'true');\n"
        )
    };
    (1..=count).map(network).collect()
}
