//! Tests of networks across restarts of dnsmasq, the daemon and the host.

use std::fs;

use host::network;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::lease::Machine;
use crate::network::{dnsmasqs, network};
use crate::sandbox::{inside, sh, wait_until};

#[test]
fn dnsmasq_is_restarted_after_a_crash() {
    inside("restart::dnsmasq_is_restarted_after_a_crash", |sandbox| async move {
        let config = "ipv4.address=10.81.1.1/24 ipv6.address=none";
        let bridge = network(&sandbox, "hostbr10", config);
        let running = network::create(&bridge).await.unwrap();
        let first = dnsmasqs(&bridge)[0];
        kill(Pid::from_raw(first.try_into().unwrap()), Signal::SIGKILL).unwrap();
        let restarted = || dnsmasqs(&bridge).iter().any(|pid| *pid != first);
        wait_until("another dnsmasq", restarted).await;
        let machine = Machine::new(&sandbox, "hostm10", "hostbr10");
        assert!(machine.request_lease().contains("router=10.81.1.1"));
        network::delete(&bridge, Some(running)).await.unwrap();
        assert!(dnsmasqs(&bridge).is_empty());
    });
}

#[test]
fn daemon_restart_does_not_interrupt_the_network() {
    inside("restart::daemon_restart_does_not_interrupt_the_network", |sandbox| async move {
        let config = "ipv4.address=10.82.1.1/24 ipv4.nat=true ipv6.address=none";
        let bridge = network(&sandbox, "hostbr11", config);
        let running = network::create(&bridge).await.unwrap();
        let machine = Machine::new(&sandbox, "hostm11", "hostbr11");
        let before = dnsmasqs(&bridge);
        let rules = sh("nft list table inet lxd");
        let lease = machine.request_lease();

        // This closes the daemon's end of dnsmasq's log, as when the daemon is killed.
        drop(running);
        assert_eq!(machine.request_lease(), lease);
        assert_eq!(dnsmasqs(&bridge), before);

        let running = network::start(&bridge).await.unwrap();
        let after = dnsmasqs(&bridge);
        assert_eq!(after.len(), 1);
        assert_ne!(after, before);
        assert_eq!(sh("nft list table inet lxd"), rules);
        assert_eq!(machine.request_lease(), lease);

        // Creation can be repeated after the daemon was killed before it recorded the network.
        drop(running);
        let running = network::create(&bridge).await.unwrap();
        network::delete(&bridge, Some(running)).await.unwrap();
    });
}

#[test]
fn network_is_restored_after_a_host_restart() {
    inside("restart::network_is_restored_after_a_host_restart", |sandbox| async move {
        let config = "ipv4.address=10.83.1.1/24 ipv4.nat=true ipv6.address=none";
        let bridge = network(&sandbox, "hostbr12", config);
        let running = network::create(&bridge).await.unwrap();
        let machine = Machine::new(&sandbox, "hostm12", "hostbr12");
        let lease = machine.request_lease();
        let link = sh("ip -br link show hostbr12");
        let hwaddr = link.split_whitespace().nth(2).unwrap();
        let rules = sh("nft list table inet lxd");

        network::stop(running).await.unwrap();
        sh("nft flush ruleset");
        sh("ip link del hostm12");
        fs::write("/proc/sys/net/ipv4/ip_forward", "0").unwrap();

        let running = network::start(&bridge).await.unwrap();
        machine.connect("hostbr12");
        assert!(sh("ip -br link show hostbr12").contains(hwaddr), "the hardware address is stable");
        assert_eq!(sh("nft list table inet lxd"), rules);
        assert_eq!(fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap(), "1\n");
        assert!(machine.request_lease().contains("router=10.83.1.1"), "{lease}");
        network::delete(&bridge, Some(running)).await.unwrap();
    });
}

#[test]
fn start_repairs_a_modified_bridge() {
    inside("restart::start_repairs_a_modified_bridge", |sandbox| async move {
        let config = "ipv4.address=10.84.1.1/24 ipv4.nat=true ipv6.address=none";
        let bridge = network(&sandbox, "hostbr13", config);
        let running = network::create(&bridge).await.unwrap();
        let rules = sh("nft list table inet lxd");
        drop(running);
        sh("ip addr del 10.84.1.1/24 dev hostbr13");
        sh("ip addr add 10.84.2.1/24 dev hostbr13");
        sh("ip link set hostbr13 down mtu 1300");
        sh("nft flush chain inet lxd pstrt.hostbr13");
        sh("nft add rule inet lxd in.hostbr13 drop");
        let running = network::start(&bridge).await.unwrap();
        let addresses = sh("ip -br addr show hostbr13");
        assert!(addresses.contains("10.84.1.1/24") && !addresses.contains("10.84.2.1"));
        assert!(sh("ip link show hostbr13").contains("mtu 1500"));
        assert_eq!(sh("nft list table inet lxd"), rules);
        network::delete(&bridge, Some(running)).await.unwrap();
    });
}
