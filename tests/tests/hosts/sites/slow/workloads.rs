//! Stacks, machines and clusters at two sites.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::{
    cluster,
    daemon::LIMIT,
    host::Host,
    image,
    registry::{Application, Registry},
    sites::{self, in_shop},
    wait::wait_until,
};

use crate::commands::refused;
use crate::sites::{FILL, filled, rack, read, states, write};

/// A stack whose `web` only becomes healthy if it reaches `db` by its name.
const STACK: &str = r#"
name: store
services:
  db:
    image: shell
    command: [sh, -c, "touch /data/row; exec httpd -f -h /data"]
    init: true
    volumes: [rows:/data]
    ports: ["8080:80"]
  web:
    image: shell
    init: true
    depends_on: [db]
    healthcheck:
      test: [CMD, wget, -qO-, "http://db/row"]
      interval: 1s
volumes:
  rows:
"#;

#[test]
fn a_drill_tests_sealed_copies_and_its_failure_is_a_warning() -> Result<()> {
    let (rack, _daemons) = filled("sites-drill", ["btrfs size=1GiB", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let objects = "lxc list -c ns -f csv; lxc storage volume list data -f csv | grep -v snapshot";
    let before = in_shop(second, objects)?;

    let command = "grep one /data/state && echo drill >/data/state && ! ip link show eth0";
    in_shop(
        first,
        &format!(
            "lxc config set web backups.test.command='{command}' backups.test.timeout=10s; lxc replicator run dr"
        ),
    )?;
    for _ in 0..2 {
        second.sh("lxc project drill shop")?;
    }
    ensure!(second.sh("lxc project replica-status shop")?.contains("Last drill: passed"));

    write(first, "a", "damaged")?;
    in_shop(first, "lxc replicator run dr")?;
    refused(second.sh("lxc project drill shop"), "did not succeed")?;
    assert_eq!(in_shop(second, objects)?, before);

    in_shop(first, "lxc replicator run dr")?;
    for host in [first, second] {
        wait_until("the warning", LIMIT, || {
            host.sh("lxc query /1.0/warnings?recursion=1 | grep 'last drill has failed'").ok()
        })?;
        ensure!(
            in_shop(host, "lxc protect status --format json || true")?
                .contains("last drill has failed")
        );
    }
    rack.finish()
}

#[test]
fn a_stack_arrives_with_its_network_and_its_route() -> Result<()> {
    let rack = rack("sites-stack", 2)?;
    let _daemons = sites::form(&rack, ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let registry = Registry::start(&rack)?;
    registry.push("shell:latest", &Application::busybox(json!({"Cmd": ["sleep", "600"]}))?)?;
    registry.add_remote(first, "hub")?;

    // The stack gets a project that uses the profiles of `default`, and a bridge.
    std::fs::write(first.folder.join("home/compose.yaml"), STACK)?;
    first.sh(
        "cd; lxc ingress create public 10.0.0.50; lxc compose up --detach --address 10.0.0.60
        lxc compose exec -T db sh -c 'echo sold >/data/row'
        lxc ingress route create public store.test db:80 tls=off --project store
        lxc project create b:store -c replica.cluster=a
        lxc replicator create dr cluster=b --project store; lxc replicator run dr --project store",
    )?;

    refused(first.sh("lxc project switchover a:store b:"), "has no ingress")?;
    second.sh("lxc ingress create public 10.0.0.51; lxc project drill store")?;
    refused(second.sh("lxc project replica-status store"), "restricted.ingress.access")?;
    second.sh("lxc project set store restricted.ingress.access=public restricted.ingress.domains=store.test")?;
    let output = first.sh("lxc project switchover a:store b: 2>&1")?;
    ensure!(
        output.contains("store.test") && output.contains("lacks the address 10.0.0.60"),
        "{output}"
    );

    second.sh("lxc compose -p store exec -T web wget -qO- http://db/row | grep sold")?;
    for (command, url) in [
        ("true", "-H 'Host: store.test' 10.0.0.51"),
        ("lxc compose up --detach --address 10.0.0.61", "10.0.0.61:8080"),
    ] {
        first.sh(&format!("cd; lxc remote switch b; {command}; lxc remote switch local"))?;
        wait_until(url, LIMIT, || first.sh(&format!("curl -sf -m 2 {url}/row | grep sold")).ok())?;
    }

    // The other site has no say in the profile that the project shares.
    second.sh("lxc profile set default limits.processes=500 --project store")?;
    first.sh("lxc project switchover b:store a:")?;
    assert_eq!(first.lxc(&["profile", "get", "default", "limits.processes"])?.trim(), "");
    rack.finish()
}

#[test]
fn a_machine_changes_its_site_and_returns() -> Result<()> {
    let mut rack = rack("sites-machine", 2)?;
    rack.hosts.iter_mut().for_each(Host::emulate_machines);
    let _daemons = sites::form(&rack, ["dir", "btrfs size=4GiB"])?;
    let first = &rack.hosts[0];
    let image = image::machine()?;
    let files = format!("{} {}", image.metadata().display(), image.rootfs().display());
    in_shop(
        first,
        &format!(
            "lxc image import {files} --alias vm; lxc launch vm web --vm -c security.secureboot=false -d root,size=256MiB"
        ),
    )?;

    for (old, new) in [("a", "b"), ("b", "a")] {
        let run = |site: &str, line: &str| {
            wait_until(line, 3 * LIMIT, || {
                in_shop(first, &format!("lxc exec {site}:web -- sh -c '{line}'")).ok()
            })
        };
        run(old, "true")?;
        in_shop(first, &format!("lxc replicator run {old}:dr"))?;
        run(old, &format!("echo {old} >/state"))?;
        first.sh(&format!("lxc project switchover {old}:shop {new}:"))?;
        assert_eq!(run(new, "cat /state")?.trim(), old);
    }
    rack.finish()
}

#[test]
fn two_clusters_replicate_in_both_directions_while_only_one_is_reachable() -> Result<()> {
    let rack = rack("sites-clusters", 4)?;
    let _daemons = sites::form(&rack, ["dir", "dir"])?;
    let [first, second, owner, other] = &rack.hosts[..] else { anyhow::bail!("four hosts") };
    cluster::join(owner, &cluster::token(first, &owner.name)?)?;
    cluster::join(other, &cluster::token(second, &other.name)?)?;
    for host in [first, owner] {
        let outside = format!("{},{}", second.address, other.address);
        host.sh(&format!("iptables -I INPUT -s {outside} -p tcp --syn -j DROP"))?;
    }

    let fill = FILL
        .replace("busybox web", "busybox web --target node3")
        .replace("create data files", "create data files --target node3");
    in_shop(first, &format!("{fill}\nlxc replicator set dr schedule= interval=10s"))?;
    for (old, new) in [("a", "b"), ("b", "a")] {
        write(first, old, old)?;
        wait_until("a regular round", LIMIT, || {
            in_shop(first, &format!("lxc file pull {new}:web/state - | grep -x {old}")).ok()
        })?;
        write(first, old, "last")?;
        first.sh(&format!("lxc project switchover {old}:shop {new}:"))?;
        assert_eq!(read(first, new)?, "last\nlast\n");
    }
    assert_eq!(states(first)?, ["RUNNING", "STOPPED"]);
    rack.finish()
}
