//! The networks of a stack, and the NICs of its services.

use compose::{Plan, Site, names, traffic};
use shared_api::config::Map;
use shared_api::networks::Network;

use crate::{Directory, line, site};

/// Returns a site with networks, each as `NAME TYPE KEY=VALUE…`.
fn site_with(networks: &[&str]) -> Site {
    let network = |text: &&str| {
        let words = Vec::from_iter(text.split(' '));
        let keys = words[2..].iter().map(|pair| pair.split_once('=').unwrap());
        Network {
            name: words[0].to_owned(),
            kind: words[1].to_owned(),
            managed: words[1] != "physical",
            config: keys.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            ..Network::default()
        }
    };
    Site { networks: Some(networks.iter().map(network).collect()), ..site() }
}

/// Returns a key of all instances, in the order of their names.
fn values<'a>(plan: &'a Plan, key: &str) -> Vec<&'a str> {
    plan.instances
        .iter()
        .map(|instance| instance.config.get(key).map_or("", String::as_str))
        .collect()
}

fn nics(plan: &Plan, index: usize) -> Vec<String> {
    let all = plan.instances[index].devices.values().filter(|device| device["type"] == "nic");
    all.map(|nic| line(nic.iter().filter(|(key, _)| *key != "type"))).collect()
}

fn error(file: &str, site: &Site) -> String {
    Directory::new(file).plan_at(site).unwrap_err().to_string()
}

#[test]
fn services_without_a_common_network_block_each_other() {
    let plan = Directory::new(
        "services:
  app: {image: a, networks: [front, back]}
  db: {image: a, networks: [back]}
  job: {image: a, network_mode: none, ports: ['80:80']}
  old: {image: a, network_mode: bridge}
  web: {image: a, networks: [front]}
networks: {front: , back: {internal: true}}",
    )
    .plan();

    let blocked = values(&plan, "security.blocked_instances");
    assert_eq!(blocked, ["old", "old,web", "", "app,db,web", "db,old"]);
    assert_eq!(nics(&plan, 0), ["dns.aliases=shop-app-1 name=eth0 network=bridge"]);
    assert_eq!(
        nics(&plan, 1),
        ["dns.aliases=shop-db-1 name=eth0 network=bridge security.internal=true"]
    );
    assert!(plan.instances[2].devices.is_empty());
    assert_eq!(plan.warnings, ["services.job.ports: ignored because of network_mode"]);
}

const JOINING: &str = "services:
  web: {image: a, container_name: site, networks: {default: {aliases: [inner]}, proxy: {aliases: [outer]}}}
networks: {proxy: {external: true}}";

#[test]
fn an_external_network_is_a_second_nic_with_its_own_aliases() {
    let plan = Directory::new(JOINING).plan();
    assert_eq!(
        nics(&plan, 0),
        [
            "dns.aliases=inner,outer,site name=eth0 network=bridge",
            "dns.aliases=outer,site dns.shared=true name=eth1 network=proxy"
        ]
    );
    assert_eq!(values(&plan, "oci.dns.interface"), ["eth0"]);
    assert!(plan.networks.shared["proxy"].is_external);
}

#[test]
fn a_tenant_only_joins_the_networks_of_its_project() {
    let tenant = |networks| Site { is_restricted: true, ..site_with(networks) };
    assert!(error(JOINING, &tenant(&[])).contains("the project has no network \"proxy\""));
    Directory::new(JOINING).plan_at(&tenant(&["proxy bridge"])).unwrap();

    assert!(error(JOINING, &site_with(&["proxy physical"])).contains("an interface of the host"));
}

#[test]
fn a_network_is_shared_by_its_name_unless_that_belongs_to_the_server() {
    let directory = Directory::new(
        "services: {web: {image: a, networks: [default, a, b]}}
networks: {a: {name: lan}, b: {name: a_very_long_name_of_a_network}}",
    );
    let shared = |networks| {
        let plan = directory.plan_at(&site_with(networks)).unwrap();
        Vec::from_iter(plan.networks.shared.into_keys())
    };

    let long = names::shared_network("a_very_long_name_of_a_network");
    assert_eq!(shared(&[]), [long.as_str(), "lan"]);
    assert_eq!(
        shared(&["lan macvlan", "shop_default bridge user.compose.shared=shop_default"]),
        [long.as_str(), "shop_default"]
    );
}

#[test]
fn the_creator_of_a_shared_network_makes_it_internal_for_all() {
    let file = "services: {db: {image: a, networks: [data]}}\nnetworks: {data: {name: data, internal: true}}";
    let created = &Directory::new(file).plan().networks.shared["data"];
    let present = format!("data bridge {}", line(&created.config));

    let joining = Directory::new(&file.replace("internal", "external"));
    let plan = joining.plan_at(&site_with(&[&present])).unwrap();
    assert!(nics(&plan, 0).iter().all(|nic| nic.ends_with("security.internal=true")), "{plan:?}");
}

const FIXED: &str = "services:
  dns: {image: a, mac_address: '02:42:AC:11:00:02', networks: {back: {ipv4_address: 172.20.0.200}}}
networks: {back: {ipam: {config: [{subnet: 'fd00::/64'}, {subnet: 172.20.0.0/24}]}}}";

#[test]
fn the_bridge_gets_the_subnet_and_does_not_assign_the_fixed_addresses() {
    let plan = Directory::new(FIXED).plan();
    assert_eq!(
        line(&plan.networks.subnet),
        "ipv4.address=172.20.0.1/24 ipv4.dhcp.ranges=172.20.0.2-172.20.0.199,172.20.0.201-172.20.0.254"
    );
    assert_eq!(
        nics(&plan, 0),
        [
            "dns.aliases=shop-dns-1 hwaddr=02:42:ac:11:00:02 ipv4.address=172.20.0.200 name=eth0 network=bridge"
        ]
    );
    assert_eq!(traffic::address(&plan.instances[0].config).unwrap(), "172.20.0.200");

    let ranged = FIXED.replace("0/24", "0/24, gateway: 172.20.0.254, ip_range: 172.20.0.64/26");
    let keys: Map = Directory::new(&ranged).plan().networks.subnet;
    assert_eq!(
        line(&keys),
        "ipv4.address=172.20.0.254/24 ipv4.dhcp.ranges=172.20.0.64-172.20.0.127"
    );
}

#[test]
fn addresses_that_a_bridge_cannot_assign_are_rejected() {
    for (old, new, wanted) in [
        ("0.200", "1.200", "cannot assign 172.20.1.200"),
        ("0.200", "0.1", "cannot assign 172.20.0.1"),
        ("0.200", "0.x", "\"172.20.0.x\" is invalid"),
        ("0/24", "0/33", "networks.back.ipam: \"172.20.0.0/33\" is invalid"),
        ("0/24", "0/24, gateway: 10.0.0.1", "the gateway is outside"),
        ("0/24", "0/24, ip_range: 10.0.0.0/24", "correct ip_range"),
        ("fd00::/64", "10.1.0.0/24", "a network has one subnet"),
    ] {
        let error = error(&FIXED.replace(old, new), &site());
        assert!(error.contains(wanted), "{error}");
    }

    let existing = site_with(&["bridge bridge ipv4.address=10.7.0.1/24"]);
    assert!(error(FIXED, &existing).contains("with the gateway 10.7.0.1/24 cannot assign"));
}

#[test]
fn the_host_mode_gets_its_default_route_from_the_lan_and_its_names_from_the_stack() {
    let file = "services: {home: {image: a, network_mode: host}}";
    assert!(error(file, &site_with(&[])).contains("lxc network create host"));

    let plan = Directory::new(file).plan_at(&site_with(&["host macvlan"])).unwrap();
    assert_eq!(
        nics(&plan, 0),
        ["dns.aliases=shop-home-1 name=eth1 network=bridge", "name=eth0 network=host"]
    );
    assert_eq!(values(&plan, "oci.dns.interface"), ["eth1"]);
}

#[test]
fn a_service_with_its_own_name_servers_has_its_neighbours_in_its_hosts() {
    let plan = Directory::new(
        "services:
  app: {image: a, dns: 192.0.2.53, extra_hosts: ['a:host-gateway', 'b=[::1]', 'c:fd00::1']}
  far: {image: a, network_mode: bridge, extra_hosts: {d: [192.0.2.1, 192.0.2.2], e: 192.0.2.3}}
  my_db: {image: a, container_name: store}",
    )
    .plan();
    assert_eq!(
        values(&plan, "oci.hosts"),
        [
            "a=host-gateway,b=::1,c=fd00::1,app=@app,my_db=@my-db,store=@my-db",
            "d=192.0.2.1,d=192.0.2.2,e=192.0.2.3",
            ""
        ]
    );

    let error = error("services: {app: {image: a, extra_hosts: ['a:1.2.3.4,b=1.2.3.4']}}", &site());
    assert!(
        error.contains("services.app.extra_hosts: \"a=1.2.3.4,b=1.2.3.4\" is invalid"),
        "{error}"
    );
}

#[test]
fn a_service_in_the_network_of_another_has_no_nic_and_follows_it() {
    let plan = Directory::new(
        "services:
  a: {image: a, network_mode: 'service:b'}
  b: {image: a, network_mode: 'container:tunnel'}
  c: {image: a, dns: 192.0.2.53}
  my_vpn: {image: a, container_name: tunnel}",
    )
    .plan();

    let names = Vec::from_iter(plan.instances.iter().map(|instance| instance.name.as_str()));
    assert_eq!(names, ["c", "my-vpn", "b", "a"]);
    assert_eq!(values(&plan, "oci.network"), ["", "", "my-vpn", "my-vpn"]);
    assert_eq!(values(&plan, "oci.hosts")[0], "c=@c,my_vpn=@my-vpn,tunnel=@my-vpn");
    assert_eq!(values(&plan, "security.blocked_instances"), [""; 4]);
    assert!(plan.instances[2..].iter().all(|dependent| dependent.devices.is_empty()));
}

#[test]
fn the_settings_of_a_shared_network_belong_to_its_provider() {
    for (keys, text) in [
        ("'service:vpn', ports: ['80:80']", "ports: the service uses the network of vpn"),
        ("'service:vpn', dns: 192.0.2.53", "dns: the service uses the network of vpn"),
        ("'service:vpn', networks: [default]", "networks: the service uses the network of vpn"),
        ("'service:missing'", "network_mode: names no service of this stack"),
        ("'container:vpn'", "network_mode: names no service of this stack"),
        ("'service:app'", "a cycle in depends_on blocks app"),
    ] {
        let file =
            format!("services: {{vpn: {{image: a}}, app: {{image: a, network_mode: {keys}}}}}");
        let error = error(&file, &site());
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn only_the_options_of_a_driver_without_an_effect_on_traffic_are_accepted() {
    let file = |option: &str| {
        let options = format!("{{driver_opts: {{com.docker.network.bridge.{option}}}}}");
        format!("services: {{app: {{image: a}}}}\nnetworks: {{default: {options}}}")
    };

    assert!(Directory::new(&file("enable_icc: true")).plan().warnings.is_empty());
    assert!(Directory::new(&file("name: br0")).plan().warnings[0].contains("name: ignored"));
    assert!(error(&file("enable_icc: 'false'"), &site()).contains("enable_icc: not supported"));
}
