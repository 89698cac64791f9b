//! Reads: linearizable ones, and those of the local replica.

use crate::db::Db;
use crate::error::Error;
use crate::sqlite::connection::pause;
use crate::sqlite::tx::Tx;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

impl Db {
    /// Reads a state that is at least as new as the call (linearizable). The closure may only read.
    ///
    /// # Errors
    /// The closure's own, or converted from [`Error`]: `Unavailable` without a majority or after the deadline.
    pub async fn read<T, E, F>(&self, work: F) -> Result<T, E>
    where
        F: FnOnce(&mut Tx<'_>) -> Result<T, E> + Send,
        E: From<Error> + Send,
        T: Send,
    {
        self.0.member.metrics.reads.add(1);
        self.catch_up(Instant::now() + self.0.member.options.deadline).await?;
        self.read_local(work).await
    }

    /// Reads the replica of this member, which may lag behind. Needs no majority.
    ///
    /// # Errors
    /// The closure's own, or converted from [`Error`].
    pub async fn read_local<T, E, F>(&self, work: F) -> Result<T, E>
    where
        F: FnOnce(&mut Tx<'_>) -> Result<T, E> + Send,
        E: From<Error> + Send,
        T: Send,
    {
        let mut snapshot = loop {
            match self.0.member.store.readers().snapshot().await {
                Ok(snapshot) => break snapshot,
                Err(sqlx::Error::PoolClosed) if *self.0.closed.borrow() => {
                    return Err(Error::Stopped.into());
                }
                // The state has just been replaced by another generation.
                Err(sqlx::Error::PoolClosed) => {}
                Err(error) => return Err(Error::Sql(error).into()),
            }
        };
        pause().await;
        let mut tx = Tx::closure(&mut snapshot);
        tx.expect_schema(self.0.member.options.schema);
        work(&mut tx)
    }

    /// Waits until local reads include the entries in this member's log, `limit` has passed, or the member has stopped.
    /// A power cut returns the replica to an earlier state, until a majority confirms these entries.
    pub async fn wait_for_log(&self, limit: Duration) {
        let member = &self.0.member;
        tokio::select! {
            () = member.store.applied(member.log.durable()) => {}
            () = member.view.stopped() => {}
            () = sleep(limit) => {}
        }
    }

    /// Waits until this member has applied all entries that were committed before the call.
    async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        loop {
            self.await_quorum(deadline).await;
            self.ready(deadline, false)?;
            let (reply, index) = oneshot::channel();
            self.0.reads.send(reply).await.map_err(|_| Error::Stopped)?;
            let index = timeout_at(deadline, index).await;
            let Ok(Ok(Some(index))) = index else {
                self.pause(deadline).await;
                continue;
            };
            tokio::select! {
                () = self.0.member.store.applied(index) => return Ok(()),
                () = self.0.member.quorum.lost() => {}
                () = tokio::time::sleep_until(deadline) => {}
            }
        }
    }
}
