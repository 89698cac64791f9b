//! Rounds on links that are slow or interrupted.

use std::thread;

use anyhow::{Result, ensure};
use tests::{
    cluster,
    daemon::LIMIT,
    sites::{self, POOL_PATH, in_shop},
    wait::wait_until,
};

use crate::sites::{FILL, filled, rack};

const MIB: u64 = 1 << 20;

#[test]
fn a_round_continues_after_its_connection_was_reset() -> Result<()> {
    let (rack, _daemons) = filled("sites-resume", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let file = format!("{POOL_PATH}/custom/shop_files/large");
    in_shop(
        first,
        &format!("head -c 32M /dev/urandom >{file}; lxc replicator set dr bandwidth=4MiB"),
    )?;

    let before = second.received_bytes()?;
    let has_received = |bytes| second.received_bytes().ok().filter(|now| now - before > bytes);
    thread::scope(|scope| {
        let round = scope.spawn(|| in_shop(first, "lxc replicator run dr"));
        wait_until("half of the file", LIMIT, || has_received(16 * MIB))?;

        let rule = "INPUT -p tcp --dport 8443 -j REJECT --reject-with tcp-reset";
        second.sh(&format!("iptables -I {rule}"))?;
        wait_until("the reset", LIMIT, || {
            first.sh("ss -Ht state established dport 8443").ok().filter(String::is_empty)
        })?;
        second.sh(&format!("iptables -D {rule}"))?;
        round.join().expect("the client does not panic")
    })?;

    ensure!(has_received(42 * MIB).is_none(), "the round has begun again");
    assert_eq!(second.sh(&format!("md5sum {file}"))?, first.sh(&format!("md5sum {file}"))?);
    rack.finish()
}

#[test]
fn a_slow_round_delays_neither_replicas_nor_commands() -> Result<()> {
    let rack = rack("sites-slow-link", 3)?;
    let _daemons = sites::form(&rack, ["dir", "dir"])?;
    let [first, second, holder] = &rack.hosts[..] else { anyhow::bail!("three hosts") };
    in_shop(first, FILL)?;
    cluster::join(holder, &cluster::token(first, &holder.name)?)?;

    // This round would take half an hour.
    let before = second.received_bytes()?;
    in_shop(
        first,
        &format!(
            "head -c 32M /dev/urandom >{POOL_PATH}/custom/shop_files/large
        lxc replicator set dr bandwidth=16KiB schedule= interval=10s"
        ),
    )?;
    wait_until("the round", LIMIT, || {
        second.received_bytes().ok().filter(|now| now - before > 100_000)
    })?;

    in_shop(first, "lxc config set web replicas.count=1 replicas.interval=10s")?;
    for marker in ["first-marker", "second-marker"] {
        in_shop(first, &format!("lxc exec web -- sh -c 'echo {marker} >/data/state'"))?;
        wait_until("the replica has the marker", LIMIT, || {
            holder.sh(&format!("grep -rlx {marker} {POOL_PATH}/")).ok()
        })?;
    }
    in_shop(
        first,
        "lxc snapshot web; lxc restart web --force; lxc move web --target node3 --stateless",
    )?;
    ensure!(second.received_bytes()? - before < 8 * MIB, "the limit had no effect");

    in_shop(
        first,
        "lxc replicator delete dr; lxc replicator create dr cluster=b; lxc replicator run dr",
    )?;
    assert_eq!(second.sh(&format!("cat {POOL_PATH}/custom/shop_files/state"))?, "second-marker\n");
    rack.finish()
}
