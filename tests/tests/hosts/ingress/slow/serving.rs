//! The address of an ingress on its way between the members.

use std::time::Duration;

use anyhow::{Result, ensure};
use tests::{daemon::LIMIT, failover::protection, ingress::Scene, wait::wait_until};

use crate::commands::unanswered;
use crate::ingress::serving::{URL, publish};

/// The failover time of the test, and the 2 seconds that the next member may take.
const OUTAGE: Duration = Duration::from_secs(5 + 2);

#[test]
fn another_member_answers_soon_after_a_power_failure() -> Result<()> {
    let mut scene = Scene::new("ingress-power", 3)?;
    let first = scene.location()?;
    scene.sh("lxc config set cluster.failover_time=5")?;
    scene.launch("web", (first + 1) % 3)?;
    publish(&scene)?;
    scene.wait_for(URL, "instance=web")?;

    let ((), outcome) = scene.traffic(URL).during(|| {
        scene.site.power_off(first)?;
        scene.wait_for(URL, "instance=web").map(drop)
    })?;
    ensure!(outcome.longest_gap <= OUTAGE, "no answer for {:?}", outcome.longest_gap);
    scene.finish()
}

#[test]
fn a_backend_fails_over_together_with_the_address() -> Result<()> {
    let mut scene = Scene::new("ingress-together", 3)?;
    let first = scene.location()?;
    scene.launch("web", first)?;
    scene.sh("lxc config set cluster.failover_time=5
        lxc config set web replicas.count=1 replicas.interval=10s")?;
    publish(&scene)?;
    protection::wait_guarded(scene.member(first), "web")?;
    scene.wait_for(URL, "instance=web")?;

    let ((), outcome) = scene.traffic(URL).during(|| {
        scene.site.power_off(first)?;
        scene.wait_for(URL, "instance=web").map(drop)
    })?;
    ensure!(outcome.longest_gap <= OUTAGE, "no answer for {:?}", outcome.longest_gap);
    scene.finish()
}

#[test]
fn an_evacuation_and_a_shutdown_hand_the_address_over() -> Result<()> {
    let scene = Scene::new("ingress-handover", 3)?;
    let first = scene.member(scene.location()?);
    let has_proxy = "ss -Hltn sport = :80 | grep LISTEN";

    first.sh(&format!("lxc cluster evacuate {} --force", first.name))?;
    wait_until("the former proxy ends", LIMIT, || unanswered(first.sh(has_proxy)).ok())?;
    let second = wait_until("another member has the address", LIMIT, || scene.location().ok())?;
    ensure!(scene.member(second).name != first.name);

    // The address does not follow its backend.
    let third = (0..3).find(|index| *index != second && scene.member(*index).name != first.name);
    let third = third.expect("there are three members");
    scene.launch("web", third)?;
    publish(&scene)?;
    scene.wait_for(URL, "instance=web")?;
    ensure!(scene.location()? == second);

    scene.member(second).sh("lxd shutdown")?;
    scene.wait_for(URL, "instance=web")?;
    ensure!(scene.location()? == third);
    unanswered(scene.member(second).sh(has_proxy))?;
    scene.finish()
}
