//! Limits the size of the log, in entries and in bytes. openraft can limit the number of entries, but not together with
//! a limit in bytes.

use crate::group::parts::Parts;
use crate::log::store::LogStore;
use crate::state::apply::Raft;
use crate::types::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver;
use std::time::Duration;
use tokio::time::timeout;

/// Pause before the next attempt to make a snapshot, or to cut a log that is too large.
const PAUSE: Duration = Duration::from_secs(1);

/// Cuts the log back after each snapshot, and makes a snapshot whenever the log is too large.
pub(crate) async fn run(member: Parts) {
    let Parts { raft, log, options, .. } = &member;
    let entries = by_entries(raft, options.entries_kept);
    futures::future::join(entries, by_bytes(raft, log, options.log_bytes_max)).await;
}

/// Keeps some of the entries that a snapshot holds, for members that lag a little. Ends with Raft.
async fn by_entries(raft: &Raft, kept: u64) -> Option<()> {
    let mut snapshots = raft.watch_snapshot_progress();
    let mut seen = None;
    loop {
        seen = snapshots.wait_until(|last| *last > seen).await.ok()?;
        if let Some(upto) = seen.and_then(|last| last.index.checked_sub(kept)) {
            raft.trigger().purge_log(upto).await.ok()?;
        }
    }
}

async fn by_bytes(raft: &Raft, log: &LogStore, max: u64) {
    let mut extent = log.extent();
    loop {
        if extent.wait_for(|extent| extent.bytes > max).await.is_err() {
            return;
        }
        if cut(raft).await.is_none() {
            return;
        }
        // Entries that are being sent to a member cannot be purged yet.
        let _ = timeout(PAUSE, extent.wait_for(|extent| extent.bytes <= max)).await;
    }
}

/// Makes a snapshot and purges all entries that it holds. Returns `None` if Raft has ended.
pub(crate) async fn cut(raft: &Raft) -> Option<()> {
    let applied = raft.metrics().borrow_watched().last_applied?.index;
    snapshot(raft, applied).await?;
    // openraft never purges past a snapshot, nor entries that it is sending.
    raft.trigger().purge_log(applied).await.ok()
}

/// Makes a snapshot that holds the applied entry `index`. Returns `None` if Raft has ended.
pub(crate) async fn snapshot(raft: &Raft, index: u64) -> Option<()> {
    let holds_entry = |metrics: &RaftMetrics| metrics.snapshot.map_or(0, |id| id.index) >= index;
    // openraft ignores the request while it makes another snapshot, which may end before that entry.
    loop {
        raft.trigger().snapshot().await.ok()?;
        if let Ok(made) = timeout(PAUSE, raft.wait(None).metrics(holds_entry, "a snapshot")).await {
            return made.ok().map(drop);
        }
    }
}
