//! A cluster with many members, instances and networks, compared with a tenth of it.

mod console;
mod fill;

use std::time::Instant;

use anyhow::{Context, Result};
use serde_json::Value;
use tests::{cluster, daemon::Daemon, flavour::Flavour, host::Host, rack::Rack};

use crate::{
    meter,
    report::Report,
    round::{milliseconds, time_command},
    rows::Row,
};
use fill::Size;

const ROWS: &[Row] = &[
    Row::ScaleList,
    Row::ScaleNetworks,
    Row::ScaleMembers,
    Row::ScaleDoctor,
    Row::ScaleLaunch,
    Row::ScaleProfile,
    Row::ScaleStart,
    Row::ScaleLeaderCpu,
    Row::ScaleMemberCpu,
    Row::ScaleLeaderTraffic,
    Row::ScaleMemberTraffic,
    Row::ScaleMemory,
];
/// The rows for the small cluster with further stopped instances.
const CROWDED: &[Row] = &[Row::CrowdedLaunch];
/// The rows of the web console, which use the small cluster with further stopped instances, too.
const CONSOLE: &[Row] = &[Row::ConsoleBytes, Row::ConsoleList];
/// Number of instances that determines the members, networks and running instances for these rows.
const SMALL: u32 = 250;
/// The rows for the processor time and the traffic of the leader, and those of another member.
const IDLE: [[Row; 2]; 2] = [
    [Row::ScaleLeaderCpu, Row::ScaleLeaderTraffic],
    [Row::ScaleMemberCpu, Row::ScaleMemberTraffic],
];
/// Seconds in which the daemons complete the work of their start.
const SETTLING: u32 = 30;
/// Seconds after which a host is idle. A new dnsmasq sends frequent router advertisements for up to that time.
const QUIETING: u32 = 80;
/// Seconds for which the idle cluster is observed. This includes a run of every frequent task.
const WINDOW: u32 = 30;
/// Number of runs of each list and launch.
const TIMES: u32 = 5;
/// Number of changes of the profile, and of starts of a daemon.
const CHANGES: u32 = 3;

/// A cluster that is being measured.
struct Site<'a> {
    rack: &'a Rack,
    report: &'a mut Report,
    /// The number of instances, as the rows name it.
    size: u32,
    leader: &'a Host,
    /// The member that receives all commands. It is not the leader.
    member: &'a Host,
    /// The place of that member among the hosts.
    member_index: usize,
}

/// Measures each size. A failure of one does not affect the others.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    for size in report.sizes(ROWS) {
        let objects = Size::of(report.scaled(size))?;
        on_new_rack(flavour, objects, |rack| {
            measure(rack, objects, size, report)
                .inspect_err(|error| report.fail(flavour, ROWS, size, error))
        })?;
    }

    for size in report.sizes(CROWDED) {
        let objects = Size::of(report.scaled(SMALL))?.with_instances(report.scaled(size));
        on_new_rack(flavour, objects, |rack| {
            measure_crowded(rack, objects, size, report)
                .inspect_err(|error| report.fail(flavour, CROWDED, size, error))
        })?;
    }

    for size in report.sizes(CONSOLE) {
        let objects = Size::of(report.scaled(SMALL))?.with_instances(report.scaled(size));
        on_new_rack(flavour, objects, |rack| {
            console::measure(rack, objects, size, report)
                .inspect_err(|error| report.fail(flavour, CONSOLE, size, error))
        })?;
    }
    Ok(())
}

/// Runs a measurement on new hosts. The measurement records its own failure.
fn on_new_rack(
    flavour: Flavour,
    objects: Size,
    measure: impl FnOnce(&Rack) -> Result<()>,
) -> Result<()> {
    let mut rack =
        Rack::new(&format!("bench-scale-{}", objects.members), flavour, objects.members)?;
    rack.expect_error("");

    if measure(&rack).is_ok() {
        rack.finish()?;
    }
    Ok(())
}

fn measure(rack: &Rack, objects: Size, size: u32, report: &mut Report) -> Result<()> {
    let mut daemons = fill::cluster(rack, objects)?.daemons;
    let mut site = Site::new(rack, size, report)?;
    let daemon = daemons.remove(site.member_index);

    site.idle()?;
    site.add(Row::ScaleMemory, meter::memory(daemon.id())?);
    site.lists()?;
    site.starts(daemon)?;
    site.launches(Row::ScaleLaunch)?;
    site.profile_changes()
}

fn measure_crowded(rack: &Rack, objects: Size, size: u32, report: &mut Report) -> Result<()> {
    let _cluster = fill::cluster(rack, objects)?;
    meter::pause(report.scaled(SETTLING))?;
    Site::new(rack, size, report)?.launches(Row::CrowdedLaunch)
}

impl<'a> Site<'a> {
    fn new(rack: &'a Rack, size: u32, report: &'a mut Report) -> Result<Self> {
        let leader = cluster::leader(rack, &rack.hosts[0])?;
        let member_index =
            (0..rack.hosts.len()).rfind(|index| *index != leader).context("find a member")?;

        let leader = &rack.hosts[leader];
        let member = &rack.hosts[member_index];
        Ok(Self { rack, report, size, leader, member, member_index })
    }

    /// Measures all processes of the leader's host and of the other member's during the same time.
    fn idle(&mut self) -> Result<()> {
        if !self.report.includes(IDLE.as_flattened()) {
            return Ok(());
        }
        let hosts = [self.leader, self.member];
        let usage =
            |host| anyhow::Ok([100.0 * meter::cpu_of_host(host)?, meter::network(host)? / 1000.0]);
        meter::pause(self.report.scaled(QUIETING))?;
        let begin = Instant::now();
        let before = hosts.map(usage);
        meter::pause(self.report.scaled(WINDOW))?;
        let seconds = begin.elapsed().as_secs_f64();
        let after = hosts.map(usage);
        for (rows, (before, after)) in IDLE.into_iter().zip(before.into_iter().zip(after)) {
            for (row, (before, after)) in rows.into_iter().zip(before?.into_iter().zip(after?)) {
                self.add(row, (after - before) / seconds);
            }
        }
        Ok(())
    }

    fn lists(&mut self) -> Result<()> {
        for _ in 0..TIMES {
            self.time(Row::ScaleList, &["list"])?;
            self.time(Row::ScaleNetworks, &["network", "list"])?;
            self.time(Row::ScaleMembers, &["cluster", "list"])?;
            self.doctor()?;
        }
        Ok(())
    }

    /// Measures `lxc cluster doctor`, whose exit status does not tell findings such as a full disk from a failure.
    fn doctor(&mut self) -> Result<()> {
        let words = ["cluster", "doctor", "--format", "json"];
        let mut doctor = self.member.client(self.member.flavour, &words)?;
        let begin = Instant::now();
        let output = self.member.capture(&mut doctor, "")?;
        let took = milliseconds(begin);
        serde_json::from_slice::<Vec<Value>>(&output.stdout)
            .with_context(|| format!("run doctor: {}", String::from_utf8_lossy(&output.stderr)))?;
        self.add(Row::ScaleDoctor, took);
        Ok(())
    }

    /// Measures restarts of the member's daemon, during which its containers and bridges stay.
    fn starts(&mut self, mut daemon: Daemon) -> Result<()> {
        for _ in 0..CHANGES {
            daemon.stop()?;
            let begin = Instant::now();
            daemon = Daemon::start_ready(self.member)?;
            self.add(Row::ScaleStart, milliseconds(begin));
            cluster::wait_online(self.member, self.rack.hosts.len())?;
        }
        Ok(())
    }

    fn launches(&mut self, row: Row) -> Result<()> {
        for number in 0..TIMES {
            self.time(row, &["launch", "busybox", &format!("new{number}")])?;
            fill::wait_described(self.rack, "")?;
        }
        Ok(())
    }

    fn profile_changes(&mut self) -> Result<()> {
        for number in 0..CHANGES {
            let value = format!("change-{number}");
            let key = format!("user.scale={value}");
            self.time(Row::ScaleProfile, &["profile", "set", "default", &key])?;
            // The members rewrite all descriptions after a change, which would slow down the next one.
            if number + 1 < CHANGES {
                fill::wait_described(self.rack, &value)?;
            }
        }
        Ok(())
    }

    fn time(&mut self, row: Row, words: &[&str]) -> Result<()> {
        let mut client = self.member.client(self.member.flavour, words)?;
        time_command(self.member, &mut client, "").map(|took| self.add(row, took))
    }

    fn add(&mut self, row: Row, value: f64) {
        self.report.add_at(self.member.flavour, row, self.size, Some(value));
    }
}
