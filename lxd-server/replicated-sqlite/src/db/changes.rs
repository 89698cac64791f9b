//! Following the changes of this member's replica.

use crate::db::Db;
use crate::state::history::{Changed, Cursor};

impl Db {
    /// Returns the present position in the changes. Later reads see at least the changes before it.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.0.member.store.history().borrow().end()
    }

    /// Returns the changes after a cursor in the tables whose names `selects` accepts.
    pub fn changed_since(&self, cursor: Cursor, selects: impl Fn(&str) -> bool) -> Changed {
        self.0.member.store.history().borrow().since(cursor, selects)
    }

    /// Returns whether one of the selected tables, the leader or the members have changed after a cursor.
    pub fn has_changed(&self, cursor: Cursor, selects: impl Fn(&str) -> bool) -> bool {
        self.0.member.store.history().borrow().has_changes(cursor, selects)
    }

    /// Waits until [`Self::has_changed`] is true. Waits forever on a member that has stopped.
    pub async fn wait_for_change(&self, cursor: Cursor, selects: impl Fn(&str) -> bool) {
        let mut history = self.0.member.store.history().subscribe();
        // The sender lives in `self`, so this cannot fail.
        let _ = history.wait_for(|history| history.has_changes(cursor, &selects)).await;
    }
}
