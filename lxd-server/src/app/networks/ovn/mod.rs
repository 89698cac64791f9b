//! Logical networks, which OVN implements. Its northbound database is a function of ours, and so are the connections of
//! each host to the uplinks.

pub mod external;
mod host_side;
mod northbound;
mod state;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;
pub(super) mod uplinks;

pub(super) use host_side::{Reuse, connect, disconnect};
pub use host_side::{chassis, tunnel_address};
pub(super) use northbound::require_reachable;
pub use northbound::{apply, problem};
pub(super) use state::state;
pub use tasks::{Follower, Repair};
pub use uplinks::require_no_uplink;

use crate::app::model::errors::host_error;
use crate::context::Context;
use crate::error::{Error, Kind};
use host::network::{capabilities, ovn};

/// Returns whether OVN implements the networks of a type.
pub fn is_logical(kind: &str) -> bool {
    capabilities(kind).is_logical
}

/// Returns whether this member has reached the northbound database at its last attempt, and has an integration bridge.
pub async fn is_available(ctx: &Context) -> bool {
    let Ok(chassis) = chassis(ctx).await else { return false };
    problem(ctx).is_none() && chassis.is_ready().await
}

/// Converts an error of OVN. An outage is not reported as `Unavailable`, because callers would wait for a quorum.
pub fn ovn_error(error: &ovn::Error) -> Error {
    match error {
        ovn::Error::Unreachable { .. } | ovn::Error::Conflict => Error::new(Kind::Internal, error),
        error => host_error(error),
    }
}
