//! Starting an election as soon as the leader's connection is reset, instead of waiting for its lease to end.
//!
//! A reset is better evidence than silence, but no proof. So each voter only gives up its own support for the leader,
//! and the pre-vote finds out whether a majority has done the same. A single bad link does not depose the leader unless
//! it stays bad. In that case the member behind it asks another voter to lead.

use crate::group::parts::Parts;
use crate::state::apply::Raft;
use crate::transport::links::Links;
use crate::types::{NodeId, RaftMetrics};
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// Time between the elections of two voters, so that they do not split the vote. It covers a few round trips and the
/// fdatasync of a vote.
const TURN: Duration = Duration::from_millis(15);

/// Number of attempts, in case other voters notice the reset later or the vote is split. Each takes twice as long as
/// the one before, for slow networks and busy machines. After that the election timer takes over.
const ATTEMPTS: usize = 6;

/// Number of silence periods after which a member asks another voter to lead. This is well within the deadline of
/// waiting requests, and longer than a short outage of the link.
const SILENCES: u32 = 2;

/// Starts an election whenever the connection to the leader is reset. A later loss ends the attempts for an earlier
/// one.
pub(crate) async fn on_reset(raft: Raft, mut resets: mpsc::Receiver<NodeId>) {
    let mut running: BoxFuture<'_, Result<(), ()>> = pending().boxed();
    loop {
        tokio::select! {
            reset = resets.recv() => {
                let Some(peer) = reset else { return };
                let metrics = raft.metrics().borrow_watched().clone();
                if metrics.current_leader == Some(peer) {
                    running = elect(&raft, peer, metrics).boxed();
                }
            }
            ended = &mut running => {
                if ended.is_err() {
                    return;
                }
                running = pending().boxed();
            }
        }
    }
}

/// Asks another voter to lead when this member has not heard from the leader for some time although a majority
/// responds: the link between the two is down, and all requests here need the leader. It asks once per period, so that
/// several such members take turns instead of deposing each other at the same time.
pub(crate) async fn bypass_bad_link(member: Parts) {
    let Parts { raft, view, links, quorum, .. } = &member;
    let mut changes = links.changes();
    let mut asked = None;
    loop {
        changes.mark_unchanged();
        let leader = view.leader();
        let timeout = SILENCES * links.pace().silence();
        let heard = leader.and_then(|leader| last_contact(links, leader));
        let due = heard.map(|heard| asked.map_or(heard, |asked| heard.max(asked)) + timeout);
        tokio::select! {
            () = until(due) => {
                let is_extended = SILENCES * links.pace().silence() > timeout;
                if is_extended || leader.and_then(|leader| last_contact(links, leader)) != heard {
                    continue;
                }
                asked = Some(Instant::now());
                let metrics = raft.metrics().borrow_watched().clone();
                if quorum.has_quorum() && metrics.current_leader == leader {
                    ask_voter_to_lead(links, *raft.node_id(), &metrics).await;
                }
            }
            changed = changes.changed() => if changed.is_err() { return },
            changed = view.other_than(leader) => if changed.is_err() { return },
        }
    }
}

/// Returns the last time at which the leader responded or sent a request, or `None` if this member leads.
fn last_contact(links: &Links, leader: NodeId) -> Option<Instant> {
    let contact = links.contacts().remove(&leader)?;
    Some(contact.last.unwrap_or(contact.since))
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => pending().await,
    }
}

/// Asks the other voters until one agrees. It starts an election as if the leader had transferred the leadership to it.
async fn ask_voter_to_lead(links: &Links, own: NodeId, metrics: &RaftMetrics) {
    let contacts = links.contacts();
    let reached = |voter: &NodeId| contacts.get(voter).is_some_and(|contact| contact.connected);
    let voters = metrics.membership_config.membership().voter_ids();
    // The stream to the leader may still count as connected.
    let other = |voter: &NodeId| *voter != own && metrics.current_leader != Some(*voter);
    for voter in voters.filter(|voter| other(voter) && reached(voter)) {
        tracing::info!(
            leader = metrics.current_leader,
            voter,
            "The leader is unreachable, asking another voter to lead"
        );
        if links.ask_to_lead(voter, metrics.vote).await {
            return;
        }
    }
}

async fn elect(raft: &Raft, lost: NodeId, metrics: RaftMetrics) -> Result<(), ()> {
    // openraft has no call to release the leader's lease. A transfer does that on all members but its target, so name
    // another member as the target.
    let release = TransferLeaderRequest::new(metrics.vote, lost, None);
    raft.handle_transfer_leader(release).await.map_err(drop)?.ok();
    let voters = metrics.membership_config.membership().voter_ids().filter(|voter| *voter != lost);
    let mut voters: Vec<NodeId> = voters.collect();
    voters.sort_unstable();
    let Some(turn) = voters.iter().position(|voter| voter == raft.node_id()) else { return Ok(()) };
    sleep(turns(turn)).await;
    let mut seen = metrics.vote;
    let mut pause = turns(voters.len());
    for _ in 0..ATTEMPTS {
        let now = raft.metrics().borrow_watched().clone();
        // An election in progress, or a tied one of this member, gets time to complete. A second one could depose the
        // winner of the first.
        let in_progress = std::mem::replace(&mut seen, now.vote) != now.vote;
        if !in_progress && now.current_leader.is_none_or(|leader| leader == lost) {
            raft.trigger().elect(true).await.map_err(drop)?;
        }
        sleep(pause).await;
        pause *= 2;
    }
    Ok(())
}

fn turns(count: usize) -> Duration {
    TURN * u32::try_from(count).unwrap_or(u32::MAX)
}
