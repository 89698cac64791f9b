//! The simulated world: its time, machines, network and clients, and the checks.

use crate::simulation::admin::{Command, Running};
use crate::simulation::checks::Checks;
use crate::simulation::clients::{Client, Record};
use crate::simulation::disk::{self, Speed};
use crate::simulation::faults::Recovery;
use crate::simulation::history;
use crate::simulation::host::{Death, Host};
use crate::simulation::leases::Site;
use crate::simulation::net::{Cut, Net};
use crate::simulation::plan::Plan;
use crate::simulation::trace::Trace;
use crate::simulation::workload::{self, STEPS};
use crate::types::NodeId;
use crate::{Db, Error, Options, Tx};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Longest time until everything works again after the last fault, in ms.
const RECOVERY: u64 = 30_000;

pub(super) struct World {
    pub(super) now: u64,
    pub(super) rng: StdRng,
    pub(super) trace: Trace,
    pub(super) net: Net,
    pub(super) plan: Plan,
    pub(super) hosts: BTreeMap<NodeId, Host>,
    pub(super) checks: Checks,
    pub(super) record: Record,
    pub(super) clients: Vec<Client>,
    /// The newest version of each key that a client has seen.
    pub(super) versions: BTreeMap<u8, i64>,
    pub(super) command: Option<Command>,
    pub(super) running: Vec<Running>,
    pub(super) next_command: u64,
    /// The ends of faults, by time and a counter.
    pub(super) recoveries: BTreeMap<(u64, u64), Recovery>,
    pub(super) events: u64,
    /// The members that are closing, with the number of their process, and those that have closed.
    pub(super) closing: BTreeMap<NodeId, u32>,
    pub(super) closed: Arc<Mutex<Vec<NodeId>>>,
    /// The delays of a healthy disk.
    pub(super) speed: Speed,
    /// The daemons and instances, in a simulation of leases.
    pub(super) site: Option<Site>,
    counts: BTreeMap<String, u64>,
    last_id: NodeId,
}

pub(super) type Verdict = Result<(), String>;

impl World {
    pub(super) fn new(seed: u64, trace: Trace) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let plan = Plan::draw(&mut rng);
        disk::begin(rng.random());
        let net = Net::new(rng.random(), trace.clone(), plan.usual, plan.duplicate_rate);
        let clients = (0..plan.clients).map(|_| Client::default()).collect();
        let speed = Speed { odds: [0.0, 0.02, 0.1][rng.random_range(0..3)], max: 5 };
        Self {
            now: 0,
            rng,
            trace,
            net,
            plan,
            hosts: BTreeMap::new(),
            checks: Checks::default(),
            record: Record::default(),
            clients,
            versions: BTreeMap::new(),
            command: None,
            running: Vec::new(),
            next_command: 0,
            recoveries: BTreeMap::new(),
            events: 0,
            closing: BTreeMap::new(),
            closed: Arc::default(),
            speed,
            site: None,
            counts: BTreeMap::new(),
            last_id: 0,
        }
    }

    /// Runs the simulation: creates a group, injects faults, and checks the result.
    pub(super) fn run(&mut self) -> Verdict {
        self.create_group()?;
        let end = self.now + self.plan.fault_time;
        let mut next = self.now;
        while self.now < end {
            if self.now >= next {
                self.inject_fault();
                next = self.now + self.rng.random_range(1..=self.plan.fault_pause);
            }
            self.end_faults();
            self.run_commands();
            self.serve_clients(true);
            self.step()?;
        }
        let members = self.recover()?;
        self.finish(&members)
    }

    /// Disconnects a new member without notice when it has received a snapshot but has not confirmed it.
    pub(super) fn lose_snapshot(&mut self) -> Verdict {
        self.create_group_with_spare()?;
        self.write_until_snapshot()?;
        self.add_spare()?;
        self.disconnect_after_snapshot()
    }

    /// Does the same with a new member that is unreachable until it needs a snapshot, which may use its first stream.
    pub(super) fn lose_first_stream(&mut self) -> Verdict {
        self.create_group_with_spare()?;
        for (from, to) in [(1, 4), (4, 1)] {
            self.net.set(from, to, |route| route.cut = Some(Cut::Hold));
        }
        self.add_spare()?;
        self.write_until_snapshot()?;
        let given_up = self.now + 1_500;
        self.until("several attempts", |world| world.now >= given_up)?;
        self.net.restore_links();
        self.disconnect_after_snapshot()
    }

    /// Adds a member before it runs. Once it is connected, it must not wait for openraft's pause of 200 ms.
    pub(super) fn late_member(&mut self) -> Verdict {
        (self.plan.voters, self.plan.spares, self.plan.duplicate_rate) = (1, 1, 0.0);
        (self.plan.drift, self.plan.options, self.speed) = (0.0, Options::default(), Speed::NONE);
        self.create_group()?;
        for (from, to) in [(1, 2), (2, 1)] {
            self.net.set(from, to, |route| (route.delay, route.jitter) = (0, 0));
        }
        self.until("it opens", |world| world.hosts[&2].db().is_some())?;
        self.hosts.get_mut(&2).ok_or("it is missing")?.die(Death::Kill, &mut self.rng);
        self.checks.forget(2);
        let address = self.hosts[&2].address();
        let leader = self.hosts[&1].db().ok_or("closed")?;
        let db = leader.clone();
        let work = async move { db.add_learner(2, &address).await };
        self.start_command(1, "add 2".to_owned(), None, work.boxed());
        let refused = self.now + 50;
        self.until("several attempts", |world| world.now >= refused)?;
        self.hosts.entry(2).and_modify(Host::start);
        self.until("it is connected", |_| leader.status().peers[&2].connected)?;
        let connected = self.now;
        self.until("entries arrive", |_| leader.status().peers[&2].matched.is_some())?;
        match self.now - connected {
            ..150 => Ok(()),
            took => Err(format!("the first entries took {took} ms")),
        }
    }

    fn create_group_with_spare(&mut self) -> Verdict {
        (self.plan.voters, self.plan.spares, self.plan.duplicate_rate) = (3, 1, 0.0);
        (self.plan.options.entries_kept, self.plan.options.snapshot_every) = (0, 8);
        self.create_group()
    }

    fn write_until_snapshot(&mut self) -> Verdict {
        (0..20).try_for_each(|_| {
            self.call_until_success(1, |db| async move { db.write(nothing).await }.boxed())
        })
    }

    fn add_spare(&mut self) -> Verdict {
        let address = self.hosts[&4].address();
        let db = self.hosts[&1].db().ok_or("the first member is not open")?;
        let work = async move { db.add_learner(4, &address).await };
        self.start_command(1, "add 4".to_owned(), None, work.boxed());
        Ok(())
    }

    fn disconnect_after_snapshot(&mut self) -> Verdict {
        self.until("a snapshot arrives", |_| std::path::Path::new("4-0/snapshot.db").exists())?;
        for (from, to) in [(1, 4), (4, 1)] {
            self.net.set(from, to, |route| route.cut = Some(Cut::Lose));
        }
        self.step()?;
        self.net.restore_links();
        self.call_until_success(4, |db| async move { db.write(nothing).await }.boxed())
    }

    /// Lets members that are 100 ms apart be idle for longer than a leader's lease, and then uses all of them. The
    /// leader must stay the same.
    pub(super) fn idle_with_high_latency(&mut self) -> Verdict {
        (self.plan.voters, self.plan.spares, self.plan.duplicate_rate, self.plan.drift) =
            (3, 0, 0.0, 0.0);
        self.plan.options.deadline = Duration::from_secs(6);
        self.create_group()?;
        for (from, to) in (1..=3).flat_map(|from| (1..=3).map(move |to| (from, to))) {
            self.net.set(from, to, |route| (route.delay, route.jitter) = (100, 5));
        }
        for _ in 0..5 {
            let idle_until = self.now + 3_000;
            self.until("an idle time", |world| world.now >= idle_until)?;
            for id in 1..=3 {
                self.call(id, |db| async move { db.read(nothing).await }.boxed())?;
                self.call(id, |db| async move { db.write(nothing).await }.boxed())?;
            }
        }
        let terms = self.checks.terms();
        if terms == 1 { Ok(()) } else { Err(format!("{terms} terms")) }
    }

    pub(super) fn count(&mut self, what: &str) {
        self.add(what, 1);
    }

    pub(super) fn add(&mut self, what: &str, count: u64) {
        *self.counts.entry(what.replace(' ', "-")).or_default() += count;
    }

    /// Returns the number of events of each kind.
    pub(super) fn report(&self) -> String {
        let mut counts = self.counts.clone();
        counts.insert("terms".to_owned(), self.checks.terms() as u64);
        counts.insert("entries".to_owned(), self.checks.applied());
        counts.insert("tables-compared".to_owned(), self.checks.compared() as u64);
        counts.insert("ms".to_owned(), self.now);
        for operation in self.record.open().operations.values() {
            use history::Outcome::{Failed, Saw, Unknown, Wrote};
            let outcome = match operation.outcome {
                Unknown => "unknown",
                Failed => "failed",
                Wrote(_) => "wrote",
                Saw(_) => "saw",
            };
            *counts.entry(outcome.to_owned()).or_default() += 1;
        }
        let words = counts.into_iter().map(|(what, count)| format!("{what}={count}"));
        words.collect::<Vec<_>>().join(" ")
    }

    /// Adds a machine with a new id.
    pub(super) fn add_host(&mut self) -> NodeId {
        self.last_id += 1;
        let id = self.last_id;
        let mut host = Host::new(id, self.net.clone(), self.plan.options.clone());
        host.speed = self.speed;
        let drift = self.plan.drift;
        host.rate = 2f64.powf(self.rng.random_range(-drift..=drift) * 2.0);
        host.start();
        self.hosts.insert(id, host);
        id
    }

    pub(super) fn create_group(&mut self) -> Verdict {
        let voters = self.plan.voters;
        let all = voters + self.plan.spares;
        let first = self.add_host();
        self.until("the first member opens", |world| world.hosts[&first].db().is_some())?;
        let address = self.hosts[&first].address();
        self.call(first, move |db| {
            async move {
                db.bootstrap(&address).await?;
                db.migrate(&STEPS[..1]).await
            }
            .boxed()
        })?;
        for _ in 1..all {
            self.add_host();
        }
        for id in 2..=voters {
            let address = self.hosts[&id].address();
            self.call(first, move |db| async move { db.add_learner(id, &address).await }.boxed())?;
        }
        self.call(first, move |db| {
            async move { db.change_voters((1..=voters).collect()).await }.boxed()
        })
    }

    /// Lets a little time pass.
    pub(super) fn step(&mut self) -> Verdict {
        let time = self.rng.random_range(1..=10);
        self.now += time;
        self.trace.tick(self.now);
        for incoming in self.net.advance(self.now) {
            if let Some(host) = self.hosts.get(&incoming.to) {
                host.accept(incoming.from, incoming.stream);
            }
        }
        let mut order: Vec<NodeId> = self.hosts.keys().copied().collect();
        order.shuffle(&mut self.rng);
        for id in order {
            if let Some(host) = self.hosts.get_mut(&id) {
                host.step(self.now, time);
                self.check_host(id);
            }
        }
        self.end_closed();
        self.step_site();
        self.trace.verdict()
    }

    fn check_host(&mut self, id: NodeId) {
        let Some(host) = self.hosts.get(&id) else { return };
        if let Some(reason) = host.failure() {
            self.trace.violation(&format!("{id} does not open: {reason}"));
        }
        if let Some(db) = host.db()
            && !self.closing.contains_key(&id)
        {
            self.checks.check(&db, &self.trace);
            if self.rng.random_bool(0.002) {
                self.checks.tables(&db, &self.trace);
            }
        }
    }

    /// Ends the processes of members that have closed.
    fn end_closed(&mut self) {
        let closed = std::mem::take(&mut *self.closed.lock());
        for id in closed {
            let restarts = self.closing.remove(&id);
            if let Some(host) = self.hosts.get_mut(&id)
                && restarts == Some(host.restarts)
            {
                host.end_closed();
                self.checks.forget(id);
                let later = self.rng.random_range(1..=1_000);
                self.after(later, Recovery::Start(id));
            }
        }
        let hosts = &self.hosts;
        self.closing
            .retain(|id, restarts| hosts.get(id).is_some_and(|host| host.restarts == *restarts));
    }

    /// Steps until some time has passed.
    pub(super) fn idle_for(&mut self, milliseconds: u64) -> Verdict {
        let end = self.now + milliseconds;
        self.until("the time passes", |world| world.now >= end)
    }

    /// Steps until a condition holds.
    pub(super) fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) -> Verdict {
        let end = self.now + RECOVERY;
        while !condition(self) {
            if self.now >= end {
                let statuses = self.hosts.values().filter_map(Host::db).map(|db| db.status());
                let statuses: Vec<String> = statuses.map(|status| format!("{status:?}")).collect();
                return Err(format!("{what}: not within {RECOVERY} ms\n{}", statuses.join("\n")));
            }
            self.end_faults();
            self.serve_clients(false);
            self.step()?;
        }
        Ok(())
    }

    /// Runs a call at a member, and steps until it returns.
    pub(super) fn call<T: Send + 'static>(
        &mut self,
        at: NodeId,
        work: impl FnOnce(Db) -> BoxFuture<'static, Result<T, Error>>,
    ) -> Result<T, String> {
        let db = self.hosts[&at].db().ok_or("a member is not open")?;
        let result = Arc::new(Mutex::new(None));
        let slot = result.clone();
        let work = work(db);
        self.hosts[&at].spawn(async move {
            let done = work.await;
            *slot.lock() = Some(done);
        });
        self.until("a call", |_| result.lock().is_some())?;
        let done = result.lock().take();
        done.expect("waited for").map_err(|error| error.to_string())
    }

    /// Repeats a call until it succeeds.
    fn call_until_success<T: Send + 'static>(
        &mut self,
        at: NodeId,
        work: impl Fn(Db) -> BoxFuture<'static, Result<T, Error>>,
    ) -> Result<T, String> {
        let end = self.now + RECOVERY;
        loop {
            match self.call(at, &work) {
                Err(reason) if self.now < end => {
                    self.trace.verdict()?;
                    self.trace.log(&format!("{at} failed: {reason}"));
                }
                done => {
                    return done.map_err(|reason| format!("at {at}, for {RECOVERY} ms: {reason}"));
                }
            }
        }
    }

    /// Ends all faults and waits until all machines work. Returns the members.
    pub(super) fn recover(&mut self) -> Result<BTreeSet<NodeId>, String> {
        self.trace.log("all faults end");
        self.net.restore_links();
        self.recoveries.retain(|_, later| matches!(later, Recovery::Start(_)));
        for host in self.hosts.values_mut() {
            (host.frozen, host.speed) = (0, self.speed);
        }
        self.command = None;
        self.until("all members open", |world| {
            world.closing.is_empty() && world.hosts.values().all(|host| host.db().is_some())
        })?;
        self.until("clients end", Self::clients_are_idle)?;
        self.until("commands end", |world| {
            world.running.iter().all(|command| command.strong_count() == 0)
        })?;
        self.settle_group()
    }

    /// Completes a change of voters whose leader died. Returns the members once nothing changes them any more.
    fn settle_group(&mut self) -> Result<BTreeSet<NodeId>, String> {
        let end = self.now + RECOVERY;
        while self.now < end {
            self.trace.verdict()?;
            self.until("a leader", |world| world.leader().is_some())?;
            let leader = self.leader().unwrap_or_default();
            let Some(db) = self.hosts[&leader].db() else { continue };
            // The leader's view of the group may be outdated. When this write is committed, so are all earlier changes.
            if self.call(leader, |db| async move { db.write(nothing).await }.boxed()).is_ok() {
                let group = db.0.member.store.progress().membership;
                if group.get_joint_config().len() == 1 {
                    return Ok(group.nodes().map(|(id, _)| *id).collect());
                }
                let mut voters: BTreeSet<NodeId> = group.voter_ids().collect();
                voters.insert(leader);
                // This may fail because the leader has changed. Then the loop tries again.
                let _ = self
                    .call(leader, move |db| async move { db.change_voters(voters).await }.boxed());
            }
        }
        Err("the change of voters does not complete".to_owned())
    }

    /// Checks that every member accepts writes, that all have the same data, and that it matches the responses.
    pub(super) fn finish(&mut self, members: &BTreeSet<NodeId>) -> Verdict {
        for id in members {
            if !self.hosts.contains_key(id) {
                return Err(format!(
                    "machine {id} was replaced but is still a member: {members:?}"
                ));
            }
            self.call_until_success(*id, |db| async move { db.write(nothing).await }.boxed())?;
        }
        self.until("all members are equal", |world| {
            let dbs = members.iter().filter_map(|id| world.hosts[id].db());
            let mut applied: Vec<u64> = dbs.map(|db| db.status().applied).collect();
            applied.dedup();
            applied.len() == 1
        })?;
        for id in members {
            let db = self.hosts[id].db().ok_or("a member is not open")?;
            self.checks.tables(&db, &self.trace);
        }
        self.trace.verdict()?;
        let first = *members.first().ok_or("there is no member")?;
        let effects = self.call_until_success(first, |db| {
            async move { db.read(workload::effects).await }.boxed()
        })?;
        self.trace.log(&format!("{} effects", effects.len()));
        history::check(&self.record.open().operations, &effects)
    }
}

fn nothing(_: &mut Tx<'_>) -> Result<(), Error> {
    Ok(())
}
