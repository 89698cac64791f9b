//! The state: the SQLite database `state-<generation>.db` that committed log entries are applied to.

pub(crate) mod apply;
pub(crate) mod history;
pub(crate) mod migration;
pub(crate) mod progress;
mod readers;
pub(crate) mod repair;
pub(crate) mod schema;
pub(crate) mod snapshot;
pub(crate) mod store;
