//! The LXD daemon: HTTP API, cluster membership and database, and the storage and networks of its host.

pub mod access;
pub mod acme;
pub mod api;
pub mod app;
pub mod args;
pub mod commands;
pub mod context;
pub mod daemon;
mod data_directory;
pub mod db;
pub mod error;
pub mod events;
pub mod history;
pub mod http;
pub mod idempotency;
pub mod jobs;
pub mod listen;
pub mod logging;
pub mod metrics;
pub mod operations;
pub mod peers;
pub mod release;
pub mod tasks;
pub mod tls;

#[cfg(test)]
mod tests;
