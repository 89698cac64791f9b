//! `/1.0/cluster`: creating, joining and disabling a cluster, its certificate, its keys and its backups.

mod doctor;
mod groups;
mod history;
mod links;
mod members;
mod tunnels;

use crate::api::instances::send_file;
use crate::http::etag::ETag;
use crate::http::extract::Body;
use crate::http::owner::Owner;
use crate::http::respond::{Accepted, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};
use axum::extract::State;
use axum::response::Response;
use lxd_control::{cluster, maintenance};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use shared_api::cluster::{Cluster, ClusterCertificatePut, ClusterPut, MemberRoles, VoidTokens};
use shared_api::paths;
use shared_api::placement::RebalancePlan;
use shared_api::upgrades::Upgrade;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::CLUSTER, get(show).needs(Action::Inspect))
        .route(paths::CLUSTER, put(replace).needs(Action::Administer))
        .route(paths::CLUSTER_BACKUP, get(back_up).needs(Action::Administer))
        .route(paths::CLUSTER_CERTIFICATE, put(put_certificate).needs(Action::Administer))
        .route(paths::CLUSTER_KEYS, post(rotate_keys).needs(Action::Administer))
        .route(paths::CLUSTER_REBALANCE, get(plan_rebalance).needs(Action::Observe))
        .route(paths::CLUSTER_UPGRADE, get(upgrade).needs(Action::Observe))
        // Only the leader knows which database replicas are up to date.
        .route(paths::CLUSTER_ROLES, get(roles).needs(Action::View).at(Owner::Leader))
        .merge(groups::routes())
        .merge(doctor::routes())
        .merge(history::routes())
        .merge(links::routes())
        .merge(members::routes())
        .merge(tunnels::routes())
}

async fn show(State(ctx): State<Context>) -> Result<Tagged<Cluster>> {
    let cluster = cluster::overview(&ctx).await?;
    let tag = ETag::of(&cluster);
    Ok(Tagged(cluster, tag))
}

async fn replace(State(ctx): State<Context>, Body(request): Body<ClusterPut>) -> Result<Accepted> {
    cluster::enable(&ctx, request).await.map(Accepted)
}

async fn put_certificate(
    caller: Caller,
    State(ctx): State<Context>,
    Body(request): Body<ClusterCertificatePut>,
) -> Result<Sync<VoidTokens>> {
    cluster::replace_certificate(&ctx, &request, &caller).await.map(Sync)
}

async fn plan_rebalance(State(ctx): State<Context>) -> Result<Sync<RebalancePlan>> {
    maintenance::plan_rebalance(&ctx).await.map(Sync)
}

async fn rotate_keys(caller: Caller, State(ctx): State<Context>) -> Result<Sync<VoidTokens>> {
    cluster::rotate_keys(&ctx, &caller).await.map(Sync)
}

/// Sends a backup of the cluster database. It contains private keys, so it is only for administrators.
async fn back_up(caller: Caller, State(ctx): State<Context>) -> Result<Response> {
    send_file(cluster::back_up(&ctx, &caller).await?.into()).await
}

async fn upgrade(State(ctx): State<Context>) -> Result<Sync<Upgrade>> {
    cluster::upgrade_status(&ctx).await.map(Sync)
}

async fn roles(State(ctx): State<Context>) -> Result<Sync<Vec<MemberRoles>>> {
    cluster::explain_roles(&ctx).await.map(Sync)
}
