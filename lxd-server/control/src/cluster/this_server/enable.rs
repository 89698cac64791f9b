//! Implements `PUT /1.0/cluster`, which creates, joins or leaves a cluster in an operation.

use super::bootstrap::bootstrap;
use super::join::join;
use super::{disable, leave};
use crate::cluster::server_config;
use crate::cluster::wire::JoinAs;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::NewOperation;
use lxd_resources::model::member;
use shared_api::cluster::ClusterPut;
use shared_api::name::MemberName;
use shared_api::operations::Operation;

/// Starts the operation that creates, joins or leaves a cluster.
///
/// Only the last member of a cluster and a server that was removed from one can become standalone. LXD accepts this
/// request on any member, but the cluster still counts the server as a member afterwards.
pub async fn enable(ctx: &Context, mut request: ClusterPut) -> Result<Operation> {
    if !request.enabled {
        return disable_clustering(ctx).await;
    }
    if member::is_clustered(ctx) {
        return Err(Error::conflict("This server is already clustered"));
    }

    if !request.cluster_token.is_empty() {
        request.cluster_password = std::mem::take(&mut request.cluster_token);
    }
    let joins = !request.cluster_password.is_empty() || !request.cluster_address.is_empty();
    if request.server_name.is_empty() && !joins {
        return Err(Error::invalid("ServerName is required when enabling clustering"));
    }

    let description = if joins { "Joining cluster" } else { "Creating bootstrap node" };
    let task = NewOperation {
        description: description.to_owned(),
        may_cancel: joins,
        ..NewOperation::default()
    };

    if joins {
        let own = ctx.clone();
        let join =
            |progress| async move { join(&own, &request, JoinAs::Member, Some(&progress)).await };
        return ctx.operations.spawn(task, join);
    }

    let name: MemberName = request.server_name.parse().map_err(Error::invalid)?;
    let address = server_config::cluster_address(ctx, &request.server_address).await?;
    let own = ctx.clone();
    ctx.operations.spawn(task, |_| async move { bootstrap(&own, &name, &address).await })
}

/// Starts the operation that makes a removed server or the last member standalone.
async fn disable_clustering(ctx: &Context) -> Result<Operation> {
    if !member::is_clustered(ctx) {
        return Err(Error::invalid("This server is not clustered"));
    }

    let task =
        NewOperation { description: "Disabling clustering".to_owned(), ..NewOperation::default() };
    let own = ctx.clone();
    if let Some(removal) = leave::removal(ctx).await? {
        return ctx.operations.spawn(task, |_| async move { leave::leave(&own, removal).await });
    }

    disable::require_last_member(ctx).await?;
    ctx.operations.spawn(task, |_| async move { disable::disable(&own).await })
}
