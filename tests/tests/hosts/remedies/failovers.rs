//! Problems of protected instances, and outages of their members.

use anyhow::Result;
use tests::failover::protection;

use super::Scene;
use super::problem::Source::{Doctor, Local, Mail, Status, Warnings};
use super::problem::find;

pub(super) fn path_of_host(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "web", 0)?;
    scene.sh("lxc config device add web host disk source=/usr/share path=/mnt readonly=true")?;

    find(scene, Doctor, "failover-impossible", "web")?.solve(scene)
}

pub(super) fn address_of_host(scene: &mut Scene) -> Result<()> {
    let address = "tcp:10.0.0.1:80";
    launch_protected(scene, "web", 0)?;
    scene.sh(&format!(
        "lxc config device add web http proxy listen={address} connect=tcp:127.0.0.1:80"
    ))?;

    let mut problem = find(scene, Doctor, "instance-not-protected", address)?;
    problem.shows(scene, "lxc protect status", address)?;

    scene.sh("lxc config device remove web http")?;
    problem.wait_gone(scene)
}

pub(super) fn forward_of_host(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "web", 0)?;
    scene.sh("web=$(lxc config get web volatile.eth0.ipv4.address)
        lxc network forward create lxdbr0 10.0.0.50 target_address=$web")?;

    let mut problem = find(scene, Status("web"), "forward-fragile", "10.0.0.50")?;
    problem.offers("Use a floating address")?;

    scene.sh("lxc network forward set lxdbr0 10.0.0.50 floating=true")?;
    problem.wait_gone(scene)?;
    scene.sh("lxc network forward delete lxdbr0 10.0.0.50").map(drop)
}

pub(super) fn raw_key(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "web", 0)?;
    scene.sh("lxc config set web 'raw.lxc=lxc.environment = A=1'")?;

    let mut problem = find(scene, Status("web"), "not-checked", "raw.lxc")?;
    problem.offers("Test the failover")?;

    scene.sh("lxc config unset web raw.lxc")?;
    problem.wait_gone(scene)
}

pub(super) fn suspension(scene: &mut Scene) -> Result<()> {
    scene.subscribe()?;
    scene.sh("lxc protect suspend --for 1h")?;

    find(scene, Mail("Failover suspended"), "failover-suspended", "")?.solve(scene)
}

pub(super) fn outage(scene: &mut Scene) -> Result<()> {
    scene.create("web", 2)?;
    scene.sh("lxc publish web; lxc start web")?;
    scene.site.power_off(2)?;

    let instance = find(scene, Status("web"), "instance-unavailable", "It has no replicas")?;
    find(scene, Warnings, "image-unavailable", "")?.solve(scene)?;

    let mut incident = find(scene, Doctor, "member-offline", "node3")?;
    incident.shows(scene, "lxc protect status", "It has no replicas")?;
    incident.offers("lxc cluster remove")?;

    scene.site.boot(2)?;
    incident.solve(scene)?;
    instance.wait_gone(scene)?;
    scene.wait("lxc exec web -- true").map(drop)
}

/// Only a forced failover works in a suspension, so the status and the mail have to print that.
pub(super) fn outage_in_suspension(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "db", 2)?;
    launch_protected(scene, "web", 2)?;
    scene.sh("lxc protect suspend --for 1h; echo newer | lxc file push - web/newer")?;
    scene.subscribe()?;
    scene.site.power_off(2)?;

    let source = Mail("Member node3 is offline");
    let mut mail = find(scene, source, "member-offline", "because failovers were suspended")?;
    find(scene, Status("web"), "failover-waiting", "")?.solve(scene)?;

    let mut other = find(scene, Status("db"), "failover-waiting", "")?;
    other.offers("lxc protect failover db")?;
    mail.apply(scene, "lxc protect failover --member node3 --force")?;
    other.wait_gone(scene)?;
    scene.sh("lxc exec db -- true; lxc exec web -- true")?;

    mail.shows(scene, "lxc protect status", "from node3")?;
    mail.offers("lxc cluster remove")?;
    scene.site.boot(2)?;
    mail.solve(scene)?;

    for name in ["db", "web"] {
        protection::wait_delivered(scene.host(0), name)?;
    }
    find(scene, Warnings, "instance-failed-over", "acknowledge")?.solve(scene)?;
    scene.instances.push("web-rescue");
    scene.wait("lxc file pull web-rescue/newer - | grep newer; lxc protect resume").map(drop)
}

pub(super) fn lost_host(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "db", 2)?;
    launch_protected(scene, "web", 2)?;
    scene.sh(
        "lxc config set db replicas.failover=manual; lxc config set cluster.healing_threshold=600",
    )?;
    scene.wait("lxc protect status db | grep MANUAL")?;
    scene.site.power_off(2)?;

    find(scene, Status("web"), "failover-pending", "")?.solve(scene)?;

    let mut incident = find(scene, Warnings, "member-offline", "acknowledge")?;
    incident.offers("systemctl start lxd")?;
    incident.apply(scene, "lxc protect failover --member node3")?;
    incident.shows(scene, "lxc protect status", "from node3")?;
    incident.solve(scene)?;
    scene.sh("lxc exec db -- true; lxc exec web -- true")?;

    scene.site.boot(2)?;
    find(scene, Local(2), "member-removed", "")?.solve(scene)?;
    scene.sh_on(2, "lxc query /1.0/cluster | grep '\"enabled\": false'").map(drop)
}

/// Launches an instance with automatic failover, whose replica only gets its first round.
pub(super) fn launch_protected(scene: &mut Scene, name: &'static str, index: usize) -> Result<()> {
    scene.launch(name, index)?;
    scene.sh(&format!("lxc config set {name} replicas.count=1 replicas.interval=1h"))?;
    scene.wait(&format!("lxc protect status {name} | grep AUTOMATIC")).map(drop)
}
