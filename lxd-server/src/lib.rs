//! The LXD daemon: its start, its shutdown and its HTTP API. The use cases are in the crates below this folder.

pub mod actions;
pub mod api;
pub mod daemon;
pub mod http;
pub mod idempotency;
pub mod logging;
