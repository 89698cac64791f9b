//! The HTTP server without the handlers: authentication, extractors, responses and middleware.

pub(crate) mod authentication;
pub(crate) mod cors;
pub(crate) mod detach_writes;
pub mod error;
pub mod etag;
pub mod extract;
pub(crate) mod fairness;
pub(crate) mod filter;
pub(crate) mod forward;
pub(crate) mod json;
pub(crate) mod request_metrics;
pub mod respond;
pub mod routing;
pub mod shared_lists;
pub(crate) mod stale_reads;
