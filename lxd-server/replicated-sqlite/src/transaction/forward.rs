//! Writes on members other than the leader. They run the closures to record transcripts, which the leader replays.

use crate::error::Error;
use crate::transaction::batch::{Close, close, ended_itself};
use crate::transaction::lease::grant_lease;
use crate::transaction::queue::Task;
use crate::transaction::writer::{Writer, reject_one, rejection_reason};
use crate::types::{Submission, Verdict};
use std::time::Duration;
use tokio::time::timeout;

/// Largest size of the transcripts in a request to the leader, in bytes, unless a single one is larger.
const REQUEST_BYTES: usize = 4 << 20;
/// Longest time for waiting until the result of a request is applied here.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a transaction before the leader has responded.
enum Progress {
    Recorded(Submission),
    Sent,
    Settled(Verdict),
}

impl Progress {
    fn take_submission(&mut self) -> Option<Submission> {
        match std::mem::replace(self, Self::Sent) {
            Self::Recorded(submission) => Some(submission),
            other => {
                *self = other;
                None
            }
        }
    }
}

impl Writer {
    /// Runs a batch on this member and lets the leader replay it.
    pub(super) async fn forward(&self, batch: &mut [Task]) -> Result<Vec<Verdict>, Error> {
        let leader = self.member.view.leader();
        let Some(leader) = leader.filter(|leader| leader != self.member.raft.node_id()) else {
            return Ok(vec![Verdict::Retry; batch.len()]);
        };
        let mut all = self.record(batch).await?;
        let submissions: Vec<_> = all.iter_mut().filter_map(Progress::take_submission).collect();
        let mut verdicts = Vec::new().into_iter();
        if !submissions.is_empty() {
            tokio::select! {
                response = self.member.links.submit(leader, submissions) => {
                    verdicts = response.unwrap_or_default().into_iter();
                }
                _ = self.member.view.other_than(Some(leader)) => {}
                () = self.member.quorum.lost() => {}
            }
        }
        let verdicts = all.into_iter().map(|progress| match progress {
            Progress::Sent => verdicts.next().unwrap_or(Verdict::Retry),
            Progress::Recorded(_) => Verdict::Retry,
            Progress::Settled(verdict) => verdict,
        });
        let verdicts: Vec<_> = verdicts.collect();
        let newest = verdicts.iter().map(|verdict| match verdict {
            Verdict::Committed { index, .. } | Verdict::Conflict { index } => *index,
            _ => 0,
        });
        // The next batch and later reads on this member must see the result. If it does not arrive in time, this
        // member is cut off and waiting longer would not help.
        let applied = self.member.store.applied(newest.max().unwrap_or(0));
        let _ = timeout(self.member.links.pace().extend(TIMEOUT), applied).await;
        Ok(verdicts)
    }

    /// Runs a batch on the local replica and rolls it back.
    async fn record(&self, batch: &mut [Task]) -> Result<Vec<Progress>, Error> {
        let mut writers = self.member.store.owned_writers().await?;
        writers.work.execute("BEGIN")?;
        let mut base = Some(self.member.store.progress().version);
        let mut all = Vec::with_capacity(batch.len());
        let mut total = 0;
        for task in &mut *batch {
            // Other members sent this while this one was still the leader. They have to find the new one.
            let Task::Closure(call) = task else {
                all.push(Progress::Settled(Verdict::Retry));
                continue;
            };
            if total > REQUEST_BYTES {
                all.push(Progress::Settled(Verdict::RetryNow));
                continue;
            }
            writers.work.tx().execute(sqlx::query("/* writer */ SAVEPOINT one"))?;
            let (returned, ran) = grant_lease(writers, call.borrower.take(), true).await;
            writers = returned;
            let transcript = ran?;
            let failed = transcript.as_ref().is_none_or(|transcript| transcript.failed);
            let how = if failed { Close::Undo } else { Close::Keep };
            if !close(&mut writers.work.tx(), how)? {
                writers.reset();
                // SQLite ends the transaction when it interrupts a write.
                let verdict = transcript.map_or(Verdict::Failed, |_| ended_itself());
                let verdicts = reject_one(all.len(), &verdict, batch.len()).into_iter().flatten();
                return Ok(verdicts.map(Progress::Settled).collect());
            }
            // The caller has given up, or the closure was interrupted.
            let Some(transcript) = transcript else {
                all.push(Progress::Settled(Verdict::Failed));
                continue;
            };
            let bytes = transcript.size();
            let base = base.take();
            if bytes > self.member.options.change_bytes_max {
                all.push(Progress::Settled(Verdict::Refused(rejection_reason(true).to_owned())));
                continue;
            }
            total += bytes;
            let id = call.id;
            let oldest = call.oldest;
            let attempt = call.attempt;
            let conflicts = call.conflicts;
            let submission = Submission { id, oldest, attempt, base, conflicts, transcript };
            all.push(Progress::Recorded(submission));
        }
        writers.reset();
        Ok(all)
    }
}
