//! The OVN networks of projects in imports of Debian's LXD, in preseeds and in backups of the database.

use anyhow::{Result, ensure};
use tests::{daemon::Daemon, flavour::Flavour, ovn, rack::Rack};

use crate::import::{replace, script};

/// Creates an uplink, and a network in `default` and in the restricted project `red` that are peers.
const OBJECTS: &str = "
ovs-vsctl add-br br-up -- set bridge br-up datapath_type=netdev -- add-port br-up eth1
lxc config set network.ovn.northbound_connection tcp:10.0.0.1:6641
lxc network create UPLINK --type=physical parent=br-up ipv4.gateway=198.51.100.1/24 \\
    ipv4.ovn.ranges=198.51.100.100-198.51.100.199 ipv4.routes=203.0.113.0/24
lxc project create red -c features.networks=true -c restricted=true -c restricted.networks.uplinks=UPLINK
for acl in db web; do lxc network acl create $acl --project red; done
lxc network acl rule add db ingress action=allow source=web --project red
lxc network acl rule add web egress action=allow destination=db --project red
lxc network create lan --project red ipv4.address=10.1.0.1/24 ipv4.nat=true ipv6.address=none security.acls=web
lxc network create lan --type=ovn network=UPLINK ipv4.address=10.2.0.1/24 ipv4.nat=true ipv6.address=none
lxc network forward create lan 203.0.113.5 target_address=10.1.0.9 --project red
lxc network peer create lan shared default/lan --project red
lxc network peer create lan tenant red/lan
lxc profile device add default eth0 nic network=lan --project red
";

/// Prints the objects of [`OBJECTS`].
const SHOW: &str = "
for project in default red; do
    for key in ipv4.address security.acls volatile.network.ipv4.address; do
        echo $key=$(lxc network get lan $key --project $project)
    done
    lxc query \"/1.0/networks/lan/peers?recursion=1&project=$project\" | grep -e target_ -e status | tr -d , | sort
done
lxc network forward get lan 203.0.113.5 target_address --project red
for acl in db web; do lxc network acl show $acl --project red | grep -e source -e destination; done
lxc profile device get default eth0 network --project red
";

/// The network of a project precedes its project, and that of `default` its uplink.
const PRESEED: &str = r#"
networks:
- {name: lan, project: blue, config: {network: wan, ipv4.address: 10.1.0.1/24, ipv4.nat: "true", ipv6.address: none}}
- {name: more, type: ovn, config: {network: wan, ipv4.address: 10.1.0.1/24, ipv4.nat: "true", ipv6.address: none}}
- name: wan
  config: {ipv4.address: 10.9.0.1/24, ipv4.dhcp: "false", ipv4.ovn.ranges: 10.9.0.2-10.9.0.9, ipv6.address: none}
projects:
- {name: blue, network: lan, config: {features.networks: "true"}}
"#;

#[test]
fn the_networks_of_projects_are_imported_and_preseeded() -> Result<()> {
    let mut rack = Rack::new("ovn-import", Flavour::Debian, 1)?;
    ovn::start(&rack)?;
    let host = &rack.hosts[0];
    let lxd = Daemon::start_ready(host)?;
    script(host, OBJECTS)?;
    let before = script(host, SHOW)?;
    replace(&mut rack.hosts[0], lxd)?;

    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    script(
        host,
        "lxd import-lxd old --dry-run 2>notice || { cat notice >&2; false; }
        grep '^  ov' notice >leftovers; . ./leftovers",
    )?;
    ensure!(script(host, "ovn-nbctl lr-list; ovn-nbctl ls-list")?.is_empty());
    script(host, "lxd import-lxd old")?;
    let after = script(host, SHOW)?;
    ensure!(after == before, "{after} is not {before}");
    ensure!(script(host, "lxd import-lxd old")? == "Nothing is left to import\n");

    host.lxd(&["init", "--preseed"], PRESEED)?;
    ensure!(script(host, "ovn-nbctl lr-list")?.lines().count() == 4);
    script(
        host,
        "lxd init --dump >dump; grep 'project: blue' dump; lxd init --preseed --dry-run <dump",
    )?;

    script(
        host,
        "lxc config set core.https_address 10.0.0.1:8443
        lxc cluster enable node1
        lxc cluster backup saved
        lxc network peer delete lan shared --project red
        lxc profile device remove default eth0 --project red
        lxc network delete lan --project red
        lxd cluster restore saved --object networks/red/lan --object profiles/red/default \\
            --object network_forwards/red/lan/203.0.113.5 --object network_peers/red/lan/shared",
    )?;
    let restored = script(host, SHOW)?;
    ensure!(restored == before, "{restored} is not {before}");
    rack.finish()
}
