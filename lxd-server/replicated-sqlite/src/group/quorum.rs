//! Whether this member reaches a majority of the voters. Without one, requests fail instead of waiting.

use crate::group::view::{GroupView, ViewWatch};
use crate::transport::links::Links;
use crate::types::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// Interval at which a member without a quorum checks for one.
const INTERVAL: Duration = Duration::from_millis(100);

/// Whether there is a quorum. Clones share it.
///
/// A member without a group has no quorum to lose. The value follows the group with a delay, so it would otherwise
/// reject the first requests of a new member.
#[derive(Clone)]
pub(crate) struct Quorum(watch::Receiver<bool>);

impl Quorum {
    /// Creates the watch, and the task that updates it. The quorum is lost after a silence of twice the election
    /// maximum.
    pub(crate) fn new(
        own: NodeId,
        view: &ViewWatch,
        links: Links,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let sender = watch::Sender::new(true);
        let quorum = Self(sender.subscribe());
        (quorum, update(own, view.receiver(), links, sender))
    }

    pub(crate) fn has_quorum(&self) -> bool {
        *self.0.borrow()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<bool> {
        self.0.clone()
    }

    /// Waits until there is no quorum.
    pub(crate) async fn lost(&self) {
        // An error means that the member is closing, so there is nothing to wait for either.
        let _ = self.0.clone().wait_for(|has_quorum| !has_quorum).await;
    }
}

async fn update(
    own: NodeId,
    mut view: watch::Receiver<GroupView>,
    links: Links,
    sender: watch::Sender<bool>,
) {
    let mut changes = links.changes();
    // Raft may stop before this member is closed.
    let mut running = true;
    let mut is_removed = false;
    loop {
        let configs = view.borrow().membership.membership().get_joint_config().clone();
        // The clock is read first, because a process can be suspended at any time.
        let now = Instant::now();
        let silence = links.pace().silence();
        let until = last_contact(&configs, own, &links).map(|last| last + silence);
        // After a recovery, the members that were given up may still be a majority of the former group. They must not
        // continue when the recovered member is down.
        is_removed |= links.contacts().values().any(|contact| contact.removed);
        let has_quorum = !is_removed && until.is_none_or(|until| until > now);
        if sender.send_if_modified(|last| std::mem::replace(last, has_quorum) != has_quorum) {
            tracing::info!(has_quorum, "Quorum gained or lost");
        }
        tokio::select! {
            () = next_check(until, has_quorum) => {}
            changed = changes.changed() => if changed.is_err() { return },
            changed = voters_change(&mut view, &configs), if running => running = changed.is_ok(),
        }
    }
}

/// Waits until the quorum may be lost, or until it may be back. The latter needs a timer: after the process was
/// suspended, pending responses arrive without any change of the links.
async fn next_check(until: Option<Instant>, has_quorum: bool) {
    match until {
        Some(until) if has_quorum => sleep_until(until).await,
        _ => sleep(INTERVAL).await,
    }
}

/// Returns the last time at which a majority responded, or `None` without a group. During a change of voters, both
/// majorities count.
pub(crate) fn last_contact(
    configs: &[BTreeSet<NodeId>],
    own: NodeId,
    links: &Links,
) -> Option<Instant> {
    configs.iter().map(|voters| last_majority(voters, own, links)).min()
}

/// Returns the last time at which a majority of these voters, this member included, had responded. A voter that has
/// never responded counts from the first attempt to reach it.
fn last_majority(voters: &BTreeSet<NodeId>, own: NodeId, links: &Links) -> Instant {
    let now = Instant::now();
    let contacts = links.contacts();
    let mut times: Vec<Instant> = voters
        .iter()
        .map(|voter| match contacts.get(voter) {
            Some(contact) if *voter != own => contact.silent_since(),
            // This member itself, or one that is about to be called.
            _ => now,
        })
        .collect();
    times.sort_unstable_by(|a, b| b.cmp(a));
    times.get(voters.len() / 2).copied().unwrap_or(now)
}

async fn voters_change(
    view: &mut watch::Receiver<GroupView>,
    configs: &[BTreeSet<NodeId>],
) -> Result<(), watch::error::RecvError> {
    let changed = |now: &GroupView| now.membership.membership().get_joint_config() != configs;
    view.wait_for(changed).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    #[tokio::test]
    async fn a_member_without_a_quorum_checks_again() {
        let past = Instant::now().checked_sub(Duration::from_secs(60));
        for until in [past, None] {
            timeout(Duration::from_secs(30), next_check(until, false)).await.unwrap();
        }
    }
}
