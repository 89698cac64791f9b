//! Failures, a hostile leader, and all kinds of workloads.

mod failures;
mod hostile;
mod model;
mod workloads;
