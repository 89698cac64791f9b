//! Requests with an `Idempotency-Key`. Clients can repeat them at any member, and they take effect once.

pub(crate) mod middleware;
pub mod runs;
