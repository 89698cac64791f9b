//! `/1.0/cluster`: creating, joining and disabling a cluster, its certificate, its keys and its backups.

mod groups;
mod history;
mod members;

use crate::api::instances::send_file;
use crate::app::cluster;
use crate::context::Context;
use crate::error::Result;
use crate::http::authentication::{Admin, Trusted};
use crate::http::etag::ETag;
use crate::http::extract::Body;
use crate::http::respond::{Accepted, Sync, Tagged};
use crate::http::routing::{self, Router, get};
use axum::extract::State;
use axum::response::Response;
use shared_api::cluster::{Cluster, ClusterCertificatePut, ClusterPut, MemberRoles, VoidTokens};
use shared_api::paths;
use shared_api::upgrades::Upgrade;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new()
        .route(paths::CLUSTER, get(show).put(put))
        .route(paths::CLUSTER_BACKUP, get(back_up))
        .route(paths::CLUSTER_CERTIFICATE, routing::put(put_certificate))
        .route(paths::CLUSTER_KEYS, routing::post(rotate_keys))
        .route(paths::CLUSTER_UPGRADE, get(upgrade))
        .route(paths::CLUSTER_ROLES, get(roles))
        .merge(groups::routes())
        .merge(history::routes())
        .merge(members::routes())
}

async fn show(_: Trusted, State(ctx): State<Context>) -> Result<Tagged<Cluster>> {
    let cluster = cluster::overview(&ctx).await?;
    let tag = ETag::of(&cluster);
    Ok(Tagged(cluster, tag))
}

async fn put(
    _: Admin,
    State(ctx): State<Context>,
    Body(request): Body<ClusterPut>,
) -> Result<Accepted> {
    cluster::enable(&ctx, request).await.map(Accepted)
}

async fn put_certificate(
    Admin(caller): Admin,
    State(ctx): State<Context>,
    Body(request): Body<ClusterCertificatePut>,
) -> Result<Sync<VoidTokens>> {
    cluster::replace_certificate(&ctx, &request, &caller).await.map(Sync)
}

async fn rotate_keys(Admin(caller): Admin, State(ctx): State<Context>) -> Result<Sync<VoidTokens>> {
    cluster::rotate_keys(&ctx, &caller).await.map(Sync)
}

/// Sends a backup of the cluster database. It contains private keys, so it is only for administrators.
async fn back_up(Admin(caller): Admin, State(ctx): State<Context>) -> Result<Response> {
    send_file(cluster::back_up(&ctx, &caller).await?.into()).await
}

async fn upgrade(_: Admin, State(ctx): State<Context>) -> Result<Sync<Upgrade>> {
    cluster::upgrade_status(&ctx).await.map(Sync)
}

async fn roles(_: Trusted, State(ctx): State<Context>) -> Result<Sync<Vec<MemberRoles>>> {
    cluster::explain_roles(&ctx).await.map(Sync)
}
