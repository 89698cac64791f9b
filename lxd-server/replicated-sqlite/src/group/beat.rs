//! The work that a member repeats at the interval of heartbeats. It replaces the ticks of openraft, which wake the
//! member five times as often, except while an election can become due.

use crate::group::parts::Parts;
use crate::group::slowness;
use tokio::time::{Instant, sleep_until};

/// Adapts the member's pace, and sends the heartbeats of a leader, until Raft stops.
pub(crate) async fn run(member: Parts) {
    let Parts { raft, links, options, .. } = &member;
    let mut own = links.pace().delays();
    loop {
        // The interval does not grow with the pace, because followers can have a smaller factor.
        let due = Instant::now() + options.heartbeat;
        sleep_until(due).await;
        own.note(due.elapsed());
        slowness::adapt(&member, &own);
        let leads = raft.is_leader();
        raft.runtime_config().tick(!leads && !supports_leader(&member));
        if leads && raft.trigger().heartbeat().await.is_err() {
            return;
        }
    }
}

/// Returns whether this member has heard from its leader so recently that no election is due before the next beat.
fn supports_leader(Parts { freshness, store, options, .. }: &Parts) -> bool {
    freshness.current(store.index()).is_some_and(|heard| heard.elapsed() < options.election_max)
}
