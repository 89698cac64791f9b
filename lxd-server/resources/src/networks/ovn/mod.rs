//! Logical networks, which OVN implements. Its northbound database is a function of ours, and so are the connections of
//! each host to the uplinks.

mod clones;
pub mod external;
pub(super) mod host_side;
pub(super) mod northbound;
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

use crate::model::errors::host_error;
use host::network::{capabilities, ovn};
use lxd_member::context::Context;
use lxd_member::error::{Error, Kind, Result};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The addresses at which a host reaches the databases of OVN.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Databases {
    pub northbound: Vec<IpAddr>,
    pub southbound: Vec<IpAddr>,
}

/// Returns whether OVN implements the networks of a type.
pub fn is_logical(kind: &str) -> bool {
    capabilities(kind).is_logical
}

/// Returns whether this member has reached the northbound database at its last attempt, and has an integration bridge.
pub async fn is_available(ctx: &Context) -> bool {
    let Ok(chassis) = chassis(ctx).await else { return false };
    problem(ctx).is_none() && chassis.is_ready().await
}

/// Returns an error unless this member can connect an interface to a logical network now.
pub async fn probe(ctx: &Context) -> Result<()> {
    northbound::database(ctx).await?.probe().await.map_err(|error| ovn_error(&error))?;
    // This check reads the whole database.
    if problem(ctx).is_some() {
        require_reachable(ctx).await?;
    }

    match chassis(ctx).await?.is_ready().await {
        true => Ok(()),
        false => Err(Error::invalid("Open vSwitch does not answer or has no integration bridge")),
    }
}

/// Returns the databases of this host. It has no southbound one while Open vSwitch does not answer.
pub async fn databases(ctx: &Context) -> Result<Databases> {
    let north = northbound::database(ctx).await?.connection;
    let south = ovn::chassis::southbound().await.unwrap_or_default();
    Ok(Databases { northbound: ovn::servers(&north).await, southbound: ovn::servers(&south).await })
}

/// Converts an error of OVN. An outage is not reported as `Unavailable`, because callers would wait for a quorum.
pub fn ovn_error(error: &ovn::Error) -> Error {
    match error {
        ovn::Error::Unreachable { .. } | ovn::Error::Conflict => Error::new(Kind::Internal, error),
        error => host_error(error),
    }
}
