//! Problems of members, their connections and their daemons.

use anyhow::Result;

use super::Scene;
use super::problem::Source::{Doctor, Local};
use super::problem::find;

const CLOCK: &str = "LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' FAKETIME=+1m FAKETIME_DONT_FAKE_MONOTONIC=1";
const NEXT_RELEASE: &str = "LXD_NEXT_RELEASE=1";

pub(super) fn cut_link(scene: &mut Scene) -> Result<()> {
    scene.site.rack.cut_one_way(2, 1)?;

    let mut problem = find(scene, Doctor, "connection-failed", "node3 cannot connect to node2")?;
    problem.shows(scene, "curl", "curl: (28)")?;

    scene.site.rack.restore_links()?;
    problem.wait_gone(scene)
}

pub(super) fn blocked_port(scene: &mut Scene) -> Result<()> {
    let rule = "tcp dport 8443 drop";
    let chain = format!("chain in {{ type filter hook input priority 0; {rule}; }}");
    scene.launch("web", 2)?;
    scene.sh_on(2, &format!("nft 'table inet own {{ {chain}; }}'"))?;

    let mut problem = find(scene, Doctor, "member-unreachable", "node3")?;
    problem.shows(scene, "nft list ruleset", rule)?;

    scene.sh_on(2, "nft delete table inet own")?;
    problem.wait_gone(scene)
}

pub(super) fn evacuation(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 1)?;
    scene.sh("lxc cluster evacuate node2 --force")?;

    find(scene, Doctor, "member-evacuated", "node2")?.solve(scene)?;
    scene.sh("lxc list web -f csv -c sL | grep RUNNING,node2").map(drop)
}

pub(super) fn taken_port(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.sh_on(
        2,
        "systemctl stop lxd
        busybox httpd -f -p 10.0.0.3:8443 >/dev/null 2>&1 & echo $! >intruder",
    )?;

    let mut problem = find(scene, Local(2), "address-unavailable", "Another program")?;
    problem.shows(scene, "ss -tlnp", "busybox")?;
    scene.sh_on(2, "kill $(cat intruder)")?;
    problem.wait_gone(scene)?;

    find(scene, Local(2), "daemon-stopped", "")?.solve(scene)?;
    let mut running = find(scene, Local(2), "not-checked", "The daemon runs")?;
    running.shows(scene, "lxc cluster doctor", "No problems found")?;
    running.close(scene)
}

pub(super) fn wrong_clock(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.restart_with(2, "clock", CLOCK)?;

    find(scene, Doctor, "clock-skewed", "node3")?.solve(scene)
}

pub(super) fn partial_upgrade(scene: &mut Scene) -> Result<()> {
    scene.restart_with(2, "release", NEXT_RELEASE)?;
    let mut problem = find(scene, Doctor, "member-outdated", "node2 runs")?;
    problem.offers("On node2, install the package")?;

    for index in [1, 0] {
        scene.wait_online()?;
        scene.restart_with(index, "release", NEXT_RELEASE)?;
    }

    scene.wait_online()?;
    problem.wait_gone(scene)
}

pub(super) fn changed_address(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.sh_on(
        2,
        "systemctl stop lxd; echo s/10.0.0.3:/10.0.0.13:/ >edits
        ip address delete 10.0.0.3/24 dev eth0; ip address add 10.0.0.13/24 dev eth0",
    )?;

    find(scene, Local(2), "address-unavailable", "does not have the address")?.solve(scene)?;
    find(scene, Local(2), "daemon-stopped", "")?.solve(scene)?;
    scene.wait_online()
}
