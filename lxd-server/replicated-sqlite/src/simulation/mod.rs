//! A deterministic simulation of whole groups, including SQLite, under faults that are drawn from a seed.
//!
//! Each member is a tokio runtime with a paused clock, and `world` steps them in turn on a single thread. Dropping a
//! runtime is a crash. Each seed runs in its own process (`tests`), whose random numbers also come from the seed
//! (`entropy`), so it replays exactly.

mod admin;
mod bad_link;
mod checker_tests;
mod checks;
mod clients;
mod disk;
mod entropy;
mod faults;
mod history;
mod host;
mod leases;
mod net;
mod pipe;
mod plan;
mod slowness;
mod tests;
mod trace;
mod workload;
mod world;

pub(crate) use disk::{active, pause};
