//! Requests about membership: from joiners, from members to each other, and from servers that were removed.
//!
//! A joiner is authenticated by the certificate that it presented with a token or the trust password. It may only join.

use crate::access::Caller;
use crate::app::cluster::{
    self, Accept, Accepted, Preflight, PreflightReport, Reach, Rejoin, Removal,
};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::http::authentication::{Anyone, Joiner, Member};
use crate::http::extract::{Body, Path};
use crate::http::respond::{Empty, Sync};
use crate::http::routing::{Router, delete, get, post, put};
use crate::peers::lookup;
use axum::extract::State;
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new()
        .route(paths::INTERNAL_CLUSTER_ACCEPT, post(accept))
        .route(paths::INTERNAL_CLUSTER_ACTIVATE, post(activate))
        .route(paths::INTERNAL_CLUSTER_ADDRESS, post(record_address))
        .route(paths::INTERNAL_CLUSTER_CERTIFICATE, put(show_certificate))
        .route(paths::INTERNAL_CLUSTER_DAEMON, get(daemon))
        .route(paths::INTERNAL_CLUSTER_JOIN, delete(abandon).post(renew))
        .route(paths::INTERNAL_CLUSTER_LEAVE, post(leave))
        .route(paths::INTERNAL_CLUSTER_LOG, get(log_end))
        .route(paths::INTERNAL_CLUSTER_PREFLIGHT, post(preflight))
        .route(paths::INTERNAL_CLUSTER_REACH, post(reach))
        .route(paths::INTERNAL_CLUSTER_REJOIN, post(rejoin))
        .route(paths::INTERNAL_CLUSTER_REMOVAL, get(removal))
}

async fn accept(
    joiner: Joiner,
    State(ctx): State<Context>,
    Body(request): Body<Accept>,
) -> Result<Sync<Accepted>> {
    cluster::accept(&ctx, &joiner.fingerprint, &request).await.map(Sync)
}

async fn daemon(_: Member) -> Sync<cluster::Daemon> {
    Sync(cluster::daemon())
}

async fn preflight(
    joiner: Joiner,
    State(ctx): State<Context>,
    Body(request): Body<Preflight>,
) -> Result<Sync<PreflightReport>> {
    cluster::check_joiner(&ctx, &joiner.fingerprint, &request).await.map(Sync)
}

async fn reach(
    _: Member,
    State(ctx): State<Context>,
    Body(request): Body<Reach>,
) -> Result<Sync<Option<String>>> {
    cluster::reach(&ctx, &request).await.map(Sync)
}

async fn activate(
    Anyone(caller): Anyone,
    joiner: Joiner,
    State(ctx): State<Context>,
    Path(node): Path<u64>,
) -> Result<Empty> {
    cluster::activate(&ctx, &joiner.fingerprint, node).await?;
    // If the request is repeated, its sender is a member already.
    if let (Caller::Joiner { .. }, Ok(new)) = (&caller, lookup::existing(&ctx, node).await) {
        ctx.events.lifecycle(
            "cluster-member-added",
            paths::cluster_member(new.name),
            &caller,
            None,
        );
    }
    Ok(Empty)
}

async fn rejoin(
    // This extractor accepts members and joiners. The use case rejects joiners.
    member: Joiner,
    State(ctx): State<Context>,
    Body(request): Body<Rejoin>,
) -> Result<Sync<Accepted>> {
    cluster::readmit(&ctx, &member.fingerprint, &request).await.map(Sync)
}

/// Records the new address of the member that sends the request.
async fn record_address(
    // This extractor accepts members and joiners. The use case rejects joiners.
    member: Joiner,
    State(ctx): State<Context>,
    Body(address): Body<String>,
) -> Result<Empty> {
    cluster::record_address(&ctx, &member.fingerprint, &address).await?;
    Ok(Empty)
}

async fn show_certificate(_: Member, State(ctx): State<Context>) -> Result<Empty> {
    cluster::use_stored_certificate(&ctx).await?;
    Ok(Empty)
}

async fn leave(_: Member, State(ctx): State<Context>) -> Result<Empty> {
    cluster::leave_now(&ctx).await?;
    Ok(Empty)
}

/// Returns the age of this member's data, for a recovery.
async fn log_end(_: Member, State(ctx): State<Context>) -> Sync<cluster::LogEnd> {
    Sync(cluster::log_end(&ctx))
}

async fn removal(
    // A removed server is no longer trusted.
    Anyone(caller): Anyone,
    State(ctx): State<Context>,
) -> Result<Sync<Removal>> {
    let Caller::Untrusted { fingerprint: Some(fingerprint), .. } = caller else {
        return Err(Error::forbidden("not authorized"));
    };
    cluster::removal(&ctx, &fingerprint).await.map(Sync)
}

async fn renew(joiner: Joiner, State(ctx): State<Context>) -> Result<Empty> {
    cluster::renew(&ctx, &joiner.fingerprint).await?;
    Ok(Empty)
}

async fn abandon(joiner: Joiner, State(ctx): State<Context>) -> Result<Empty> {
    cluster::abandon(&ctx, &joiner.fingerprint).await?;
    Ok(Empty)
}
