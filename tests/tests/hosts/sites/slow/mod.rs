//! Failures, slow links, a hostile leader, and all kinds of workloads.

mod changes;
mod failures;
mod hostile;
mod links;
mod model;
mod workloads;
