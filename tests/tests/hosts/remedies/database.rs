//! Problems of the cluster's database and its quorum.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::{api::Api, cluster, daemon::LIMIT, wait::wait_until_with_interval};

use super::failovers::launch_protected;
use super::problem::Source::{Doctor, Local, Mail};
use super::problem::find;
use super::scene::{Scene, retry};

/// Gives the databases of a stopped daemon a disk that is small enough to fill it.
const SMALL_DISK: &str = "cd $LXD_DIR
    if ! mountpoint --quiet database; then
        mv database ~; mkdir database; mount -t tmpfs -o size=100m tmpfs database; cp -a ~/database .
    fi";
const FILL: &str = "mkdir $LXD_DIR/database/junk; ! cat /dev/zero >$LXD_DIR/database/junk/file";
const FREE: &str = "rm -r $LXD_DIR/database/junk";
const FULL: &str = "the disk of the database is full";
/// The number of writes that a member has to miss until the doctor reports it.
const LAG: usize = 1001;

pub(super) fn power_failure(scene: &mut Scene) -> Result<()> {
    scene.subscribe()?;
    for index in 0..3 {
        retry(|| scene.sh_on(index, "test -e $LXD_DIR/running"))?;
    }
    (0..3).try_for_each(|index| scene.site.power_off(index))?;
    (0..3).try_for_each(|index| scene.site.boot(index))?;

    let mut quorum = find(scene, Local(0), "no-quorum", "node2")?;
    quorum.offers("recover-from-quorum-loss")?;
    quorum.solve(scene)?;
    for index in [1, 2] {
        find(scene, Local(index), "daemon-stopped", "")?.solve(scene)?;
    }

    // The message reports an event, which has no end.
    let source = Mail("Cluster restarted after a failure");
    let mut restart = find(scene, source, "cluster-restarted", "")?;
    restart.shows(scene, "lxc cluster doctor", "No problems found")?;
    restart.close(scene)
}

/// A member that cannot write also falls behind the others.
pub(super) fn full_disk(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.sh_on(2, &format!("systemctl stop lxd; {SMALL_DISK}; systemctl start lxd"))?;
    scene.wait_online()?;
    scene.subscribe()?;
    scene.sh_on(2, FILL)?;
    write_until_member_fails(scene)?;

    let mut mail = find(scene, Mail("Member node3 is offline"), "database-failed", "")?;
    let names_cause = mail.printed.contains(FULL) && !mail.printed.contains("Check the power");
    ensure!(names_cause, "{}", mail.printed);
    mail.shows(scene, "journalctl", FULL)?;
    mail.shows(scene, "find what to delete", "database/junk")?;

    let mut disk = find(scene, Doctor, "database-disk-full", "node3")?;
    disk.shows(scene, "find what to delete", "database/junk")?;

    let api = Api::of(scene.host(0));
    for number in 0..LAG {
        api.patch("/1.0/profiles/p1", &json!({"description": number.to_string()}))?;
    }
    let mut lag = find(scene, Doctor, "database-lagging", "node3")?;
    lag.shows(scene, "journalctl", FULL)?;

    scene.sh_on(2, FREE)?;
    [mail, disk, lag].into_iter().try_for_each(|problem| problem.wait_gone(scene))
}

pub(super) fn full_disk_without_daemon(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.sh_on(2, &format!("systemctl stop lxd; {SMALL_DISK}; {FILL}"))?;

    let mut problem = find(scene, Local(2), "database-failed", FULL)?;
    problem.shows(scene, "df -h", "100%")?;

    scene.sh_on(2, FREE)?;
    problem.wait_gone(scene)?;
    find(scene, Local(2), "daemon-stopped", "")?.solve(scene)
}

pub(super) fn lost_log(scene: &mut Scene) -> Result<()> {
    scene.launch("web", 2)?;
    scene.sh_on(2, "systemctl stop lxd; rm $LXD_DIR/database/replica-*/raft.db")?;

    find(scene, Local(2), "database-failed", "gets a new copy")?.solve(scene)?;
    scene.wait_online()?;
    cluster::wait_voters(scene.host(0), 3)
}

pub(super) fn lost_majority(scene: &mut Scene) -> Result<()> {
    launch_protected(scene, "web", 0)?;
    scene.sh("echo httpd | lxc file push - web/etc/rc.local; lxc restart --force web")?;
    scene.wait("pgrep httpd; lxc protect status web | grep AUTOMATIC")?;
    (1..3).try_for_each(|index| scene.site.power_off(index))?;
    scene.wait("! pgrep httpd")?;

    let mut problem = find(scene, Doctor, "no-quorum", "1 of 3 voters")?;
    problem.apply(scene, "lxc protect keep-running")?;
    scene.wait("pgrep httpd")?;

    problem.offers("Start lxd on the members")?;
    problem.solve(scene)?;
    scene.wait("lxc profile create recovered").map(drop)
}

/// Creates the profiles `p1`, `p2` …, until they no longer fit into the files of node3.
fn write_until_member_fails(scene: &Scene) -> Result<()> {
    let api = Api::of(scene.host(0));
    let mut count = 0;

    wait_until_with_interval("node3 is offline", LIMIT, Duration::ZERO, || {
        let profile = json!({"name": format!("p{}", count + 1), "description": "x".repeat(10_000)});
        count += usize::from(api.post("/1.0/profiles", &profile).is_ok());

        let member = api.get("/1.0/cluster/members/node3").ok()?;
        (count > 0 && member["status"] == "Offline").then_some(())
    })
}
