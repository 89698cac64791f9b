//! Hosts that cannot encrypt tunnels. `tests/run vm-networks` tests the encryption itself, which needs WireGuard in the kernel.

use anyhow::{Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    wait::wait_until,
};

use crate::partial_failures::rejects;

const REJECTED: &str = "Cannot use \"tunnel.cluster.encryption\", because";
const SWITCH_ON: &str = "network set lxdbr0 tunnel.cluster.encryption=true";

#[test]
fn encryption_is_rejected_before_anything_changes() -> Result<()> {
    let rack = without_wireguard("encryption-rejected", 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    let state = "lxc network list --format yaml; ip -oneline link | cut -d ' ' -f 1-5";
    let before = host.sh(state)?;
    let has_module = host.sh("unshare --net ip link add name probe type wireguard").is_ok();
    let reason =
        if has_module { "this host lacks" } else { "the kernel of this host has no WireGuard" };
    let create = "network create blue tunnel.cluster.encryption=true";
    for command in [SWITCH_ON, create, &format!("{create} bridge.mode=fan")] {
        rejects(host, command, &format!("{REJECTED} {reason}"))?;
    }
    rejects(host, &format!("{create} tunnel.cluster.protocol=none"), "has no tunnel")?;
    ensure!(host.sh(state)? == before);

    cluster::wait_voters(host, 3)?;
    cluster.daemons.remove(2).stop()?;
    let offline = "only be enabled while all members are online. Start or remove node3 first";
    wait_until("the stopped member is named", LIMIT, || rejects(host, SWITCH_ON, offline).ok())?;
    rack.finish()
}

#[test]
fn a_host_without_wireguard_neither_joins_nor_sends_cleartext() -> Result<()> {
    let mut rack = without_wireguard("encryption-join", 3)?;
    rack.expect_error(REJECTED);
    let _daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    let [first, second, joiner] = &rack.hosts[..] else { unreachable!("the rack has three hosts") };
    cluster::bootstrap(first)?;
    cluster::join(second, &cluster::token(first, "node2")?)?;
    let sends = || second.sh("bridge fdb show br lxdbr0 | grep 'dst 10.0.0.1'").ok();
    wait_until("the tunnel is connected", LIMIT, sends)?;

    // The API would reject the key. Members also find it after they have lost WireGuard.
    let insert = "INSERT INTO networks_config (network_id, node_id, key, value)
        SELECT id, 0, 'tunnel.cluster.encryption', 'true' FROM networks";
    first.lxd(&["sql", "global", insert], "")?;
    wait_until("the member reports the reason", LIMIT, || {
        first.sh("lxc warning list --format yaml | grep -i 'wireguard'").ok()?;
        first.sh("lxc network show lxdbr0 --target node2 | grep Unavailable").ok()
    })?;
    ensure!(sends().is_none());

    let token = cluster::token(first, "node3")?;
    let is_reported = || {
        let error = format!("{:#}", cluster::join(joiner, &token).unwrap_err());
        ensure!(error.contains(REJECTED), "{error}");
        ensure!(joiner.lxc(&["storage", "list", "--format", "csv"])?.is_empty());
        Ok(())
    };
    is_reported()?;
    // A join takes over a network with the same name.
    joiner.lxc(&["network", "create", "lxdbr0"])?;
    is_reported()?;
    rack.finish()
}

/// Returns hosts without the program `wg`, so that they cannot encrypt on any kernel.
fn without_wireguard(name: &str, count: u8) -> Result<Rack> {
    let rack = Rack::new(name, Flavour::Ours, count)?;
    for host in &rack.hosts {
        host.sh("for file in $(which wg); do mount --bind /dev/null $file; done")?;
    }
    Ok(rack)
}
