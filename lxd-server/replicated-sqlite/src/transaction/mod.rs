//! Execution of transactions. Each member's writer processes all waiting transactions as a batch.

mod batch;
mod forward;
mod lease;
pub(crate) mod outstanding;
mod preference;
pub(crate) mod queue;
pub(crate) mod writer;
