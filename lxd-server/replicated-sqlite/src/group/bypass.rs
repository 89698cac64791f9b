//! Bypassing a bad link to the leader: a member that reaches a majority, but not the leader, asks another voter to lead.
//!
//! Such a member misses the results of elections, so it learns from that voter who leads.

use crate::group::parts::Parts;
use crate::transport::link::Contact;
use crate::types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Number of silence periods after which a link is bad. This is well within the deadline of waiting requests, and
/// longer than a short outage of the link.
const SILENCES: u32 = 2;

/// Bypasses bad links whenever this member has a quorum, until Raft stops.
pub(crate) async fn run(member: Parts) {
    let mut quorum = member.quorum.watch();
    loop {
        let has_quorum = *quorum.borrow_and_update();
        tokio::select! {
            () = bypass_repeatedly(&member), if has_quorum => {}
            changed = quorum.changed() => if changed.is_err() { return },
            () = member.view.stopped() => return,
        }
    }
}

async fn bypass_repeatedly(member: &Parts) {
    for turn in 0.. {
        // After a partition, the link to the leader may be the last to return. After a bypass, the election takes time.
        sleep(silence_max(member)).await;

        loop {
            let next = next_check(member);
            if has_bad_link(member) && bypass(member, turn).await {
                break;
            }
            sleep_until(next).await;
        }
    }
}

/// Asks the other voters to replace a leader behind a bad link, and returns whether one has agreed.
async fn bypass(member: &Parts, turn: usize) -> bool {
    let Parts { raft, links, .. } = member;
    for voter in candidates(member, turn) {
        let own = raft.metrics().borrow_watched().vote;
        let Some(vote) = links.vote_of(voter, own).await else { continue };
        let is_outdated = own.committed && own > vote;
        if !vote.committed || is_outdated {
            continue;
        }

        let leader = vote.leader_id.voted_for;
        if !links.contacts().get(&leader).is_some_and(|contact| is_bad(member, contact)) {
            return false;
        }

        tracing::info!(leader, voter, "The leader is unreachable, asking another voter to lead");
        if links.ask_to_lead(voter, vote).await {
            return true;
        }
    }
    false
}

/// Returns the voters that this member reaches. Each turn begins with another one, because the previous one may have
/// lost its election or have a bad link itself.
fn candidates(member: &Parts, turn: usize) -> Vec<NodeId> {
    let contacts = member.links.contacts();
    let is_reached = |voter: &NodeId| {
        contacts.get(voter).is_some_and(|contact| contact.connected && !is_bad(member, contact))
    };

    let membership = member.view.receiver().borrow().membership.clone();
    let mut voters: Vec<NodeId> = membership.voter_ids().filter(is_reached).collect();

    let first = turn.checked_rem(voters.len()).unwrap_or(0);
    voters.rotate_left(first);
    voters
}

/// Returns the earliest time at which a further link can be bad, also if the pace returns to normal.
fn next_check(member: &Parts) -> Instant {
    let now = Instant::now();
    let latest = now + SILENCES * member.options.silence();
    let times = member.links.contacts().into_values().map(|contact| bad_from(member, &contact));
    times.filter(|time| *time > now).fold(latest, Instant::min)
}

fn has_bad_link(member: &Parts) -> bool {
    member.links.contacts().values().any(|contact| is_bad(member, contact))
}

fn is_bad(member: &Parts, contact: &Contact) -> bool {
    bad_from(member, contact) <= Instant::now()
}

/// Returns the time from which a link is bad if it stays silent.
fn bad_from(member: &Parts, contact: &Contact) -> Instant {
    contact.silent_since() + silence_max(member)
}

fn silence_max(member: &Parts) -> Duration {
    SILENCES * member.links.pace().silence()
}
