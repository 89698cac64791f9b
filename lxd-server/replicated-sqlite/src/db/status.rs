//! Computing and publishing the status and the metrics of a member.

use crate::db::{Db, Inner};
use crate::group::parts::Parts;
use crate::group::quorum;
use crate::group::view::GroupView;
use crate::metrics::Metrics;
use crate::status::{PeerStatus, Status};
use crate::types::{NodeId, RaftMetrics};
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use tokio::sync::watch;
use tokio::time::Instant;

impl Db {
    /// Returns the current status of this member and its group.
    #[must_use]
    pub fn status(&self) -> Status {
        status(&self.0)
    }

    /// Returns [`Status::current`] without computing the rest of the status.
    #[must_use]
    pub fn current(&self) -> Option<std::time::Instant> {
        let member = &self.0.member;
        let view = GroupView::now(&member.raft);
        let metrics = member.raft.metrics();
        let applied = member.store.progress().index();
        let configs = view.membership.membership().get_joint_config();
        current(member, &metrics.borrow_watched(), applied, configs).map(Instant::into_std)
    }

    /// Returns the status as it changes. Changes of indexes and times alone are not reported.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Status> {
        let mut status = self.0.status.clone();
        // The current status is not a change.
        status.mark_unchanged();
        status
    }

    /// Returns the metrics of this member since it was opened.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let extent = *self.0.member.log.extent().borrow();
        self.0.member.metrics.metrics(extent.bytes, extent.last())
    }

    /// Reports a health problem of this member to all others, e.g. "no space left on device", or `None` when it is
    /// over. They receive it immediately, also when this replica has stopped, and show it as
    /// [`PeerStatus::problem`]. It has no other effect.
    pub fn set_problem(&self, problem: Option<String>) {
        self.0.member.links.set_problem(problem);
    }
}

/// Returns the last time at which this member was current. The leader is only as current as its quorum, and this
/// member may know that better.
fn current(
    member: &Parts,
    metrics: &RaftMetrics,
    applied: u64,
    configs: &[BTreeSet<NodeId>],
) -> Option<Instant> {
    member.freshness.note_leader(metrics, applied);
    let current = member.freshness.current(applied)?;
    let contact = quorum::last_contact(configs, member.identity.node, &member.links)?;
    Some(current.min(contact))
}

fn status(inner: &Inner) -> Status {
    let member = &inner.member;
    let metrics = member.raft.metrics().borrow_watched().clone();
    let progress = member.store.progress();
    let view = GroupView::now(&member.raft);
    let membership = view.membership.membership();
    let replication = metrics.replication.as_ref();
    let contacts = member.links.contacts();
    let silence = member.links.pace().silence();
    let addresses: BTreeMap<_, _> =
        membership.nodes().map(|(id, address)| (*id, address.clone())).collect();
    let recent = |time: Option<Instant>| time.is_some_and(|time| time.elapsed() < silence);
    let peer = |id: &NodeId| {
        let contact = contacts.get(id);
        let matched = replication.and_then(|all| all.get(id)).and_then(|matched| matched.as_ref());
        PeerStatus {
            matched: matched.map(|matched| matched.index),
            last_ack: contact.and_then(|contact| contact.answered).map(Instant::into_std),
            connected: contact.is_some_and(|contact| {
                contact.connected && (recent(contact.answered) || recent(contact.last))
            }),
            calls: contact.is_some_and(|contact| contact.calls),
            problem: contact.and_then(|contact| contact.problem.clone()),
            removed: contact.is_some_and(|contact| contact.removed),
        }
    };
    let configs = membership.get_joint_config();
    let own = member.identity.node;
    let current = current(member, &metrics, progress.index(), configs);
    let closed = inner.closed.borrow().then(|| "closed".to_owned());
    let others = addresses.keys().filter(|id| **id != own);
    Status {
        node: own,
        leader: view.leader,
        term: view.term,
        applied: progress.index(),
        committed: metrics.local_committed.map_or(0, |id| id.index),
        schema: progress.schema,
        voters: membership.voter_ids().collect(),
        changing: configs.len() > 1,
        learners: membership.learner_ids().collect(),
        peers: others.map(|id| (*id, peer(id))).collect(),
        addresses,
        quorum: member.quorum.has_quorum() && !configs.is_empty(),
        current: current.map(Instant::into_std),
        stopped: closed.or(metrics.running_state.err().map(|fatal| fatal.to_string())),
        problem: member.links.problem().borrow().clone(),
    }
}

/// Publishes the status whenever it changes, except for indexes and times.
pub(super) async fn publish(inner: Weak<Inner>, sender: watch::Sender<Status>) {
    let Some(strong) = inner.upgrade() else { return };
    let mut view = strong.member.view.receiver();
    let mut links = strong.member.links.changes();
    let mut quorum = strong.member.quorum.watch();
    drop(strong);
    // The end of Raft is a change, too.
    let mut running = true;
    let mut led = None;
    loop {
        let Some(strong) = inner.upgrade() else { return };
        let now = status(&strong);
        let leads = now.leader.map(|leader| (now.term, leader));
        if leads.is_some() && leads != led {
            strong.member.metrics.leaders.add(1);
            led = leads;
        }
        drop(strong);
        sender.send_if_modified(|last| {
            let changed = last.clone().settled() != now.clone().settled();
            *last = now;
            changed
        });
        tokio::select! {
            changed = view.changed(), if running => running = changed.is_ok(),
            changed = links.changed() => if changed.is_err() { return },
            changed = quorum.changed() => if changed.is_err() { return },
        }
    }
}
