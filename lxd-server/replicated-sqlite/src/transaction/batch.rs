//! The transactions of a batch on the leader: running each on top of those before it, and their verdicts.

use crate::error::{Error, io};
use crate::sqlite::authorizer::Author;
use crate::sqlite::changeset::{self, Failure};
use crate::sqlite::connection::{Connection, pause};
use crate::sqlite::transcript::{normalise, replay};
use crate::sqlite::tx::Tx;
use crate::state::store::{Owned, Writers};
use crate::transaction::lease::grant_lease;
use crate::transaction::queue::Task;
use crate::types::{Submission, TxId, Verdict};
use sqlx::Row;

/// Number of completed transactions whose rows may remain. Deleting each one immediately would cost two statements per
/// batch.
const SLACK: u64 = 64;

/// The outcome of running a transaction.
pub(super) enum Outcome {
    /// It is part of the batch.
    Part,
    /// It is not part of the batch. This is its verdict once the outcome of the batch is known.
    Decided(Verdict),
    /// It ended the SQLite transaction of the whole batch, e.g. by `INSERT OR ROLLBACK`. This is its verdict.
    Ended(Verdict),
}

/// Returns the verdict on a closure that ended the SQLite transaction around it.
pub(super) fn ended_itself() -> Verdict {
    Verdict::Refused("a transaction must not end itself".to_owned())
}

/// Returns whether a changeset can be applied to the state that it was computed on.
pub(super) fn try_changeset(apply: &mut Connection, changeset: &[u8]) -> Result<bool, Error> {
    apply.begin()?;
    let result = changeset::apply(apply, changeset);
    apply.execute("ROLLBACK")?;
    match result {
        Ok(()) => Ok(true),
        Err(Failure::Conflict) => Ok(false),
        Err(Failure::Storage(error)) => Err(error.into()),
    }
}

/// Runs a transaction on top of those before it in the batch. The first one gets the `version` of the data.
pub(super) async fn run_transaction(
    mut writers: Owned,
    task: &mut Task,
    version: Option<u64>,
) -> (Owned, Result<Outcome, Error>) {
    match begin(&mut writers.work.tx(), task.id(), task.oldest()) {
        Ok(None) => {}
        Ok(Some(verdict)) => return (writers, Ok(Outcome::Decided(verdict))),
        Err(error) => return (writers, Err(error.into())),
    }
    let mut ended = ended_itself();
    let (mut writers, verdict) = match task {
        Task::Replay(submission) => {
            pause().await;
            let verdict = replay_submission(&mut writers, submission, version);
            (writers, verdict)
        }
        Task::Closure(call) => match grant_lease(writers, call.borrower.take(), false).await {
            (writers, Ok(Some(transcript))) if !transcript.failed => (writers, Ok(None)),
            (writers, Ok(Some(_))) => (writers, Ok(Some(Verdict::Failed))),
            (writers, Ok(None)) => {
                // SQLite ends the transaction when it interrupts a write.
                ended = Verdict::Failed;
                (writers, Ok(Some(Verdict::Failed)))
            }
            (writers, Err(error)) => (writers, Err(error)),
        },
    };
    let outcome = verdict.and_then(|verdict| end(&mut writers.work.tx(), task, verdict));
    (writers, outcome.map(|outcome| outcome.unwrap_or(Outcome::Ended(ended))))
}

/// Replays the transcript of another member. Returns `None` if it saw the same and succeeded.
fn replay_submission(
    writers: &mut Writers,
    submission: &Submission,
    version: Option<u64>,
) -> Result<Option<Verdict>, Error> {
    let transcript = &submission.transcript;
    normalise(&mut writers.work)?;
    writers.set_author(Author::Closure);
    let differs = replay(&mut writers.work, transcript);
    writers.set_author(Author::Writer);
    Ok(match differs? {
        None if transcript.failed => Some(Verdict::Failed),
        None => None,
        // The transaction ran on the same version of the data, so running it again would not help.
        Some(step) if version.is_some() && version == submission.base => {
            let sql = transcript.steps.get(step).map_or("", |step| &step.sql);
            let reason = format!("two members see different results of the same statement: {sql}");
            tracing::error!(
                member = submission.id.node,
                sql,
                "Two members see different results of the same statement"
            );
            Some(Verdict::Refused(reason))
        }
        // The index follows when the batch is settled.
        Some(_) => Some(Verdict::Conflict { index: 0 }),
    })
}

/// Opens a transaction's savepoint. Returns its verdict if it is already over.
fn begin(tx: &mut Tx<'_>, id: TxId, oldest: u64) -> sqlx::Result<Option<Verdict>> {
    let node = signed(id.node);
    let boot = signed(id.boot);
    let sequence = signed(id.sequence);
    let row = sqlx::query(
        "/* writer */ SELECT
            (SELECT attempt FROM _tx WHERE node = ?1 AND boot = ?2 AND sequence = ?3),
            (SELECT boot FROM _floor WHERE node = ?1), (SELECT oldest FROM _floor WHERE node = ?1)",
    )
    .bind(node)
    .bind(boot)
    .bind(sequence);
    let row = tx.fetch_one(row)?;
    if let Some(attempt) = row.try_get(0)? {
        // The index follows when the batch is settled, because the original may be part of it.
        return Ok(Some(Verdict::Committed { index: 0, attempt }));
    }
    let floor: Option<(i64, i64)> = row.try_get::<Option<i64>, _>(1)?.zip(row.try_get(2)?);
    if floor.is_some_and(|floor| (boot, sequence) < floor) {
        // A late copy, whose sender already has its result or has stopped.
        return Ok(Some(Verdict::Refused("the transaction is too old".to_owned())));
    }
    let oldest = signed(oldest);
    let is_due = match floor {
        Some((same, floor)) if same == boot => oldest.saturating_sub(floor) >= signed(SLACK),
        _ => true,
    };
    if is_due {
        advance_floor(tx, node, boot, oldest)?;
    }
    tx.execute(sqlx::query("/* writer */ SAVEPOINT one"))?;
    Ok(None)
}

/// Records which of a member's transactions are over, and deletes their rows.
fn advance_floor(tx: &mut Tx<'_>, node: i64, boot: i64, oldest: i64) -> sqlx::Result<()> {
    let floor = sqlx::query("/* writer */ REPLACE INTO _floor VALUES (?, ?, ?)");
    tx.execute(floor.bind(node).bind(boot).bind(oldest))?;
    let over = "/* writer */ DELETE FROM _tx WHERE node = ? AND (boot, sequence) < (?, ?)";
    tx.execute(sqlx::query(over).bind(node).bind(boot).bind(oldest)).map(drop)
}

/// Closes a transaction's savepoint. Returns `None` if the SQLite transaction around it has ended.
fn end(tx: &mut Tx<'_>, task: &Task, verdict: Option<Verdict>) -> Result<Option<Outcome>, Error> {
    if let Some(verdict) = verdict {
        return Ok(close(tx, Close::Undo)?.then_some(Outcome::Decided(verdict)));
    }
    // Outside of a transaction the commit hook would reject the insert, so close the savepoint first.
    if !close(tx, Close::Keep)? {
        return Ok(None);
    }
    let id = task.id();
    let insert = sqlx::query("/* writer */ INSERT INTO _tx VALUES (?, ?, ?, ?)")
        .bind(signed(id.node))
        .bind(signed(id.boot))
        .bind(signed(id.sequence))
        .bind(task.attempt());
    tx.execute(insert)?;
    Ok(Some(Outcome::Part))
}

/// The way in which a savepoint ends.
#[derive(Clone, Copy)]
pub(super) enum Close {
    Keep,
    Undo,
}

/// Ends the savepoint `one`. Returns `false` if the SQLite transaction around it has ended.
pub(super) fn close(tx: &mut Tx<'_>, how: Close) -> Result<bool, Error> {
    if matches!(how, Close::Undo) {
        match tx.execute(sqlx::query("/* writer */ ROLLBACK TO one")) {
            Ok(_) => {}
            Err(sqlx::Error::Database(_)) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    match tx.execute(sqlx::query("/* writer */ RELEASE one")) {
        Ok(_) => Ok(true),
        Err(sqlx::Error::Database(_)) => Ok(false),
        Err(error) => Err(io(error).into()),
    }
}

/// Completes the verdicts once the outcome of the batch is known.
pub(super) fn settle(
    batch: &[Task],
    verdicts: Vec<Option<Verdict>>,
    index: u64,
    committed: bool,
    otherwise: &Verdict,
) -> Vec<Verdict> {
    let lost = !committed && verdicts.iter().any(Option::is_none);
    let settled = batch.iter().zip(verdicts).map(|(task, verdict)| match verdict {
        None if committed => Verdict::Committed { index, attempt: task.attempt() },
        None => otherwise.clone(),
        // These may depend on the batch: on the original of a duplicate, or a row that made a closure fail.
        Some(Verdict::Committed { .. } | Verdict::Failed) if lost => otherwise.clone(),
        Some(Verdict::Committed { attempt, .. }) => Verdict::Committed { index, attempt },
        Some(Verdict::Conflict { .. }) => Verdict::Conflict { index },
        Some(other) => other,
    });
    settled.collect()
}

/// Converts a counter. SQLite's integers are signed, and no counter reaches the sign.
fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
