//! Scenarios in which all members are slower than the usual timeouts allow.

use crate::simulation::disk::Speed;
use crate::simulation::host::Host;
use crate::simulation::workload::STEPS;
use crate::simulation::world::{Verdict, World};
use crate::transport::pace::MEMORY;
use futures::FutureExt;
use rand::Rng;
use std::time::Duration;

/// Time that members have to adapt and to elect a leader, in ms.
const ADAPTATION: u64 = 40_000;
/// Time in which the slow group must serve clients without an election, in ms. It is longer than [`MEMORY`].
const OBSERVATION: u64 = 30_000;
/// Longest time for replacing a silent leader with the usual timeouts, in ms. It allows for a split vote.
const FAILOVER: u64 = 3_000;

impl World {
    /// Lets each process run only for moments, up to a second and a half apart.
    pub(super) fn starved_processes(&mut self) -> Verdict {
        self.survive(|world| {
            for host in world.hosts.values_mut().filter(|host| host.frozen + 20 < world.now) {
                host.frozen = world.now + world.rng.random_range(500..=1_500);
            }
        })
    }

    /// Delays all messages by 600 ms, which is also too long for opening a stream.
    pub(super) fn slow_messages(&mut self) -> Verdict {
        self.survive(|world| {
            // Each change of a route postpones its messages, so it is set only once.
            if std::mem::replace(&mut world.plan.usual.delay, 600) == 600 {
                return;
            }
            for (from, to) in (1..=3).flat_map(|from| (1..=3).map(move |to| (from, to))) {
                world.net.set(from, to, |route| (route.delay, route.jitter) = (600, 20));
            }
        })
    }

    /// Delays every access to a disk by up to 700 ms.
    pub(super) fn slow_disks(&mut self) -> Verdict {
        self.survive(|world| {
            world.hosts.values_mut().for_each(|host| host.speed = Speed { odds: 1.0, max: 700 });
        })
    }

    /// Creates a group of one on a disk on which each step takes longer than the deadline.
    pub(super) fn slow_first_start(&mut self) -> Verdict {
        self.plan.options.deadline = Duration::from_millis(50);
        self.speed = Speed { odds: 1.0, max: 200 };
        let id = self.add_host();
        self.until("the member opens", |world| world.hosts[&id].db().is_some())?;
        self.call(id, |db| async move { db.bootstrap("").await }.boxed())?;
        self.call(id, |db| async move { db.migrate(&STEPS[..1]).await }.boxed())
    }

    /// Checks that a group which `slow_down` affects at every step elects a leader, keeps it and serves clients
    /// correctly, and that its failover is quick again afterwards.
    fn survive(&mut self, slow_down: fn(&mut Self)) -> Verdict {
        (self.plan.voters, self.plan.spares, self.plan.duplicate_rate) = (3, 0, 0.0);
        (self.plan.drift, self.plan.options) = (0.0, crate::Options::default());
        (self.plan.clients, self.plan.think) = (3, 300);
        // More clients would repeat their requests faster than slow disks can commit them.
        self.clients.resize_with(3, Default::default);
        self.create_group()?;
        slow_down(self);
        // The silence of the leader forces an election, and the resets force new streams.
        self.hosts.entry(1).and_modify(|host| host.frozen = self.now + 10_000);
        self.net.reset(2, 3);
        self.pass(ADAPTATION, slow_down)?;
        let terms = self.checks.terms();
        let writes = self.writes();
        self.pass(OBSERVATION, slow_down)?;
        if self.checks.terms() != terms || self.writes() == writes {
            return Err(format!("after {terms} terms and {writes} writes: {}", self.report()));
        }
        let members = self.recover()?;
        self.finish(&members)?;
        let calm = self.now + u64::try_from(MEMORY.as_millis()).unwrap_or(u64::MAX) + 5_000;
        self.until("the delays are forgotten", |world| world.now >= calm)?;
        self.check_failover()
    }

    fn pass(&mut self, time: u64, slow_down: fn(&mut Self)) -> Verdict {
        let end = self.now + time;
        while self.now < end {
            slow_down(self);
            self.serve_clients(true);
            self.step()?;
        }
        Ok(())
    }

    /// Returns the number of acknowledged writes.
    fn writes(&self) -> usize {
        use crate::simulation::history::Outcome::Wrote;
        self.record
            .open()
            .operations
            .values()
            .filter(|operation| matches!(operation.outcome, Wrote(_)))
            .count()
    }

    fn check_failover(&mut self) -> Verdict {
        let former = self.leader().ok_or("there is no leader")?;
        let start = self.now;
        self.hosts.entry(former).and_modify(|host| host.frozen = u64::MAX);
        self.until("another leader", |world| {
            let mut leaders = world.hosts.values().filter_map(Host::db).map(|db| db.status());
            leaders.any(|status| status.leads() && status.node != former)
        })?;
        match self.now - start {
            ..=FAILOVER => Ok(()),
            took => Err(format!("the failover took {took} ms")),
        }
    }
}
