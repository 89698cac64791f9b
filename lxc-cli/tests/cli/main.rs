//! Tests that run `lxc` against a stub of the daemon.

mod backup;
mod choices;
mod completion;
mod exec;
mod exports;
mod program;
mod query;
mod signals;
mod stub;
mod terminal;
mod transcripts;
