//! The parts of a member that all features use: its databases, connections, callers, jobs and tasks.

pub mod access;
pub mod acme;
pub mod context;
pub mod db;
pub mod error;
pub mod events;
pub mod history;
pub mod jobs;
pub mod listen;
pub mod metrics;
pub mod operations;
pub mod peers;
pub mod release;
pub mod tasks;
pub mod tls;
pub mod variables;
pub mod volume_names;
