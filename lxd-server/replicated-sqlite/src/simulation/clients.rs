//! The clients. Each runs one operation at a time, and some retry it at other members until they receive a response.

use crate::simulation::history::{Operation, Outcome};
use crate::simulation::workload;
use crate::simulation::world::World;
use crate::types::NodeId;
use parking_lot::Mutex;
use rand::Rng;
use rand::seq::IteratorRandom;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The operations of all clients and their responses. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Record(Arc<Mutex<Operations>>);

#[derive(Default)]
pub(super) struct Operations {
    /// Number of times that an operation has begun or ended.
    moment: u64,
    pub(super) operations: BTreeMap<u64, Operation>,
    responses: Vec<Response>,
}

struct Response {
    number: u64,
    attempt: u32,
    outcome: Outcome,
    moment: u64,
}

impl Record {
    pub(super) fn open(&self) -> parking_lot::MutexGuard<'_, Operations> {
        self.0.lock()
    }
}

impl Operations {
    fn moment(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }
}

/// A client with at most one operation in progress.
#[derive(Default)]
pub(super) struct Client {
    /// Time until which it pauses, in ms.
    idle_until: u64,
    busy: Option<Busy>,
}

struct Busy {
    number: u64,
    attempt: u32,
    /// The machine, and the number of its process.
    at: (NodeId, u32),
    /// Time at which it stops waiting for this member, in ms.
    deadline: u64,
    /// An attempt may still take effect.
    unknown: bool,
    /// Whether it retries the operation at another member if the outcome is unknown.
    retries: bool,
}

impl World {
    /// Handles responses and lost connections, and starts new operations if `new` is set.
    pub(super) fn serve_clients(&mut self, new: bool) {
        let responses = std::mem::take(&mut self.record.open().responses);
        for response in responses {
            self.handle_response(response);
        }
        for index in 0..self.clients.len() {
            let client = &mut self.clients[index];
            match &client.busy {
                Some(busy) => {
                    let (id, restarts) = busy.at;
                    let host = self.hosts.get(&id);
                    let gone = host.is_none_or(|host| host.restarts != restarts || !host.runs());
                    if gone || self.now >= busy.deadline {
                        self.handle_unknown(index);
                    }
                }
                None if new && self.now >= client.idle_until => self.begin(index),
                None => {}
            }
        }
    }

    /// Returns whether no operation is in progress.
    pub(super) fn clients_are_idle(&self) -> bool {
        self.clients.iter().all(|client| client.busy.is_none())
    }

    fn begin(&mut self, index: usize) {
        if self.hosts.values().all(|host| host.db().is_none()) {
            return;
        }
        let kind = workload::draw(&mut self.rng, self.plan.keys, &self.versions);
        let number = {
            let mut record = self.record.open();
            let number = record.operations.len() as u64 + 1;
            let began = record.moment();
            let ended = None;
            let outcome = Outcome::Unknown;
            record.operations.insert(number, Operation { kind, began, ended, outcome });
            number
        };
        let retries = self.rng.random_bool(0.5);
        let busy = Busy { number, attempt: 0, at: (0, 0), deadline: 0, unknown: false, retries };
        self.attempt(index, busy);
    }

    /// Sends the operation to a random member.
    fn attempt(&mut self, index: usize, mut busy: Busy) {
        let open = self.hosts.values().filter(|host| host.db().is_some()).choose(&mut self.rng);
        let Some((host, db)) = open.and_then(|host| Some((host, host.db()?))) else {
            self.make_idle(index);
            return;
        };
        busy.attempt += 1;
        busy.at = (host.id, host.restarts);
        busy.deadline = self.now + self.rng.random_range(1_000..=10_000);
        let number = busy.number;
        let attempt = busy.attempt;
        let keys = self.plan.keys;
        let record = self.record.clone();
        let keyed = busy.retries;
        let kind = record.open().operations[&number].kind.clone();
        self.trace.log(&format!("{number}.{attempt} at {}: {kind:?}", host.id));
        host.spawn(async move {
            let outcome = workload::run(&db, number, &kind, keys, keyed).await;
            let mut record = record.open();
            let moment = record.moment();
            record.responses.push(Response { number, attempt, outcome, moment });
        });
        self.clients[index].busy = Some(busy);
    }

    fn handle_response(&mut self, response: Response) {
        let Response { number, attempt, outcome, moment } = response;
        self.trace.log(&format!("{number}.{attempt} {outcome:?}"));
        let is_same = |busy: &Busy| (busy.number, busy.attempt) == (number, attempt);
        let has_operation = |client: &Client| client.busy.as_ref().is_some_and(is_same);
        let Some(index) = self.clients.iter().position(has_operation) else { return };
        let unknown = self.clients[index].busy.as_ref().is_some_and(|busy| busy.unknown);
        match outcome {
            Outcome::Unknown => self.handle_unknown(index),
            Outcome::Wrote(ref seen) => self.settle(index, outcome.clone(), moment, seen),
            // An earlier attempt may still take effect.
            _ if unknown => self.make_idle(index),
            Outcome::Saw(ref seen) => self.settle(index, outcome.clone(), moment, seen),
            Outcome::Failed => self.settle(index, outcome, moment, &[]),
        }
    }

    fn settle(
        &mut self,
        index: usize,
        outcome: Outcome,
        moment: u64,
        seen: &[crate::simulation::history::Seen],
    ) {
        for seen in seen {
            self.versions.insert(seen.key, seen.version);
        }
        if let Some(busy) = &self.clients[index].busy {
            let mut record = self.record.open();
            if let Some(operation) = record.operations.get_mut(&busy.number) {
                (operation.outcome, operation.ended) = (outcome, Some(moment));
            }
        }
        self.make_idle(index);
    }

    /// Handles an unknown outcome.
    fn handle_unknown(&mut self, index: usize) {
        let Some(mut busy) = self.clients[index].busy.take() else { return };
        busy.unknown = true;
        if busy.retries && busy.attempt < 6 {
            self.attempt(index, busy);
        } else {
            self.make_idle(index);
        }
    }

    fn make_idle(&mut self, index: usize) {
        let idle_until = self.now + self.rng.random_range(1..=self.plan.think);
        self.clients[index] = Client { idle_until, busy: None };
    }
}
