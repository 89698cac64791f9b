//! Changes by hand, interrupted creations, and members that join or leave.

use anyhow::{Result, ensure};
use tests::{
    cluster,
    daemon::Daemon,
    flavour::Flavour,
    ovn::{self, OUTSIDE},
    tasks::run_task,
};

use super::BLUE;
use crate::commands::lacks;
use crate::ovn::scene::{Scene, retry};

#[test]
fn changes_by_hand_are_repaired() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-repairs", 2)?;
    scene.sh(BLUE)?;
    scene.launch("web", "--network blue --target node1")?;
    scene.launch("db", "--network blue --target node2")?;
    scene.wait_page("web", "db.lxd", "db")?;
    // A restarted daemon has to know the ports of its running containers.
    scene.site.daemons[1].take().map(Daemon::stop).transpose()?;
    scene.site.daemons[1] = Some(Daemon::start_ready(scene.host(1))?);

    scene.sh("ovn-nbctl ls-add foreign -- --all destroy Logical_Router -- --all destroy DNS")?;
    for host in &scene.site.rack.hosts {
        host.sh("ovs-vsctl del-br $(ovs-vsctl port-to-br eth1) \
            -- remove open_vswitch . external_ids ovn-bridge-mappings \
            -- del-port $(ovs-vsctl --bare --columns=name find Interface 'external_ids:iface-id!=x')")?;
    }
    scene.wait("ovn-nbctl lr-list | grep lxd-net")?;
    scene.wait_ports(0, 1)?;
    scene.wait_ports(1, 1)?;
    scene.wait_page("web", "db.lxd", "db")?;
    scene.wait_page("db", OUTSIDE[0], "outside")?;
    scene.sh("ovn-nbctl ls-list | grep foreign")?;
    scene.finish()
}

#[test]
fn interrupted_creation_is_completed() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-interrupted", 2)?;
    for (name, failpoint) in [("stored", "object: stored"), ("applied", "object: applied")] {
        scene.site.daemons[0].take().map(Daemon::stop).transpose()?;
        let mut daemon = Daemon::start_failing(scene.host(0), failpoint)?;
        ensure!(scene.sh(&format!("lxc network create {name} --type=ovn")).is_err());
        daemon.wait_end()?;
        scene.site.daemons[0] = Some(Daemon::start_ready(scene.host(0))?);
        scene.wait(&format!("lxc network show {name} | grep 'status: Created'"))?;
        scene.launch(name, &format!("--network {name} --target node2"))?;
        scene.wait_page(name, OUTSIDE[0], "outside")?;
    }
    scene.sh(
        "lxc delete --force stored applied; lxc network delete stored; lxc network delete applied",
    )?;
    scene.wait_nothing_left()?;
    scene.finish()
}

#[test]
fn members_join_and_leave_a_cluster_with_networks() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-join", 1)?;
    scene.sh(BLUE)?;
    scene.launch("web", "--network blue")?;
    scene.site.rack.add(Flavour::Ours)?;
    let joiner = scene.host(1);
    let _daemon = Daemon::start_ready(joiner)?;
    let token = cluster::token(scene.host(0), "node2")?;
    let parent =
        r#""member_config":[{"entity":"network","name":"UPLINK","key":"parent","value":"eth1"},"#;
    let preseed = cluster::join_preseed(&joiner.endpoint(), &token);
    let preseed = preseed.replace(r#""member_config":["#, parent);
    let error = format!("{:?}", joiner.lxd(&["init", "--preseed"], &preseed));
    ensure!(error.contains("Open vSwitch does not answer"), "{error}");

    ovn::start_host(scene.site.rack.switch(), joiner)?;
    joiner.lxd(&["init", "--preseed"], &preseed)?;
    scene.launch("db", "--network blue --target node2")?;
    scene.wait_page("db", "web.lxd", "web")?;
    scene.wait("ovn-nbctl list HA_Chassis | grep node2")?;
    scene.wait_page("db", OUTSIDE[0], "outside")?;

    scene.sh("lxc delete --force db; lxc cluster remove node2")?;
    retry(|| lacks(scene.sh("ovn-nbctl list HA_Chassis"), "node2"))?;
    retry(|| joiner.sh("! ovs-vsctl port-to-br eth1"))?;
    scene.wait_page("web", OUTSIDE[0], "outside")?;
    scene.finish()
}

#[test]
fn a_cluster_from_a_backup_leaves_the_rows_alone_until_it_takes_them_over() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-copy", 1)?;
    scene.sh("lxc network create blue --type=ovn; lxc cluster backup /run/lxd/cluster.db")?;
    scene.sh("lxc network create newer --type=ovn")?;
    scene.site.daemons[0].take().map(Daemon::stop).transpose()?;

    scene.site.rack.add(Flavour::Ours)?;
    let copy = scene.host(1);
    ovn::start_host(scene.site.rack.switch(), copy)?;
    std::fs::copy(scene.host(0).data().join("cluster.db"), copy.data().join("cluster.db"))?;
    copy.sh(
        "echo yes | lxd cluster restore /run/lxd/cluster.db --member node1 --address 10.0.0.2",
    )?;
    let _daemon = Daemon::start_ready(copy)?;
    lacks(copy.sh("lxc config set user.note copy; lxc config show"), "volatile")?;

    run_task(copy, "ovn-repair")?;
    ensure!(scene.sh("ovn-nbctl lr-list")?.lines().count() == 2);
    let command = retry(|| {
        run_task(copy, "warnings")?;
        copy.sh("lxc cluster doctor | grep -m 1 -o 'ovn-nbctl destroy .*'")
    })?;

    scene.sh(&command)?;
    run_task(copy, "ovn-repair")?;
    ensure!(scene.sh("ovn-nbctl lr-list")?.lines().count() == 1);
    scene.finish()
}
