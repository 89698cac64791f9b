//! OVN networks with real containers and traffic. Only `./tests/run ovn` runs the tests in `slow`.

mod readiness;
mod scene;
mod slow;

use anyhow::{Result, ensure};

use crate::instances::address;
use scene::Scene;

#[test]
fn instances_reach_each_other_and_the_outside_and_leave_nothing() -> Result<()> {
    let scene = Scene::with_uplink("ovn-basics", 2)?;
    scene.sh("lxc network create blue --type=ovn")?;
    scene.launch("web", "--network blue --target node1")?;
    scene.launch("db", "--network blue --target node2")?;
    scene.wait_page("web", "db.lxd", "db")?;
    scene.wait_page("db", "outside.test", "outside")?;
    // The packets have the full MTU.
    scene.wait("lxc exec db -- ping -4 -c 1 -W 1 -s 1414 web.lxd")?;

    let first = address(scene.host(0), "web")?;
    for change in ["lxc restart --force web", "lxc move web --stateless --target node2"] {
        scene.sh(change)?;
        ensure!(address(scene.host(0), "web")? == first, "{change}");
        scene.wait_page("db", &first, "web")?;
    }
    scene.wait_ports(0, 0)?;

    scene.sh("lxc delete --force web db; lxc network delete blue")?;
    scene.wait_nothing_left()?;
    scene.finish()
}
