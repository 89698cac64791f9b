//! Changes that were made by hand or by another writer.

use host::network::ovn::Error;

use super::Central;
use super::example::{self, BLUE, port};
use crate::sandbox::inside;

const CHANGES: [&str; 16] = [
    "lsp-del lxd-net2-instance-11-eth0",
    "lsp-set-enabled lxd-net2-instance-11-eth0 disabled",
    "lsp-set-type lxd-net2-instance-11-eth0 localport",
    "lsp-add lxd-net2-ls-int extra",
    "lr-del lxd-net2-lr",
    "lr-route-add lxd-net2-lr 10.0.0.0/8 10.88.0.12",
    "lr-nat-del lxd-net2-lr -- lr-policy-del lxd-net3-lr",
    "acl-add lxd_net2 to-lport 1000 ip allow",
    "pg-set-ports lxd_acl1 lxd-net3-instance-13-eth0",
    "pg-del lxd_acl1_net2 -- pg-add lxd_acl1_net2",
    "ha-chassis-group-add-chassis lxd-net2 h9 32767",
    "lrp-set-gateway-chassis lxd-net2-lr-lrp-int h9",
    "--all destroy DHCP_Options -- --all destroy DNS -- --all destroy Load_Balancer",
    "create Logical_Router name=lxd-net2-lr -- create Logical_Switch name=lxd-net2-ls-int",
    "set Logical_Router lxd-net3-lr name=renamed external_ids={}",
    "set Address_Set lxd_net2_routes_ip4 addresses=0.0.0.0/0",
];

/// Returns the state of the networks, without UUIDs.
fn state(central: &Central) -> (usize, Vec<Vec<String>>) {
    let tables = [
        ("Logical_Router", "name,external_ids"),
        ("Logical_Switch_Port", "name,type,enabled,addresses"),
        ("Address_Set", "name,addresses"),
        ("Port_Group", "name,ports,acls,external_ids"),
        ("Logical_Switch", "name,ports,load_balancer,dns_records"),
    ];
    (central.count(), tables.map(|(table, columns)| central.rows(table, columns)).into())
}

#[test]
fn changes_by_hand_are_repaired() {
    inside("northbound::repairs::changes_by_hand_are_repaired", |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let topology = example::topology();
        central.apply(&topology).await;
        let expected = state(&central);
        for change in CHANGES {
            central.nbctl(change);
            assert!(central.apply(&topology).await, "{change}");
            assert_eq!(state(&central), expected, "{change}");
        }
        central.nbctl("set Logical_Switch_Port lxd-net2-instance-11-eth0 up=true");
        assert!(!central.apply(&topology).await);
    });
}

#[test]
fn rows_with_the_same_names_are_adopted() {
    inside("northbound::repairs::rows_with_the_same_names_are_adopted", |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let name = "lxd-net2-instance-11-eth0";
        central.nbctl(&format!(
            "ls-add lxd-net2-ls-int -- ls-add foreign -- lsp-add foreign {name} -- ha-chassis-group-add lxd-net2"
        ));
        let uuids = || {
            central.nbctl(&format!(
                "get Logical_Switch lxd-net2-ls-int _uuid -- get Logical_Switch_Port {name} _uuid"
            ))
        };
        let before = uuids();
        let mut topology = example::topology();
        central.apply(&topology).await;
        assert_eq!(uuids(), before);
        assert!(central.nbctl(&format!("lsp-get-ls {name}")).contains("lxd-net2-ls-int"));
        assert_eq!(central.nbctl("lsp-list foreign"), "");
        topology.networks.clear();
        central.apply(&topology).await;
        assert_eq!(central.count(), 1);
    });
}

#[test]
fn the_slower_of_two_writers_changes_nothing() {
    let name = "northbound::repairs::the_slower_of_two_writers_changes_nothing";
    inside(name, |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let northbound = &central.northbound;
        let with = |instance| {
            let mut topology = example::topology();
            topology.networks[BLUE].ports.push(port(88, instance));
            topology
        };
        // In the first round, the database is still empty.
        for round in 1..=5 {
            let present = northbound.read().await.unwrap();
            let instances = [20 + round, 30 + round];
            let [one, other] = instances.map(with);
            let results =
                tokio::join!(northbound.write(&present, &one), northbound.write(&present, &other));
            let winner = match results {
                (Ok(true), Err(Error::Conflict)) => one,
                (Err(Error::Conflict), Ok(true)) => other,
                results => panic!("{results:?}"),
            };
            assert!(!central.apply(&winner).await);
        }
        let present = northbound.read().await.unwrap();
        central.nbctl("ls-del lxd-net2-ls-int");
        assert!(matches!(northbound.write(&present, &with(40)).await, Err(Error::Conflict)));
    });
}

#[test]
fn rejected_change_is_reported_with_its_reason() {
    let name = "northbound::repairs::rejected_change_is_reported_with_its_reason";
    inside(name, |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let mut topology = example::topology();
        central.apply(&topology).await;
        central.nbctl(
        "lr-add foreign -- lrp-add foreign port 02:00:00:00:00:01 10.0.0.1/24 \
        -- --id=@group get HA_Chassis_Group lxd-net2 -- set Logical_Router_Port port ha_chassis_group=@group",
        );
        topology.networks.clear();
        let present = central.northbound.read().await.unwrap();
        let text = central.northbound.write(&present, &topology).await.unwrap_err().to_string();
        assert!(
            text.starts_with("Failed to change") && text.contains("HA_Chassis_Group"),
            "{text}"
        );
        assert_eq!(central.northbound.read().await.unwrap(), present);
    });
}
