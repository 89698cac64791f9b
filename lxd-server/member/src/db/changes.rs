//! Lets work follow the tables that it has used.
//!
//! The tables are recorded from the statements that the work runs, so none can be forgotten. Work that also depends on
//! the host, the clock or connections needs a period or another wake-up for them.

use super::{Database, Tx};
use crate::error::Result;
use futures::future::BoxFuture;
use replicated_sqlite::{Changed, Cursor, Db, Tables};
use std::cell::RefCell;
use tokio::sync::watch;

tokio::task_local! {
    /// The tables that the innermost tracked work has used so far.
    static USED: RefCell<Tables>;
}

/// A state of some tables in this member's copy of the database.
#[derive(Clone, Debug)]
pub struct Revision {
    cursor: Cursor,
    /// Empty for all tables, because work that has ended before its first read cannot name its tables.
    tables: Tables,
}

/// Notifications of changes of this member's copy of the database, also when another replica takes its place.
pub struct Changes {
    replicas: watch::Receiver<Db>,
    seen: Option<Revision>,
}

impl Database {
    /// Returns the present state of all tables. Later reads see at least that state.
    pub fn revision(&self) -> Revision {
        Revision { cursor: self.replica().cursor(), tables: Tables::default() }
    }

    /// Runs `work`, and also returns the state of its tables at its beginning. Tasks that it spawns are not included.
    pub async fn track<T>(&self, work: BoxFuture<'_, T>) -> (T, Revision) {
        let cursor = self.replica().cursor();
        track(cursor, work).await
    }

    /// Returns whether the tables of a revision, the leader and the members are unchanged.
    ///
    /// This counts as a use of these tables, because the caller then uses a result that was read from them.
    pub fn is_current(&self, revision: &Revision) -> bool {
        note(&revision.tables);
        !self.replica().has_changed(revision.cursor, |table| revision.covers(table))
    }

    /// Returns the changed rows in the tables of a revision. This also counts as a use of these tables.
    pub fn changed_since(&self, revision: &Revision) -> Changed {
        note(&revision.tables);
        self.replica().changed_since(revision.cursor, |table| revision.covers(table))
    }

    /// Returns the changes of this member's copy of the database. The first one is the present state.
    pub fn changes(&self) -> Changes {
        Changes { replicas: self.replicas.subscribe(), seen: None }
    }
}

impl Revision {
    fn covers(&self, table: &str) -> bool {
        self.tables.is_empty() || self.tables.contains(table)
    }
}

impl Changes {
    /// Runs `work`, and limits [`Self::next`] to the tables that it has used. After a failure, all tables count.
    pub async fn follow<T>(&mut self, work: BoxFuture<'_, Result<T>>) -> Result<T> {
        let cursor = self.replicas.borrow_and_update().cursor();
        let (result, revision) = track(cursor, work).await;

        let tables = if result.is_ok() { revision.tables } else { Tables::default() };
        self.seen = Some(Revision { cursor, tables });
        result
    }

    /// Waits until the followed tables, the leader or the members have changed since the last call, or since the followed
    /// work began.
    pub async fn next(&mut self) {
        if let Some(seen) = &self.seen {
            let replica = self.replicas.borrow().clone();
            tokio::select! {
                () = replica.wait_for_change(seen.cursor, |table| seen.covers(table)) => {}
                _ = self.replicas.changed() => {}
            }
        }

        let cursor = self.replicas.borrow_and_update().cursor();
        let tables = self.seen.take().map(|seen| seen.tables).unwrap_or_default();
        self.seen = Some(Revision { cursor, tables });
    }
}

/// Runs a closure, and adds its tables to those of the tracked work, if there is any.
pub(super) fn record<T>(tx: &mut Tx<'_>, work: &dyn Fn(&mut Tx<'_>) -> T) -> T {
    if USED.try_with(|_| ()).is_err() {
        return work(tx);
    }

    let (result, tables) = tx.record_tables(work);
    note(&tables);
    result
}

/// Runs work that has not begun yet. The cursor precedes its reads, so changes during the work outdate the revision.
async fn track<T>(cursor: Cursor, work: BoxFuture<'_, T>) -> (T, Revision) {
    let recorded = async { (work.await, USED.with(RefCell::take)) };
    let (result, tables) = USED.scope(RefCell::default(), recorded).await;

    // The surrounding work depends on these tables, too.
    note(&tables);
    (result, Revision { cursor, tables })
}

fn note(tables: &Tables) {
    // Work that is not tracked has no record.
    let _ = USED.try_with(|used| used.borrow_mut().include(tables));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::tables::projects;
    use crate::db::testing::{database, with_schema};
    use crate::error::Error;
    use futures::FutureExt;

    const RELATED: &str = "UPDATE projects SET description = description || 'x'";
    const UNRELATED: &str = "UPDATE profiles SET description = description || 'x'";

    fn wakes(changes: &mut Changes) -> bool {
        tokio::task::unconstrained(changes.next()).now_or_never().is_some()
    }

    #[tokio::test]
    async fn changes_follow_a_replica_that_was_exchanged_between_two_calls() {
        let old = database().await;
        let young = with_schema(&[]).await;
        let mut changes = old.changes();
        changes.next().await;

        old.exchange(young.replica());
        assert!(wakes(&mut changes));
        assert!(!wakes(&mut changes));
    }

    #[tokio::test]
    async fn work_only_wakes_for_its_tables_even_if_a_cache_has_read_them() {
        let db = database().await;
        let (_, cached) = db.track(db.read_local(projects::list).boxed()).await;
        let hit = async { Ok(db.is_current(&cached)) };
        let miss = async { Ok(db.track(db.read_local(projects::list).boxed()).await.0.is_ok()) };

        for work in [hit.boxed(), miss.boxed()] {
            let mut changes = db.changes();
            assert!(changes.follow(work).await.unwrap());

            db.execute(UNRELATED).await.unwrap();
            assert!(!wakes(&mut changes));

            db.execute(RELATED).await.unwrap();
            assert!(wakes(&mut changes));
        }
    }

    #[tokio::test]
    async fn a_change_during_the_work_wakes_it_again() {
        let db = database().await;
        let work = async {
            db.read_local(projects::list).await?;
            db.execute(RELATED).await
        };

        let mut changes = db.changes();
        changes.follow(work.boxed()).await.unwrap();
        assert!(wakes(&mut changes));
    }

    #[tokio::test]
    async fn failed_work_wakes_for_every_table() {
        let db = database().await;
        let work = db.read_local(|tx| projects::list(tx).and(Err::<(), _>(Error::internal("no"))));
        let mut changes = db.changes();
        assert_eq!(changes.follow(work.boxed()).await.unwrap_err().message, "no");

        db.execute(UNRELATED).await.unwrap();
        assert!(wakes(&mut changes));
    }

    #[tokio::test]
    async fn the_schema_has_no_views_that_would_hide_tables() {
        let db = database().await;
        let views = db.execute("SELECT name FROM sqlite_schema WHERE type = 'view'").await.unwrap();
        assert!(views[0].rows.is_empty(), "{views:?}");
    }
}
