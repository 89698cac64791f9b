//! Starting an election as soon as the leader's connection is reset, instead of waiting for its lease to end.
//!
//! A reset is better evidence than silence, but no proof. So each voter only gives up its own support for the leader,
//! and the pre-vote finds out whether a majority has done the same. A single bad link does not depose the leader unless
//! it stays bad. [`super::bypass`] handles that case.

use crate::state::apply::Raft;
use crate::types::{NodeId, RaftMetrics};
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Time between the elections of two voters, so that they do not split the vote. It covers a few round trips and the
/// fdatasync of a vote.
const TURN: Duration = Duration::from_millis(15);

/// Number of attempts, in case other voters notice the reset later or the vote is split. Each takes twice as long as
/// the one before, for slow networks and busy machines. After that the election timer takes over.
const ATTEMPTS: usize = 6;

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
