//! A standby behind a link of 20 Mbit/s with a round trip of 50 ms.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use serde_json::json;
use tests::{
    daemon::LIMIT,
    faults::delay::Delay,
    flavour::Flavour,
    host::Host,
    rack::Rack,
    registry::{Application, Registry},
    sites::{self, POOL_PATH, in_shop},
    wait::wait_until_with_interval,
};

use crate::{meter::pause, report::Report, rows::Row, ssh};

const ROUNDS: [Row; 4] = [
    Row::SecondSiteBytes,
    Row::SecondSiteBytesBack,
    Row::SecondSiteRound,
    Row::SecondSiteRoundLink,
];
const POOL: &str = "btrfs size=6GiB";
const BYTES_PER_SECOND: f64 = 20e6 / 8.0;
const ONE_WAY: Duration = Duration::from_millis(25);
/// The megabytes of the volume, and of a change.
const SIZE: u32 = 1000;
const CHANGED: u32 = 10;
/// The seconds for which the age is watched.
const WATCH: u32 = 60;
const POLL: Duration = Duration::from_millis(100);

/// A stack whose `db` serves its volume.
const STACK: &str = r#"
name: store
services:
  db:
    image: shell
    command: [httpd, -f, -h, /data]
    init: true
    volumes: [rows:/data]
  web:
    image: shell
    init: true
    depends_on: [db]
volumes:
  rows:
"#;
/// Commits 20 kB and the time ten times a second, until the file `end` exists.
const DATABASE: &str = r#"
    sqlite3 rows.db 'PRAGMA journal_mode=WAL; CREATE TABLE rows (bytes)'
    while [ ! -e end ]; do
        echo 'INSERT INTO rows VALUES (randomblob(20000));'
        date +%s.%N >time.new; mv time.new time; sleep 0.1
    done | sqlite3 rows.db
"#;

pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    for places in report.sizes(&ROUNDS) {
        rounds(flavour, places, report)?;
    }
    if report.includes(&[Row::SecondSiteAge, Row::SecondSiteOutage]) {
        stack(flavour, report)?;
    }
    Ok(())
}

/// Measures rounds after changes at a number of random places in a large file.
fn rounds(flavour: Flavour, places: u32, report: &mut Report) -> Result<()> {
    let rack = Rack::new("bench-sites", flavour, 2)?;
    let _daemons = sites::form(&rack, [POOL; 2])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let size = report.scaled(SIZE);
    let volume = format!("{POOL_PATH}/custom/shop_files");
    let rsync = format!(
        "rsync -aHAX --fsync --rsh '{}' {volume}/ {}:{POOL_PATH}/plain",
        ssh::start(&rack)?,
        second.address
    );
    let bytes = 1_000_000 * CHANGED / places;
    let change = format!(
        "for block in $(shuf -i 0-{} -n {places}); do
            dd if=/dev/urandom of={volume}/large bs={bytes} seek=$block count=1 conv=notrunc iflag=fullblock status=none
        done; sync -f {volume}",
        size * places / CHANGED - 1
    );

    in_shop(
        first,
        &format!(
            "lxc storage volume create data files; head -c {size}MB /dev/urandom >{volume}/large
        lxc replicator run dr; {rsync}"
        ),
    )?;
    let _delays = slow_down(&rack)?;

    first.sh(&change)?;
    let ours = transfer(second, || in_shop(first, "lxc replicator run dr"))?;
    let plain = transfer(second, || first.sh(&rsync))?;
    report.add_at(flavour, Row::SecondSiteBytes, places, Some(ours.megabytes));
    report.add_plain(Row::SecondSiteBytes, places, plain.megabytes);
    for (row, seconds) in [
        (Row::SecondSiteRound, plain.seconds),
        (Row::SecondSiteRoundLink, 1e6 * f64::from(CHANGED) / BYTES_PER_SECOND),
    ] {
        report.add_at(flavour, row, places, Some(ours.seconds));
        report.add_plain(row, places, seconds);
    }

    second.sh(&format!("lxc project promote-replica shop --force; {change}"))?;
    first.sh("lxc project demote-replica shop")?;
    let back = transfer(first, || in_shop(second, "lxc replicator run dr"))?;
    report.add_at(flavour, Row::SecondSiteBytesBack, places, Some(back.megabytes));
    rack.finish()
}

/// Measures the age of a stack's copy while its database grows, and then its switchover.
fn stack(flavour: Flavour, report: &mut Report) -> Result<()> {
    let mut rack = Rack::new("bench-sites-stack", flavour, 2)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _daemons = sites::form(&rack, [POOL; 2])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let registry = Registry::start(&rack)?;
    registry.push("shell:latest", &Application::busybox(json!({"Cmd": ["sleep", "3600"]}))?)?;
    registry.add_remote(first, "hub")?;

    fs::write(first.folder.join("home/compose.yaml"), STACK)?;
    let in_volume = format!("cd {POOL_PATH}/custom/shop_*rows");
    in_shop(
        first,
        &format!(
            "cd; lxc compose up --detach; {in_volume}; date +%s.%N >time
        lxc replicator run dr; lxc replicator set dr schedule= interval=10s"
        ),
    )?;
    let _delays = slow_down(&rack)?;

    let age = thread::scope(|scope| {
        let database = scope.spawn(|| first.sh(&format!("{in_volume}; {DATABASE}")));
        let age =
            pause(report.scaled(WATCH) / 4).and_then(|()| greatest_age(second, &in_volume, report));
        first.sh(&format!("{in_volume}; touch end"))?;
        database.join().expect("the database does not panic").and(age)
    })?;
    report.add(flavour, Row::SecondSiteAge, age);

    let ask =
        |host: &Host| in_shop(host, "lxc compose -p store exec -T web wget -qO- http://db/time");
    let outage = thread::scope(|scope| {
        let switchover = scope.spawn(|| first.sh("lxc project switchover a:shop b:"));
        let mut last = Instant::now();
        while ask(first).is_ok() && !switchover.is_finished() {
            last = Instant::now();
        }
        wait_until_with_interval("an answer", LIMIT, POLL, || ask(second).ok())?;
        let outage = last.elapsed();
        switchover.join().expect("the client does not panic").map(|_| outage)
    })?;
    report.add(flavour, Row::SecondSiteOutage, outage.as_secs_f64());
    rack.finish()
}

/// Watches the time in the standby's copy of the volume.
fn greatest_age(standby: &Host, in_volume: &str, report: &Report) -> Result<f64> {
    let script = format!(
        "end=$(($(date +%s) + {})); while [ $(date +%s) -lt $end ]; do
            echo $(date +%s.%N) $({in_volume} && cat time); sleep 0.1
        done | awk 'NF == 2 && $1 - $2 > age {{ age = $1 - $2 }} END {{ print age }}'",
        report.scaled(WATCH)
    );
    Ok(standby.sh(&script)?.trim().parse()?)
}

struct Transfer {
    seconds: f64,
    /// The traffic of the link in both directions, with all headers.
    megabytes: f64,
}

fn transfer(receiver: &Host, work: impl FnOnce() -> Result<String>) -> Result<Transfer> {
    let before = crate::meter::network(receiver)?;
    let begin = Instant::now();
    work()?;

    let seconds = begin.elapsed().as_secs_f64();
    Ok(Transfer { seconds, megabytes: (crate::meter::network(receiver)? - before) / 1e6 })
}

/// Limits and delays the packets of all hosts until the result is dropped.
fn slow_down(rack: &Rack) -> Result<Vec<Delay>> {
    let slow = |host: &Host| {
        host.sh("tc qdisc add dev eth0 root tbf rate 20mbit burst 64kb latency 100ms")?;
        Delay::incoming(host, ONE_WAY)
    };
    rack.hosts.iter().map(slow).collect()
}
