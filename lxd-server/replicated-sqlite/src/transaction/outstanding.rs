//! The ids of this member's transactions, and the oldest one in progress. The leader deletes its records of older ones.

use crate::types::{NodeId, TxId};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;

/// Assigns transaction ids.
#[derive(Debug)]
pub(crate) struct Outstanding {
    node: NodeId,
    boot: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: u64,
    open: BTreeSet<u64>,
}

impl Outstanding {
    pub(crate) fn new(node: NodeId, boot: u64) -> Self {
        Self { node, boot, state: Mutex::default() }
    }

    /// Returns a new id. Its transaction is in progress until the ticket is dropped.
    pub(crate) fn begin(&self) -> Ticket<'_> {
        let mut state = self.state();
        state.last += 1;
        let sequence = state.last;
        state.open.insert(sequence);
        Ticket { owner: self, id: TxId { node: self.node, boot: self.boot, sequence } }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// A transaction in progress.
#[derive(Debug)]
pub(crate) struct Ticket<'a> {
    owner: &'a Outstanding,
    pub(crate) id: TxId,
}

impl Ticket<'_> {
    /// Returns the sequence number of the oldest transaction in progress.
    pub(crate) fn oldest(&self) -> u64 {
        self.owner.state().open.first().copied().unwrap_or(self.id.sequence)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.owner.state().open.remove(&self.id.sequence);
    }
}
