//! Tests of groups of members in one process, connected over the loopback.
#![allow(clippy::unwrap_used)] // clippy.toml allows it in test functions, and these are their helpers

mod changes;
mod cluster;
mod crash;
mod faults;
mod fence;
mod group;
mod metrics;
mod traps;
mod wire;
