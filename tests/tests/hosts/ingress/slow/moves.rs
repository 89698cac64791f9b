//! Planned stops of backends under load, and the names of copies.

use anyhow::{Result, ensure};
use tests::daemon::LIMIT;
use tests::ingress::{INGRESS, Outcome, Scene, web};
use tests::wait::wait_until;

use crate::commands::lacks;

const URL: &str = "http://web.example.com";

/// Returns a cluster of three members with a route to the instance `web` on the second one.
fn scene(name: &str) -> Result<Scene> {
    let scene = Scene::new(name, 3)?;
    scene.launch("web", 1)?;
    scene.sh(&format!("lxc ingress route add {INGRESS} web.example.com web:80 tls=off"))?;
    scene.wait_for(URL, "version=1").map(|_| scene)
}

/// Runs a script under load. No request may fail.
#[expect(clippy::print_stderr, reason = "--no-capture shows the waits")]
fn unnoticed(scene: &Scene, script: &str) -> Result<Outcome> {
    let (_, outcome) = scene.traffic(URL).during(|| scene.sh(script))?;
    eprintln!("{script}: longest wait {:?}", outcome.longest_wait);
    outcome.check().map_err(|error| error.context(script.to_owned())).map(|()| outcome)
}

#[test]
fn a_move_and_an_evacuation_lose_no_request_and_no_data() -> Result<()> {
    let scene = scene("ingress-move")?;

    let mut posts = 0;
    for script in ["lxc move web --target node3 --stateless", "lxc cluster evacuate node3 --force"]
    {
        posts += unnoticed(&scene, script)?.posts;
    }
    ensure!(web::field(&scene.curl(URL)?, "posts")? == posts.to_string());
    lacks(scene.sh("lxc list web --columns L --format csv"), "node3")?;
    scene.finish()
}

#[test]
fn restarts_and_rebuilds_lose_no_request_with_or_without_a_health_check() -> Result<()> {
    let scene = scene("ingress-rebuild")?;
    unnoticed(&scene, "lxc restart web")?;

    scene.push("web:2", "2")?;
    let outcome = unnoticed(&scene, "lxc rebuild hub:web:2 web --force")?;
    ensure!(outcome.versions.iter().eq(["1", "2"]), "{outcome:?}");

    scene.sh("lxc config set web healthcheck.command=none")?;
    unnoticed(&scene, "lxc restart web --force")?;
    scene.finish()
}

#[test]
fn a_shared_name_resolves_to_the_copies_that_are_ready() -> Result<()> {
    let scene = Scene::new("ingress-copies", 2)?;
    scene.sh("lxc network create shop ipv4.address=10.77.0.1/24 ipv6.address=none
        lxc network create edge ipv4.address=10.78.0.1/24 ipv6.address=none
        lxc project create shop -c features.images=false --storage local --network shop
        lxc project create edge -c features.images=false --storage local --network edge
        lxc init hub:web proxy --project edge
        lxc project switch shop
        lxc launch hub:web web --target node1 --device eth0,ipv4.address=10.77.0.11
        lxc init hub:web web-2 --target node2 --device eth0,ipv4.address=10.77.0.12 \\
            --device eth0,dns.aliases=web")?;

    let resolves_to = |server: &str, expected: &str| {
        let query = format!("busybox nslookup -type=a web.lxd {server} | grep -o '10.77.0.1[12]'");
        let query = format!("echo $({query} | sort -u)");
        let is_right =
            |member| scene.member(member).sh(&query).is_ok_and(|found| found.trim() == expected);

        let everywhere = || (0..2).all(is_right).then_some(());
        wait_until(&format!("{server} returns {expected}"), LIMIT, everywhere)
    };
    resolves_to("10.77.0.1", "10.77.0.11")?;
    scene.sh("lxc start web-2")?;
    resolves_to("10.77.0.1", "10.77.0.11 10.77.0.12")?;

    // The DHCP server of the first member also knows the name, from the lease.
    scene.sh("lxc config set web healthcheck.command=false healthcheck.retries=1")?;
    resolves_to("10.77.0.1", "10.77.0.12")?;

    scene.sh("lxc config device add proxy eth1 nic network=shop dns.shared=true --project edge")?;
    resolves_to("10.78.0.1", "10.77.0.12")?;
    scene.sh("lxc stop web-2")?;
    resolves_to("10.78.0.1", "10.77.0.11 10.77.0.12")?;
    scene.finish()
}
