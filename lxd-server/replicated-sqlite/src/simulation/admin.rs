//! The commands of operators: changes of members, voters, leader and schema, and snapshots.

use crate::simulation::host::Host;
use crate::simulation::workload::STEPS;
use crate::simulation::world::World;
use crate::types::NodeId;
use crate::{Db, Status};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::Rng;
use rand::seq::{IteratorRandom, SliceRandom};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// A command of an operator.
pub(super) struct Command {
    pub(super) text: String,
    /// The machine, and the number of its process.
    at: (NodeId, u32),
    deadline: u64,
    result: SharedResult,
    /// The member whose machine is replaced after success.
    removes: Option<NodeId>,
}

/// The result, shared by the task that runs the command and the operator.
type SharedResult = Arc<Mutex<Option<Result<(), String>>>>;
/// A running command, for which the operator may no longer wait.
pub(super) type Running = Weak<Mutex<Option<Result<(), String>>>>;
type Work = BoxFuture<'static, Result<(), crate::Error>>;

impl World {
    /// Returns the leader: of all members that consider themselves the leader, the one with the highest term.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let dbs = self.hosts.values().filter_map(Host::db);
        let leads = dbs.map(|db| db.status()).filter(Status::leads);
        leads.max_by_key(|status| status.term).map(|status| status.node)
    }

    /// Handles the result of the last command, or starts another.
    pub(super) fn run_commands(&mut self) {
        if let Some(command) = self.command.take() {
            let result = command.result.lock().take();
            let (id, restarts) = command.at;
            let lost = self.hosts.get(&id).is_none_or(|host| host.restarts != restarts);
            match result {
                Some(result) => self.finished(&command, result),
                None if lost || self.now >= command.deadline => {}
                None => self.command = Some(command),
            }
            return;
        }
        if self.now < self.next_command {
            return;
        }
        self.next_command = self.now + self.rng.random_range(100..=2_000);
        let Some(leader) = self.leader() else { return };
        let Some(db) = self.hosts[&leader].db() else { return };
        self.choose(leader, db);
    }

    fn finished(&mut self, command: &Command, result: Result<(), String>) {
        self.trace.log(&format!("{}: {result:?}", command.text));
        if result.is_err() {
            return;
        }
        let kind = command.text.split(' ').next().unwrap_or_default();
        self.count(&format!("commands {kind}"));
        // Sometimes the result is lost before it reaches the operator.
        if let Some(id) = command.removes
            && self.rng.random_bool(0.7)
        {
            self.replace(id);
        }
    }

    /// Replaces a machine by another one with a new id.
    fn replace(&mut self, id: NodeId) {
        self.hosts.remove(&id);
        self.checks.forget(id);
        self.net.leave(id, true);
        self.add_host();
    }

    fn choose(&mut self, leader: NodeId, db: Db) {
        let status = db.status();
        let members: BTreeSet<NodeId> = status.addresses.keys().copied().collect();
        let others: Vec<NodeId> = members.iter().copied().filter(|id| *id != leader).collect();
        let spare = self.hosts.keys().find(|id| !members.contains(id)).copied();
        match self.rng.random_range(0..6) {
            // The result of its removal was lost. An operator who does not check that first will be rejected.
            0 if let Some(id) = spare
                && db.0.member.store.progress().removed.contains(&id)
                && self.rng.random_bool(0.5) =>
            {
                self.trace.log(&format!("{id} is replaced"));
                self.replace(id);
            }
            0 if let Some(id) = spare => {
                let address = self.hosts[&id].address();
                let work = async move { db.add_learner(id, &address).await };
                self.start_command(leader, format!("add {id}"), None, work.boxed());
            }
            1 => {
                let count = 3.max(self.plan.voters) - self.rng.random_range(0..=1) * 2;
                let count = usize::try_from(count.max(3)).unwrap_or(3);
                let mut voters = others;
                voters.shuffle(&mut self.rng);
                voters.truncate(count - 1);
                voters.push(leader);
                let text = format!("vote: {voters:?}");
                let work = async move { db.change_voters(voters.into_iter().collect()).await };
                self.start_command(leader, text, None, work.boxed());
            }
            2 if members.len() > 3 => {
                let Some(id) = others.into_iter().choose(&mut self.rng) else { return };
                let work = async move { db.remove(id).await };
                self.start_command(leader, format!("remove {id}"), Some(id), work.boxed());
            }
            3 => {
                let Some(id) = others.into_iter().choose(&mut self.rng) else { return };
                let work = async move { db.transfer_leader(id).await };
                self.start_command(leader, format!("transfer to {id}"), None, work.boxed());
            }
            4 => {
                let steps = usize::try_from(status.schema).unwrap_or(0) + 1;
                let Some(steps) = STEPS.get(..steps) else { return };
                let work = async move { db.migrate(steps).await };
                self.start_command(
                    leader,
                    format!("migrate to {}", steps.len()),
                    None,
                    work.boxed(),
                );
            }
            _ => self.make_snapshot(),
        }
    }

    fn make_snapshot(&mut self) {
        let open = self.hosts.values().filter_map(|host| Some((host.id, host.db()?)));
        let Some((id, db)) = open.choose(&mut self.rng) else { return };
        let work = async move { db.snapshot().await };
        self.start_command(id, format!("snapshot at {id}"), None, work.boxed());
    }

    /// Starts a command at a member.
    pub(super) fn start_command(
        &mut self,
        at: NodeId,
        text: String,
        removes: Option<NodeId>,
        work: Work,
    ) {
        self.trace.log(&text);
        let result = Arc::new(Mutex::new(None));
        self.running.retain(|command| command.strong_count() > 0);
        self.running.push(Arc::downgrade(&result));
        let slot = result.clone();
        let host = &self.hosts[&at];
        host.spawn(async move {
            let done = work.await.map_err(|error| error.to_string());
            *slot.lock() = Some(done);
        });
        let at = (at, host.restarts);
        let deadline = self.now + 8_000;
        self.command = Some(Command { text, at, deadline, result, removes });
    }
}
