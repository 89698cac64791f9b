//! Writes: running a closure until one of its attempts is committed.

use crate::db::Db;
use crate::error::{Error, Reason};
use crate::sqlite::tx::{Table, Tx};
use crate::transaction::outstanding::Ticket;
use crate::transaction::queue::{Call, Task, Transaction, WriterRequest};
use crate::types::Verdict;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

impl Db {
    /// Runs a transaction, and returns the result of its closure once a majority has stored it and this member has
    /// applied it. It takes effect exactly once, or not at all.
    ///
    /// The closure runs on the latest state and may run several times. So it must not use anything but `tx`: compute
    /// times, random values and other inputs before. It is interrupted after [`Options::closure_max`]. If it returns
    /// an error, its changes are rolled back.
    ///
    /// # Errors
    /// The closure's own, or converted from [`Error`]: `Unavailable` without a majority (within 2 s of its loss) or
    /// after [`Options::deadline`]; `Refused` if the closure did something that cannot be replicated.
    ///
    /// [`Options::closure_max`]: crate::Options::closure_max
    /// [`Options::deadline`]: crate::Options::deadline
    pub async fn write<T, E, F>(&self, work: F) -> Result<T, E>
    where
        F: Fn(&mut Tx<'_>) -> Result<T, E> + Send + Sync,
        E: From<Error> + Send,
        T: Send,
    {
        self.0.member.log.booted().await?;
        let ticket = self.0.outstanding.begin();
        let deadline = Instant::now() + self.0.member.options.deadline;
        // One for each attempt, because an early one can turn out to be the one that was committed.
        let mut results: Vec<Option<T>> = Vec::new();
        let mut write =
            Write { ticket: &ticket, deadline, attempt: 0, conflicts: 0, unanswered: false };
        loop {
            self.await_quorum(deadline).await;
            self.ready(deadline, write.unanswered)?;
            let (result, verdict) = self.attempt(&write, &work).await?;
            let ran = result.is_some();
            let failure = match result {
                Some(Ok(value)) => {
                    results.push(Some(value));
                    None
                }
                Some(Err(error)) => {
                    results.push(None);
                    Some(error)
                }
                None => None,
            };
            match (verdict, failure) {
                (Verdict::Committed { index, attempt }, _) => {
                    return self.committed(&write, results, index, attempt).await;
                }
                (Verdict::Refused(reason), _) => return Err(Error::Refused(reason).into()),
                (Verdict::Failed, Some(error)) if !write.unanswered => return Err(error),
                (Verdict::Failed, Some(error)) => {
                    // A copy of an earlier attempt may still be on its way. An empty transaction with the same id
                    // either excludes it or reveals that it was committed.
                    write.attempt += 1;
                    let (index, attempt) = self.fence(&mut write).await?;
                    return if attempt == write.attempt {
                        Err(error)
                    } else {
                        self.committed(&write, results, index, attempt).await
                    };
                }
                (Verdict::Conflict { index }, _) => {
                    write.conflicts += 1;
                    self.0.member.metrics.conflicts.add(1);
                    self.applied(index, &write).await?;
                }
                (Verdict::Retry | Verdict::Failed, _) => {
                    write.unanswered |= ran;
                    self.pause(deadline).await;
                }
                (Verdict::RetryNow, _) => {}
            }
            write.attempt += u32::from(ran);
        }
    }

    /// Runs statements, separated by semicolons, in a single transaction. They may do the same as closures.
    ///
    /// # Errors
    /// As [`Db::write`]; SQLite's own error if a statement is wrong or not allowed.
    pub async fn execute(&self, sql: &str) -> Result<Vec<Table>, Error> {
        self.write(|tx| Ok(tx.execute_all(sql)?)).await
    }

    async fn applied(&self, index: u64, write: &Write<'_>) -> Result<(), Error> {
        let applied = timeout_at(write.deadline, self.0.member.store.applied(index)).await;
        applied.map_err(|_| Error::Unavailable { reason: Reason::Behind, may_take_effect: true })
    }

    async fn committed<T, E: From<Error>>(
        &self,
        write: &Write<'_>,
        mut results: Vec<Option<T>>,
        index: u64,
        attempt: u32,
    ) -> Result<T, E> {
        self.0.member.metrics.transactions.add(1);
        // Later reads on this member must see the write.
        self.applied(index, write).await?;
        let result = results.get_mut(attempt as usize).and_then(Option::take);
        // Only successful attempts are committed. If this one has no result, the error must at least not claim that the
        // write had no effect.
        let unknown = Error::Unavailable { reason: Reason::Late, may_take_effect: true };
        result.ok_or_else(|| unknown.into())
    }

    /// Commits an empty transaction in place of earlier attempts, unless one of them was committed. Returns the index
    /// and the number of the committed attempt.
    async fn fence(&self, write: &mut Write<'_>) -> Result<(u64, u32), Error> {
        let nothing = |_: &mut Tx<'_>| Ok::<_, Error>(());
        loop {
            self.await_quorum(write.deadline).await;
            self.ready(write.deadline, true)?;
            match self.attempt(write, &nothing).await?.1 {
                Verdict::Committed { index, attempt } => return Ok((index, attempt)),
                Verdict::Refused(reason) => return Err(Error::Refused(reason)),
                Verdict::RetryNow => {}
                _ => self.pause(write.deadline).await,
            }
        }
    }

    /// Runs the closure when the writer leases its connection. Returns the closure's result, if it ran, and the verdict
    /// on this attempt.
    async fn attempt<T: Send, E: From<Error> + Send>(
        &self,
        write: &Write<'_>,
        work: &(impl Fn(&mut Tx<'_>) -> Result<T, E> + Sync),
    ) -> Result<(Option<Result<T, E>>, Verdict), Error> {
        let (borrower, lease) = oneshot::channel();
        let (reply, verdict) = oneshot::channel();
        let call = Call {
            id: write.ticket.id,
            oldest: write.ticket.oldest(),
            attempt: write.attempt,
            conflicts: write.conflicts,
            borrower: Some(borrower),
        };
        let work = |tx: &mut Tx<'_>| {
            tx.expect_schema(self.0.member.options.schema);
            work(tx)
        };
        let mut result = None;
        let settled = async {
            let transaction = Transaction { task: Task::Closure(call), reply };
            let request = WriterRequest::Transactions(vec![transaction]);
            let sent = self.0.writer.send(request).await;
            sent.map_err(|_| Error::stopped(write.unanswered))?;
            if let Ok(lease) = lease.await {
                let max = self.0.member.links.pace().extend(self.0.member.options.closure_max);
                result = Some(lease.run(max, work).await);
            }
            verdict.await.map_err(|_| Error::stopped(write.unanswered || result.is_some()))
        };
        let verdict = tokio::select! {
            verdict = timeout_at(write.deadline, settled) => verdict.unwrap_or(Ok(Verdict::Retry))?,
            () = self.0.member.quorum.lost() => Verdict::Retry,
        };
        Ok((result, verdict))
    }
}

/// A write in progress.
struct Write<'a> {
    ticket: &'a Ticket<'a>,
    deadline: Instant,
    /// The number of the closure's next run.
    attempt: u32,
    conflicts: u32,
    /// An earlier run has no verdict, so it may be in a log.
    unanswered: bool,
}
