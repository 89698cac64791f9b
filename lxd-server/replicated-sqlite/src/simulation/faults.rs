//! The faults that are injected while the group works.

use crate::simulation::disk::Speed;
use crate::simulation::host::Death;
use crate::simulation::net::{Cut, Route};
use crate::simulation::world::World;
use crate::types::NodeId;
use rand::Rng;
use rand::seq::{IteratorRandom, SliceRandom};

/// The end of a fault.
pub(super) enum Recovery {
    Start(NodeId),
    Usual(Vec<(NodeId, NodeId)>),
    Disk(NodeId),
}

/// The kinds of faults, by their bit in the plan.
const KINDS: [fn(&mut World); 12] = [
    World::kill,
    World::power_cut,
    World::close,
    World::freeze,
    World::leader_alone,
    World::halves,
    World::bridge,
    World::one_way,
    World::slow_routes,
    World::resets,
    World::slow_disk,
    World::all_at_once,
];

impl World {
    /// Injects a random fault of the kinds that this seed has.
    pub(super) fn inject_fault(&mut self) {
        let faults = self.plan.faults;
        let kinds = KINDS.iter().enumerate().filter(|(bit, _)| faults & (1 << bit) != 0);
        if let Some((_, fault)) = kinds.choose(&mut self.rng) {
            fault(self);
        }
    }

    /// Ends the faults whose time is over.
    pub(super) fn end_faults(&mut self) {
        while let Some(entry) = self.recoveries.first_entry()
            && entry.key().0 <= self.now
        {
            match entry.remove() {
                Recovery::Start(id) => self.start(id),
                Recovery::Usual(routes) => {
                    let usual = self.plan.usual;
                    for (from, to) in routes {
                        self.net.set(from, to, |route| *route = usual);
                    }
                }
                Recovery::Disk(id) => {
                    if let Some(host) = self.hosts.get_mut(&id) {
                        host.speed = self.speed;
                    }
                }
            }
        }
    }

    /// Starts a machine, unless it has been removed.
    pub(super) fn start(&mut self, id: NodeId) {
        if let Some(host) = self.hosts.get_mut(&id)
            && !host.runs()
        {
            self.trace.log(&format!("{id} starts"));
            host.start();
        }
    }

    pub(super) fn after(&mut self, time: u64, recovery: Recovery) {
        self.events += 1;
        self.recoveries.insert((self.now + time, self.events), recovery);
    }

    fn random_member(&mut self) -> Option<NodeId> {
        let running = self.hosts.values().filter(|host| host.runs()).map(|host| host.id);
        running.choose(&mut self.rng)
    }

    pub(super) fn die(&mut self, id: NodeId, death: Death) {
        self.count(if death == Death::Kill { "kills" } else { "power cuts" });
        let Some(host) = self.hosts.get_mut(&id) else { return };
        let lost = host.die(death, &mut self.rng);
        self.checks.forget(id);
        if let (Death::PowerCut, Some(site)) = (death, &self.site) {
            site.cut_power(id);
        }
        self.trace.log(&format!("{id} dies: {death:?}, {lost} pages lost"));
        if lost > 0 {
            self.count("states rolled back");
        }
        let later = self.rng.random_range(1..=3_000);
        let boot = self.rng.random_bool(0.5);
        if boot {
            self.net.boot(id);
        }
        self.after(later * self.plan.stretch, Recovery::Start(id));
    }

    fn kill(&mut self) {
        if let Some(id) = self.random_member() {
            self.die(id, Death::Kill);
        }
    }

    fn power_cut(&mut self) {
        if let Some(id) = self.random_member() {
            self.die(id, Death::PowerCut);
        }
    }

    fn all_at_once(&mut self) {
        let death = [Death::Kill, Death::PowerCut][self.rng.random_range(0..2)];
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            if self.hosts[&id].runs() {
                self.die(id, death);
            }
        }
    }

    /// Closes a member, as an operator would.
    fn close(&mut self) {
        let Some(id) = self.random_member() else { return };
        let Some(db) = self.hosts[&id].db() else { return };
        self.count("closes");
        self.trace.log(&format!("{id} closes"));
        self.closing.insert(id, self.hosts[&id].restarts);
        let closed = self.closed.clone();
        self.hosts[&id].spawn(async move {
            db.close().await;
            closed.lock().push(id);
        });
    }

    fn freeze(&mut self) {
        let Some(id) = self.random_member() else { return };
        self.count("freezes");
        let time = [100, 1_000, 4_000][self.rng.random_range(0..3)] * self.plan.stretch;
        self.trace.log(&format!("{id} freezes for {time} ms"));
        if let Some(host) = self.hosts.get_mut(&id) {
            host.frozen = self.now + time;
        }
    }

    fn leader_alone(&mut self) {
        let leader = self.leader().or_else(|| self.random_member());
        let Some(leader) = leader else { return };
        let others: Vec<_> = self.others(leader);
        self.partition(&[leader], &others, true);
    }

    fn halves(&mut self) {
        let mut all: Vec<NodeId> = self.hosts.keys().copied().collect();
        all.shuffle(&mut self.rng);
        let (left, right) = all.split_at(self.rng.random_range(1..all.len()));
        self.partition(left, right, true);
    }

    /// Separates two halves that only a single member reaches.
    fn bridge(&mut self) {
        let mut all: Vec<NodeId> = self.hosts.keys().copied().collect();
        all.shuffle(&mut self.rng);
        let rest = &all[1..];
        let (left, right) = rest.split_at(rest.len() / 2);
        self.partition(left, right, true);
    }

    fn one_way(&mut self) {
        let Some(id) = self.random_member() else { return };
        let mut others = self.others(id);
        others.shuffle(&mut self.rng);
        others.truncate(self.rng.random_range(1..=others.len()));
        if self.rng.random_bool(0.5) {
            self.partition(&[id], &others, false);
        } else {
            self.partition(&others, &[id], false);
        }
    }

    pub(super) fn others(&self, id: NodeId) -> Vec<NodeId> {
        self.hosts.keys().copied().filter(|other| *other != id).collect()
    }

    /// Cuts the routes from one side to the other, or in both directions.
    pub(super) fn partition(&mut self, left: &[NodeId], right: &[NodeId], both: bool) {
        self.count("partitions");
        let cut = [Cut::Hold, Cut::Lose, Cut::Reset][self.rng.random_range(0..3)];
        self.trace.log(&format!("{left:?} | {right:?}: {cut:?}, both directions: {both}"));
        self.change_routes(left, right, both, |route| route.cut = Some(cut));
    }

    fn slow_routes(&mut self) {
        let Some(id) = self.random_member() else { return };
        self.count("slow routes");
        let delay = self.rng.random_range(10..=300);
        let others = self.others(id);
        self.trace.log(&format!("{id} is {delay} ms away"));
        self.change_routes(&[id], &others, true, |route| {
            (route.delay, route.jitter) = (delay, delay);
        });
    }

    /// Changes routes for some time.
    fn change_routes(
        &mut self,
        left: &[NodeId],
        right: &[NodeId],
        both: bool,
        change: impl Fn(&mut Route),
    ) {
        let outgoing = left.iter().flat_map(|from| right.iter().map(|to| (*from, *to)));
        let mut routes: Vec<_> = outgoing.collect();
        if both {
            routes.extend(routes.clone().into_iter().map(|(from, to)| (to, from)));
        }
        for (from, to) in &routes {
            self.net.set(*from, *to, &change);
        }
        let time = self.rng.random_range(50..=4_000) * self.plan.stretch;
        self.after(time, Recovery::Usual(routes));
    }

    fn resets(&mut self) {
        let Some(id) = self.random_member() else { return };
        self.count("resets");
        let mut others = self.others(id);
        others.shuffle(&mut self.rng);
        others.truncate(self.rng.random_range(1..=others.len()));
        self.trace.log(&format!("{id} x {others:?}"));
        for other in others {
            self.net.reset(id, other);
        }
    }

    fn slow_disk(&mut self) {
        let Some(id) = self.random_member() else { return };
        self.count("slow disks");
        let max = self.rng.random_range(5..=300);
        let time = self.rng.random_range(100..=4_000);
        self.trace.log(&format!("the disk of {id} takes up to {max} ms"));
        if let Some(host) = self.hosts.get_mut(&id) {
            host.speed = Speed { odds: 0.3, max };
        }
        self.after(time, Recovery::Disk(id));
    }
}
