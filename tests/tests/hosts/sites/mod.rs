//! A standby at a second site. `tests/run sites` runs the module `slow`.

mod slow;

use anyhow::{Result, ensure};
use tests::{
    daemon::Daemon,
    flavour::Flavour,
    host::Host,
    rack::Rack,
    sites::{self, in_shop},
};

use crate::commands::refused;

/// Creates the running container `web` with the volume `files`, and sends both.
const FILL: &str = "
    lxc launch demo:busybox web
    lxc storage volume create data files
    lxc storage volume attach data files web /data
    lxc exec web -- sh -c 'echo one | tee /state >/data/state'
    lxc replicator run dr
";

#[test]
fn a_switchover_moves_the_last_write_and_reverses_the_replicator() -> Result<()> {
    let (rack, _daemons) = filled("sites-switchover", ["dir", "dir"])?;
    let first = &rack.hosts[0];
    for link in ["a:b", "b:a"] {
        refused(first.lxc(&["cluster", "link", "rename", link, "new"]), "is in use")?;
    }
    refused(in_shop(first, "lxc start b:web"), "is a standby")?;
    refused(in_shop(first, "echo x | lxc file push - b:web/x"), "is a standby")?;
    refused(in_shop(first, "lxc project promote-replica b:shop"), "still leads")?;

    write(first, "a", "two")?;
    first.sh("lxc project switchover a:shop b:")?;
    assert_eq!(states(first)?, ["STOPPED", "RUNNING"]);
    assert_eq!(read(first, "b")?, "two\ntwo\n");

    write(first, "b", "three")?;
    in_shop(first, "lxc replicator run b:dr; lxc project replica-status a:shop")?;
    assert_eq!(in_shop(first, "lxc file pull a:web/state -")?, "three\n");
    rack.finish()
}

/// Returns two sites with these pools, after the first round of [`FILL`].
fn filled(name: &str, pools: [&str; 2]) -> Result<(Rack, Vec<Daemon>)> {
    let rack = rack(name, 2)?;
    let daemons = sites::form(&rack, pools)?;
    in_shop(&rack.hosts[0], FILL).map(|_| (rack, daemons))
}

fn rack(name: &str, count: u8) -> Result<Rack> {
    let mut rack = Rack::new(name, Flavour::Ours, count)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups).map(|()| rack)
}

/// Writes a text to the root disk and to the volume of `web` at a site.
fn write(client: &Host, site: &str, text: &str) -> Result<()> {
    let line = format!("lxc exec {site}:web -- sh -c 'echo {text} | tee /state >/data/state'");
    in_shop(client, &line).map(drop)
}

/// Returns the two texts of [`write`].
fn read(client: &Host, site: &str) -> Result<String> {
    in_shop(client, &format!("lxc exec {site}:web -- cat /state /data/state"))
}

/// Returns the states of `web` at both sites.
fn states(client: &Host) -> Result<Vec<String>> {
    let both = in_shop(client, "for site in a b; do lxc list $site:web -c s -f csv; done")?;
    ensure!(both.lines().count() == 2, "{both}");
    Ok(both.lines().map(str::to_owned).collect())
}
