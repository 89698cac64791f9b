//! Containers that survive the loss of their host. `faults` has the full matrix, and `bench` the times.

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use tests::{
    api::Api,
    cluster::BRIDGE,
    failover::{
        Driver, Site,
        protection::{self, LIMIT, Protection},
        records::{self, FILE, Recorder},
    },
    host::Host,
    timers::keep_real_timers,
    wait::wait_until,
};

use crate::commands::unanswered;
use crate::instances::{address, in_web, state};

/// The address of a forward at node3.
const LISTEN: &str = "192.0.2.5";
/// Keeps moving a file to the next of 1,000 directories, and records each step. A circuit takes several rounds.
const TOKEN_RING: &str = "mkdir /ring; cd /ring; mkdir $(seq 0 999); touch 0/token; at=0
    while mv $at/token $(((at + 1) % 1000)); do
        echo >>/steps; at=$(((at + 1) % 1000)); sleep 0.03
    done >/dev/null 2>&1 &";

#[test]
fn an_instance_survives_a_power_loss_and_keeps_its_newer_data() -> Result<()> {
    keep_real_timers();
    let mut site = Site::form("failover-power", 3, Driver::Btrfs)?;
    site.create(0, "web", "httpd -p 80 -h /srv")?;
    site.host(0).sh("lxc storage volume create fast data --target node1
        lxc storage volume attach fast data web /srv; lxc start web
        lxc exec web -- sh -ec 'echo hello >/srv/index.html; echo old >/file'
        lxc snapshot web first; lxc storage volume snapshot fast data early")?;
    let web = address(site.host(0), "web")?;
    let client = site.host(2);
    client.sh(&format!(
        "ip address add {LISTEN}/32 dev lo
        lxc network forward create {BRIDGE} {LISTEN} target_address={web} --target node3
        lxc config set web replicas.count=1 replicas.interval=10s"
    ))?;
    wait_page(client)?;
    // The snapshots follow the first round.
    let holder = protection::wait_round(client, "web")?.replicas.remove(0).member;
    let status = client.sh("code=0; lxc protect status --format csv || code=$?; test $code = 1")?;
    ensure!(status.contains("web") && status.contains(&holder), "{status}");
    ensure!(status.contains("AUTOMATIC"), "{status}");
    ensure!(status.contains(&format!("The forward {LISTEN} fails with")), "{status}");

    // No round can send the files that are written after the isolation.
    site.rack.isolate(0)?;
    let files = "containers/web/rootfs/file custom/default_data/file";
    site.host(0).sh(&format!("cd {} && echo newer | tee {files}", Driver::Btrfs.directory()))?;
    site.power_off(0)?;
    site.rack.restore_links()?;
    check_takeover(site.host(2), &holder, &web)?;

    site.power_on(0)?;
    let client = site.host(2);
    let lost = protection::wait_delivered(client, "web")?.snapshot;
    ensure!(lost.starts_with("lost-"), "{lost:?}");
    unanswered(site.host(0).sh("pgrep httpd"))?;
    let rescued = client.sh(&format!(
        "lxc copy --quiet web/{lost} rescue; lxc file pull --quiet rescue/file -; lxc delete rescue"
    ))?;
    ensure!(rescued == "newer\n", "{rescued}");
    let snapshot = format!("{}/custom-snapshots/default_data/{lost}", Driver::Btrfs.directory());
    ensure!(site.host(site.index(&holder)?).sh(&format!("cat {snapshot}/file"))? == "newer\n");
    check_move(&site, &holder)?;
    site.rack.finish()
}

#[test]
fn an_isolated_member_only_stops_its_protected_instances() -> Result<()> {
    let mut site = Site::form("failover-isolation", 2, Driver::Dir)?;
    site.add_witness()?;
    let owner = site.host(0);
    let holder = site.host(1);
    let web = Recorder::start(&site.rack, 7000)?;
    let plain = Recorder::start(&site.rack, 7001)?;
    site.create(0, "web", &web.writer())?;
    site.create(0, "plain", &plain.writer())?;
    owner.sh("lxc start web plain")?;
    let first = web.wait_after(Timestamp::MIN)?;
    owner.lxc(&["config", "set", "web", "replicas.count=1"])?;
    protection::wait_guarded(owner, "web")?;

    site.rack.isolate(0)?;
    let found = protection::wait(holder, "web", "a takeover", |found| found.location == "node2")?;
    let resumed = web.wait_after(found.last_failover.context("no failover is shown")?.date)?;
    ensure!(resumed.run != first.run, "the isolated member still runs the instance");
    plain.wait_after(resumed.time)?;

    site.rack.restore_links()?;
    let lost = protection::wait_delivered(holder, "web")?.snapshot;
    let written = web.records()?;
    records::check_one_writer(&written)?;
    let mut kept = records::pull(holder, &format!("web{FILE}"))?;
    ensure!(kept.contains(&first), "the replica lacks the first record");
    kept.extend(records::rescue(holder, "web", &lost)?);
    let missing = written.iter().find(|record| !kept.contains(record));
    ensure!(missing.is_none(), "{missing:?} is neither in the instance nor in {lost}");
    ensure!(records::ends(&plain.records()?).len() == 1, "the unprotected instance was restarted");
    site.rack.finish()
}

#[test]
fn an_isolated_instance_runs_until_the_suspension_ends() -> Result<()> {
    let site = Site::form("failover-suspension", 3, Driver::Dir)?;
    let owner = site.host(0);
    let web = Recorder::start(&site.rack, 7000)?;
    site.create(0, "web", &web.writer())?;
    owner.sh("lxc start web && lxc config set web replicas.count=1 boot.autorestart=true")?;
    protection::wait_guarded(owner, "web")?;

    // The second suspension shortens the lease of the first.
    owner.sh("lxc protect suspend --for 1h && lxc config set cluster.failover_time=5")?;
    let before = web.wait_after(Timestamp::MIN)?;
    owner.sh("lxc protect suspend --for 10s")?;
    site.rack.isolate(0)?;

    let found =
        protection::wait(site.host(1), "web", "a takeover", |found| found.location != "node1")?;
    let resumed = web.wait_after(found.last_failover.context("no failover is shown")?.date)?;
    ensure!(resumed.run != before.run, "the isolated member still runs the instance");

    let written = web.records()?;
    records::check_one_writer(&written)?;
    let last = written.iter().rfind(|record| record.run == before.run).context("no record")?;
    ensure!(last.time.duration_since(before.time).as_secs() >= 10, "it has stopped at {last:?}");
    site.rack.finish()
}

#[test]
fn a_replica_is_consistent_although_quiet_directories_keep_changing() -> Result<()> {
    let mut site = Site::form("failover-quiet", 3, Driver::Dir)?;
    let owner = site.host(0);
    owner.lxc(&["launch", "busybox", "web", "--target", "node1"])?;
    in_web(owner, TOKEN_RING)?;
    owner.lxc(&["config", "set", "web", "replicas.count=1", "replicas.interval=10s"])?;
    let holder = protection::wait_round(owner, "web")?.replicas.remove(0).member;

    site.power_off(0)?;
    let client = site.host(2);
    protection::wait(client, "web", "a takeover", |found| found.location == holder)?;
    let steps = wait_until("web runs", LIMIT, || in_web(client, "wc -l </steps").ok())?;
    let steps: u32 = steps.trim().parse()?;

    // The pause can fall between a step and its record.
    let possible = [steps, steps + 1].map(|step| format!("/ring/{}/token\n", step % 1000));
    let found = in_web(client, "ls /ring/*/token")?;
    ensure!(steps > 0 && possible.contains(&found), "{found:?} after {steps} steps");
    site.rack.finish()
}

/// Checks that the instance runs on the holder with its address, its replicated data and its snapshots.
fn check_takeover(client: &Host, holder: &str, web: &str) -> Result<()> {
    let found = protection::wait(client, "web", "a takeover", |found| found.location == holder)?;
    let failover = found.last_failover.context("no failover is shown")?;
    ensure!(failover.from == "node1" && failover.to == holder && failover.pending, "{failover:?}");
    wait_page(client)?;
    let list = client.lxc(&["list", "--format", "csv", "--columns", "nsL"])?;
    ensure!(list == format!("web,RUNNING,{holder}\n"), "{list}");
    ensure!(address(client, "web")? == web);
    ensure!(in_web(client, "nslookup -type=a web.lxd")?.contains(web));
    ensure!(in_web(client, "hostname; cat /file; ls /srv")? == "web\nold\nindex.html\n");
    let info = client.lxc(&["info", "web"])?;
    ensure!(info.contains("node1") && info.contains(&failover.loss.to_string()), "{info}");
    let api = Api::of(client);
    api.get("/1.0/instances/web/snapshots/first")?;
    api.get("/1.0/storage-pools/fast/volumes/custom/data/snapshots/early").map(drop)
}

/// Moves the instance to the member with its new replica, and checks that the former owner holds the next one.
fn check_move(site: &Site, owner: &str) -> Result<()> {
    let client = site.host(2);
    // A pause for a round can shorten a read, which dd would not repeat.
    in_web(client, "head -c 8388608 /dev/urandom >/large")?;
    let written = Timestamp::from_second(in_web(client, "date +%s")?.trim().parse::<i64>()? + 1)?;
    let is_fresh = |found: &Protection| found.replicated_at() > Some(written);
    let found = protection::wait(client, "web", "the replica has the file", is_fresh)?;
    let holder = site.host(site.index(&found.replicas[0].member)?);
    let before = holder.received_bytes()?;
    client.lxc(&["move", "web", "--stateless", "--target", &holder.name])?;
    let received = holder.received_bytes()? - before;
    ensure!(received < 4 << 20, "the move has sent {received} bytes");
    ensure!(state(client, "web")?["status"] == "Running");
    ensure!(in_web(client, "wc -c </large")?.trim() == (8 << 20).to_string());
    wait_page(client)?;
    let found = protection::wait_guarded(client, "web")?;
    ensure!(found.location == holder.name && found.replicas[0].member == owner, "{found:?}");
    Ok(())
}

/// Waits until the instance serves the page of its custom volume through the forward.
fn wait_page(client: &Host) -> Result<()> {
    wait_until("the forward reaches the instance", LIMIT, || {
        let page = client.sh(&format!("curl -sS --max-time 2 http://{LISTEN}/")).ok()?;
        (page == "hello\n").then_some(())
    })
}
