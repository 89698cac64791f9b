//! ACLs, forwards, load balancers, peers, and the networks of projects.

use anyhow::Result;

use super::BLUE;
use crate::instances::address;
use crate::ovn::scene::Scene;

#[test]
fn acls_forwards_load_balancers_and_peers_direct_traffic() -> Result<()> {
    let scene = Scene::with_uplink("ovn-traffic", 2)?;
    scene.sh(BLUE)?;
    scene.sh("lxc network create green --type=ovn ipv4.address=10.89.0.1/24 ipv4.nat=true ipv6.address=none")?;
    scene.launch("web", "--network blue --target node1")?;
    scene.launch("db", "--network blue --target node2")?;
    scene.launch("peer", "--network green --target node1")?;
    let [web, db] = [address(scene.host(0), "web")?, address(scene.host(0), "db")?];
    check_listeners(&scene, &web, &db)?;

    scene.wait_page("peer", "outside.test", "outside")?;
    scene.sh("lxc network peer create blue to-green green")?;
    scene.wait_no_page("peer", &db)?;
    scene.sh("lxc network peer create green to-blue blue")?;
    scene.wait_page("peer", &db, "db")?;

    check_acls(&scene, &db)?;
    scene.sh("lxc network peer delete green to-blue")?;
    scene.wait_no_page("peer", &web)?;
    scene.sh(
        "lxc delete --force web db peer; lxc network acl delete db; lxc network acl delete web
        lxc network peer delete blue to-green; lxc network delete green; lxc network delete blue",
    )?;
    scene.wait_nothing_left()?;
    scene.finish()
}

#[test]
fn projects_with_the_same_subnet_are_isolated() -> Result<()> {
    let scene = Scene::with_uplink("ovn-projects", 2)?;
    for project in ["one", "two"] {
        scene.sh(&format!(
            "lxc project create {project} -c features.networks=true -c features.images=false
            lxc profile device add default root disk pool=local path=/ --project {project}
            {BLUE} --project {project}
            lxc profile device add default eth0 nic network=blue --project {project}"
        ))?;
        let options = format!("--project={project} --device eth0,ipv4.address=10.88.0");
        scene.launch(project, &format!("{options}.10 --target node1"))?;
        scene.launch("client", &format!("{options}.11 --target node2"))?;
    }
    for project in ["one", "two"] {
        let client = format!("--project {project} client");
        scene.wait_page(&client, "10.88.0.10", project)?;
        scene.wait_page(&client, &format!("{project}.lxd"), project)?;
        scene.wait_page(&client, "outside.test", "outside")?;
    }
    scene.sh("lxc delete --force --project two two")?;
    scene.wait_no_page("--project two client", "10.88.0.10")?;
    scene.wait_no_page("--project two client", "one.lxd")?;
    scene.wait_page("--project one client", "10.88.0.10", "one")?;
    scene.finish()
}

fn check_listeners(scene: &Scene, web: &str, db: &str) -> Result<()> {
    scene.sh(&format!(
        "lxc network forward create blue 203.0.113.5 target_address={web}
        lxc network forward port add blue 203.0.113.5 tcp 8080 {db} 80
        lxc network load-balancer create blue 203.0.113.6
        lxc network load-balancer backend add blue 203.0.113.6 web {web} 80
        lxc network load-balancer backend add blue 203.0.113.6 db {db} 80
        lxc network load-balancer port add blue 203.0.113.6 tcp 80 web,db"
    ))?;
    scene.wait_page_from_outside("203.0.113.5", "web")?;
    scene.wait_page_from_outside("203.0.113.5:8080", "db")?;
    scene.wait_page("web", "203.0.113.5:8080", "db")?;
    scene.wait_page_from_outside("203.0.113.6", "web")?;
    scene.wait_page_from_outside("203.0.113.6", "db")
}

/// Admits only the members of one ACL to `db`, and then also the peer.
fn check_acls(scene: &Scene, db: &str) -> Result<()> {
    scene.sh(
        "lxc network acl create web; lxc network acl create db
        lxc network acl rule add web egress action=allow
        lxc network acl rule add web ingress action=allow source=@external
        lxc network acl rule add db ingress action=allow source=web protocol=tcp destination_port=80 state=logged
        lxc config device set db eth0 security.acls=db",
    )?;
    scene.wait_no_page("peer", db)?;
    scene.wait_no_page("web", db)?;
    scene.wait_no_page("db", "outside.test")?;
    scene.sh("lxc config device set web eth0 security.acls=web")?;
    scene.wait_page("web", db, "db")?;
    // The log is on the other member.
    scene.wait(&format!(
        "lxc network acl show-log db | grep '\"dst\":\"{db}\"' | grep '\"action\":\"allow\"'"
    ))?;
    scene.wait_no_page("peer", db)?;
    scene.sh("lxc network acl rule add db ingress action=allow source=@blue/to-green
        lxc network acl rule add db egress action=allow destination=@external")?;
    scene.wait_page("peer", db, "db")?;
    scene.wait_page("db", "outside.test", "outside")?;
    scene.wait_no_page("db", "web.lxd")?;
    scene.sh("lxc network acl rule remove db ingress source=@blue/to-green").map(drop)
}
