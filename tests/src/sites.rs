//! Two sites, `a` and `b`, of which the first replicates the project `shop` to the second.

use anyhow::Result;

use crate::{cluster, daemon::Daemon, host::Host, rack::Rack};

/// The path of the pool `data`, which has the instances of the project.
pub const POOL_PATH: &str = "/run/lxd/storage-pools/data";

/// Creates the link, to which `a` connects, and the project. Its replicator only sends on request.
const PAIRING: &str = "
    lxc cluster link create b:a --quiet | lxc cluster link create a:b --token -
    lxc project create b:shop -c replica.cluster=a
    lxc project create a:shop
    lxc profile show a:default | lxc profile edit a:default --project shop
    lxc profile device set a:default root pool=data --project shop
    lxc replicator create a:dr cluster=b schedule=@never --project shop
";

/// Makes the first two hosts of a rack the sites, each with the arguments for its pool. Starts all daemons.
pub fn form(rack: &Rack, pools: [&str; 2]) -> Result<Vec<Daemon>> {
    let daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    for (host, pool) in rack.hosts.iter().zip(pools) {
        cluster::bootstrap(host)?;
        host.sh(&format!("lxc storage create data {pool}"))?;
    }

    rack.serve_images()?;
    for host in &rack.hosts {
        add_remotes(host, &rack.hosts[0], &rack.hosts[1])?;
    }
    rack.hosts[0].sh(PAIRING).map(|_| daemons)
}

/// Lets the client of a host know two test clusters as `a` and `b`.
pub fn add_remotes(client: &Host, first: &Host, second: &Host) -> Result<()> {
    for (name, server) in [("a", first), ("b", second)] {
        let token = server.lxc(&["config", "trust", "add", "--name", &client.name, "--quiet"])?;
        client.lxc(&["remote", "add", name, token.trim()])?;
    }
    Ok(())
}

/// Runs a script whose commands use the project `shop`.
pub fn in_shop(host: &Host, script: &str) -> Result<String> {
    host.sh(&format!("lxc() {{ command lxc --project shop \"$@\"; }}; {script}"))
}
