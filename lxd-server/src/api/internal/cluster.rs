//! Requests about membership: from joiners, from members to each other, and from servers that were removed.
//!
//! A joiner is authenticated by the certificate that it presented with a token or the trust password. It may only join.

use crate::http::extract::{Body, Path};
use crate::http::respond::{Empty, Sync};
use crate::http::routing::{Router, Scope, delete, get, post, put};
use axum::extract::State;
use base::id::MemberId;
use lxd_control::cluster::{
    self, Accept, Accepted, Preflight, PreflightReport, Reach, Rejoin, Removal,
};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::INTERNAL_CLUSTER_ACCEPT, post(accept).needs(Action::Join))
        .route(paths::INTERNAL_CLUSTER_ACTIVATE, post(activate).needs(Action::Join))
        .route(paths::INTERNAL_CLUSTER_ADDRESS, post(record_address).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_CERTIFICATE, put(show_certificate).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_DAEMON, get(daemon).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_JOIN, delete(abandon).post(renew).needs(Action::Join))
        .route(paths::INTERNAL_CLUSTER_LEAVE, post(leave).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_LOG, get(log_end).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_PREFLIGHT, post(preflight).needs(Action::Join))
        .route(paths::INTERNAL_CLUSTER_REACH, post(reach).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_REJOIN, post(rejoin).needs(Action::Coordinate))
        .route(paths::INTERNAL_CLUSTER_REMOVAL, get(removal).needs(Action::ConfirmRemoval))
}

async fn accept(
    joiner: Caller,
    State(ctx): State<Context>,
    Body(request): Body<Accept>,
) -> Result<Sync<Accepted>> {
    cluster::accept(&ctx, fingerprint(&joiner)?, &request).await.map(Sync)
}

async fn daemon(State(ctx): State<Context>) -> Sync<cluster::Daemon> {
    Sync(cluster::daemon(&ctx))
}

async fn preflight(
    joiner: Caller,
    State(ctx): State<Context>,
    Body(request): Body<Preflight>,
) -> Result<Sync<PreflightReport>> {
    cluster::check_joiner(&ctx, fingerprint(&joiner)?, &request).await.map(Sync)
}

async fn reach(
    State(ctx): State<Context>,
    Body(request): Body<Reach>,
) -> Result<Sync<Option<String>>> {
    cluster::reach(&ctx, &request).await.map(Sync)
}

async fn activate(
    joiner: Caller,
    State(ctx): State<Context>,
    Path(node): Path<MemberId>,
) -> Result<Empty> {
    cluster::activate(&ctx, &joiner, node).await?;
    Ok(Empty)
}

async fn rejoin(
    member: Caller,
    State(ctx): State<Context>,
    Body(request): Body<Rejoin>,
) -> Result<Sync<Accepted>> {
    cluster::readmit(&ctx, fingerprint(&member)?, &request).await.map(Sync)
}

/// Records the new address of the member that sends the request.
async fn record_address(
    member: Caller,
    State(ctx): State<Context>,
    Body(address): Body<String>,
) -> Result<Empty> {
    cluster::record_address(&ctx, fingerprint(&member)?, &address).await?;
    Ok(Empty)
}

async fn show_certificate(State(ctx): State<Context>) -> Result<Empty> {
    cluster::use_stored_certificate(&ctx).await?;
    Ok(Empty)
}

async fn leave(State(ctx): State<Context>) -> Result<Empty> {
    cluster::leave_now(&ctx).await?;
    Ok(Empty)
}

/// Returns the age of this member's data, for a recovery.
async fn log_end(State(ctx): State<Context>) -> Sync<cluster::LogEnd> {
    Sync(cluster::log_end(&ctx))
}

async fn removal(former: Caller, State(ctx): State<Context>) -> Result<Sync<Removal>> {
    cluster::removal(&ctx, fingerprint(&former)?).await.map(Sync)
}

async fn renew(joiner: Caller, State(ctx): State<Context>) -> Result<Empty> {
    cluster::renew(&ctx, fingerprint(&joiner)?).await?;
    Ok(Empty)
}

async fn abandon(joiner: Caller, State(ctx): State<Context>) -> Result<Empty> {
    cluster::abandon(&ctx, fingerprint(&joiner)?).await?;
    Ok(Empty)
}

fn fingerprint(server: &Caller) -> Result<&str> {
    server.fingerprint().context("identify the server")
}
