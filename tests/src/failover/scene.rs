//! A protected container that writes records, and the steps that disturb its cluster.

use std::{collections::BTreeSet, thread, time::Duration};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;

use super::{
    Answers, Driver, FLOATING, Site,
    protection::{self, Failover, LIMIT, Protection},
    records::{self, FILE, Recorder, VOLUME},
    verdict::Evidence,
};
use crate::{
    api::Api,
    cluster,
    daemon::Daemon,
    faults::Role,
    host::{DATA, Host},
    wait::wait_until,
};

const INSTANCE: &str = "web";
const GUARD: &str = "lxd-guard";
const SWEEPER: &str = "lxd-sweeper";

/// A member by its part when the steps begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Owner,
    /// The holder of the replica. Of two holders, it is the one whose daemon has crashed.
    Holder,
    /// The other one of two holders.
    Spare,
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    PowerOff(Part),
    PowerOn(Part),
    /// Boots the host with a daemon that kills itself at this failpoint.
    PowerOnFailing(Part, &'static str),
    Isolate(Part),
    /// Drops the packets that the member sends to the others.
    CutFrom(Part),
    /// Drops the packets that the others send to the member.
    CutTo(Part),
    /// Cuts one link in both directions.
    Cut(Part, Part),
    RestoreLinks,
    /// Sends SIGSTOP to the daemon.
    Pause(Part),
    /// Sends SIGKILL to the daemon.
    Kill(Part),
    /// Sends SIGTERM to the daemon, unless it has ended.
    Stop(Part),
    Start(Part),
    /// Sends SIGSTOP to the owner's guard.
    PauseGuard,
    /// Sends SIGKILL to the owner's guard.
    KillGuard,
    /// Sends SIGKILL to the process that cleans up after the owner's guard.
    KillSweeper,
    /// Replaces the daemon with one that kills itself at this failpoint.
    FailAt(Part, &'static str),
    /// Waits until a daemon has reached its failpoint.
    Crash,
    /// Waits until the container writes on another member, which also has its floating address.
    Takeover,
    /// Runs `lxc` with these arguments on a member without the instance and its replicas.
    Lxc(&'static str),
    /// Lets this number of seconds pass.
    Wait(u64),
}

#[derive(Debug)]
pub(super) struct Scene {
    pub(super) site: Site,
    recorder: Recorder,
    /// The answers for the floating address of the container.
    pub(super) answers: Answers,
    owner: usize,
    holders: Vec<usize>,
    leader: usize,
    /// A member without the instance and its replicas, which answers the requests.
    observer: usize,
    powered_off: BTreeSet<usize>,
    /// The API only shows the last failover, so they are collected while waiting.
    failovers: Vec<Failover>,
}

impl Scene {
    /// Starts the container with a custom volume, and waits for a round that only sends changes.
    pub(super) fn prepare(name: &str, driver: Driver, owner: Role, replicas: u8) -> Result<Self> {
        // A quorum remains if the owner and all holders but one fail.
        let site = Site::form(name, 2 * replicas + 1, driver)?;
        let count = site.daemons.len();
        let leader = cluster::leader(&site.rack, site.host(0))?;
        let owner = owner.index(leader, count);
        let host = site.host(owner);
        let recorder = Recorder::start(&site.rack, 7000)?;
        site.create(owner, INSTANCE, &recorder.writer())?;
        let pool = driver.pool();
        let member = &host.name;
        host.sh(&format!(
            "lxc storage volume create {pool} data --target {member}
            lxc storage volume attach {pool} data {INSTANCE} {VOLUME}; lxc start {INSTANCE}
            lxc config set {INSTANCE} replicas.count={replicas} replicas.interval=10s"
        ))?;
        recorder.wait_after(Timestamp::MIN)?;

        let answers = Answers::watch(&site.rack, FLOATING)?;
        site.forward_to(INSTANCE)?;
        answers.wait_for(host)?;

        let replicas = protection::wait_round(host, INSTANCE)?.replicas;
        let holders = replicas.iter().map(|replica| site.index(&replica.member));
        let holders = holders.collect::<Result<Vec<_>>>()?;
        let observer = (0..count).find(|index| *index != owner && !holders.contains(index));
        let observer = observer.context("all other members have a replica")?;
        let (powered_off, failovers) = Default::default();
        Ok(Self {
            site,
            recorder,
            answers,
            owner,
            holders,
            leader,
            observer,
            powered_off,
            failovers,
        })
    }

    pub(super) fn inject_faults(&mut self, step: Step) -> Result<()> {
        let rack = &self.site.rack;
        let mut members = 0..self.site.daemons.len();
        match step {
            Step::PowerOff(part) => {
                self.powered_off.insert(self.index(part));
                self.site.power_off(self.index(part))
            }
            Step::PowerOn(part) => self.power_on(self.index(part), None),
            Step::PowerOnFailing(part, point) => self.power_on(self.index(part), Some(point)),
            Step::Isolate(part) => rack.isolate(self.index(part)),
            Step::CutFrom(part) => {
                members.try_for_each(|to| rack.cut_one_way(self.index(part), to))
            }
            Step::CutTo(part) => members.try_for_each(|by| rack.cut_one_way(by, self.index(part))),
            Step::Cut(one, other) => rack.cut(self.index(one), self.index(other)),
            Step::RestoreLinks => rack.restore_links(),
            Step::Pause(part) => self.daemon(part).as_ref().context("no daemon runs")?.pause(),
            Step::Kill(part) => self.daemon(part).take().context("no daemon runs")?.kill(),
            Step::Stop(part) => self.stop(part),
            Step::Start(part) => self.site.start(self.index(part), None),
            Step::PauseGuard => self.signal(GUARD, "STOP"),
            Step::KillGuard => self.signal(GUARD, "KILL"),
            Step::KillSweeper => self.signal(SWEEPER, "KILL"),
            Step::FailAt(part, point) => {
                self.stop(part)?;
                let daemon = Daemon::start_failing(self.site.host(self.index(part)), point)?;
                *self.daemon(part) = Some(daemon);
                Ok(())
            }
            Step::Crash => self.wait_crash(),
            Step::Takeover => self.wait_takeover(),
            Step::Lxc(arguments) => self.observer().sh(&format!("lxc {arguments}")).map(drop),
            Step::Wait(seconds) => {
                thread::sleep(Duration::from_secs(seconds));
                Ok(())
            }
        }
    }

    /// Ends all faults, and waits until the container writes and is protected again.
    pub(super) fn repair(&mut self) -> Result<()> {
        self.site.rack.restore_links()?;
        // The guard may have ended.
        let _ = self.signal(GUARD, "CONT");
        for index in 0..self.site.daemons.len() {
            match &self.site.daemons[index] {
                Some(daemon) => daemon.resume()?,
                None if self.powered_off.contains(&index) => self.power_on(index, None)?,
                None => self.site.start(index, None)?,
            }
        }
        cluster::wait_online(self.observer(), self.site.daemons.len())?;
        // Two rounds take longer than the rest of a failover that has begun.
        for _ in 0..2 {
            let found = protection::wait_round(self.observer(), INSTANCE)?;
            self.recorder.wait_after(found.replicated_at().context("no replica is complete")?)?;
            self.note(found);
        }

        let location = Protection::of(self.observer(), INSTANCE)?.location;
        self.answers.wait_for(self.site.host(self.site.index(&location)?))?;

        // After two failovers, the API does not show whether the first owner has delivered its data.
        let find = format!("ls -d {DATA}/storage-pools/*/containers/{INSTANCE}");
        wait_until("all former owners deliver and delete their data", LIMIT, || {
            let copies = self.site.rack.hosts.iter().filter(|host| host.sh(&find).is_ok());
            (copies.count() == 1).then_some(())
        })
    }

    /// Collects the records from the recorder, the instance and its snapshots.
    pub(super) fn evidence(&self) -> Result<Evidence> {
        let host = self.observer();
        let outside = self.recorder.records()?;
        let root = records::pull(host, &format!("{INSTANCE}{FILE}"))?;
        let volume = records::pull(host, &format!("{INSTANCE}{VOLUME}{FILE}"))?;
        let mut rescued = Vec::new();
        let snapshots = Api::of(host).get(&format!("/1.0/instances/{INSTANCE}/snapshots"))?;
        for url in serde_json::from_value::<Vec<String>>(snapshots)? {
            let name = url.rsplit('/').next().unwrap_or_default();
            ensure!(name.starts_with("lost-"), "the instance has the snapshot {name}");
            rescued.extend(records::rescue(host, INSTANCE, name)?);
        }
        Ok(Evidence { outside, root, volume, rescued, failovers: self.failovers.clone() })
    }

    fn wait_crash(&mut self) -> Result<()> {
        let crashed = wait_until("a daemon reaches its failpoint", LIMIT, || {
            let mut daemons = self.site.daemons.iter_mut();
            daemons.position(|daemon| daemon.as_mut().is_some_and(Daemon::has_ended))
        })?;
        self.site.daemons[crashed] = None;
        self.holders.sort_by_key(|holder| *holder != crashed);
        Ok(())
    }

    fn wait_takeover(&mut self) -> Result<()> {
        let is_up = |name: &str| {
            self.site
                .index(name)
                .is_ok_and(|at| at != self.owner && !self.powered_off.contains(&at))
        };
        let host = self.observer();
        let mut seen = Vec::new();
        let found = protection::wait(host, INSTANCE, "another member takes over", |found| {
            seen.push(found.clone());
            is_up(&found.location)
        })?;
        seen.into_iter().for_each(|found| self.note(found));
        self.answers.wait_for(self.site.host(self.site.index(&found.location)?))?;

        let date = found.last_failover.context("the failover is not shown")?.date;
        self.recorder.wait_after(date).map(drop)
    }

    fn note(&mut self, found: Protection) {
        let is_new = |new: &Failover| self.failovers.iter().all(|known| known.date != new.date);
        let new = found.last_failover.filter(is_new);
        self.failovers.extend(new);
    }

    fn power_on(&mut self, index: usize, fail_at: Option<&str>) -> Result<()> {
        self.powered_off.remove(&index);
        self.site.boot(index)?;
        self.site.start(index, fail_at)
    }

    fn stop(&mut self, part: Part) -> Result<()> {
        let Some(mut daemon) = self.daemon(part).take() else { return Ok(()) };
        if daemon.has_ended() { Ok(()) } else { daemon.stop().map(drop) }
    }

    /// Sends a signal to the process with this name on the owner's host.
    fn signal(&self, name: &str, signal: &str) -> Result<()> {
        let host = self.site.host(self.owner);
        let found = host.sh(&format!("pgrep --exact {name}"))?;
        let id: u32 = found.trim().parse().with_context(|| format!("find exactly one {name}"))?;
        host.sh(&format!("kill -{signal} {id}")).map(drop)
    }

    fn daemon(&mut self, part: Part) -> &mut Option<Daemon> {
        let index = self.index(part);
        &mut self.site.daemons[index]
    }

    fn observer(&self) -> &Host {
        self.site.host(self.observer)
    }

    fn index(&self, part: Part) -> usize {
        match part {
            Part::Owner => self.owner,
            Part::Holder => self.holders[0],
            Part::Spare => self.holders[1],
            Part::Leader => self.leader,
        }
    }
}
