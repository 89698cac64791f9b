//! Identities with real clients and containers. `tests/run sso` runs the module `sso`.

mod sso;

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster,
    flavour::{self, Flavour},
    host::Host,
    rack::Rack,
};

#[test]
fn permissions_and_revocations_apply_at_all_members() -> Result<()> {
    let rack = Rack::new("access", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;

    run(&rack.hosts[2], "permissions")?;

    // A remote fails over with its token, and gets a link without a quorum.
    cluster.daemons.remove(0).kill()?;
    cluster.daemons.remove(0).kill()?;
    let link = rack.hosts[2].sh("lxc webui dashboard: 2>&1")?;
    ensure!(link.contains("10.0.0.3:8443/ui/#login=") && link.contains("read-only"), "{link}");
    rack.finish()
}

/// Runs a script of this folder.
fn run(host: &Host, script: &str) -> Result<()> {
    let mut bash = host.command("/bin/bash")?;
    bash.args(["-c", r#". "$0/../checks.sh"; . "$0/$1.sh""#]);
    bash.arg(flavour::workspace().join("tests/tests/hosts/access")).arg(script);
    bash.env("WAIT", "60").env("DEBIAN_LXC", Flavour::Debian.program("lxc")?);
    host.stdout(&mut bash, "").map(drop)
}
