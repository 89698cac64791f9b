//! `/1.0/cluster/domain-certificate`, and the answers to HTTP-01 challenges for proxies in front of the API.

use crate::http::extract::{Body, Path};
use crate::http::respond::{Empty, Sync};
use crate::http::routing::{Router, Scope, get, put};
use axum::extract::State;
use lxd_control::domain_certificate;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use shared_api::domain_certificate::{DomainCertificate, DomainCertificatePut};
use shared_api::paths;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::ACME_CHALLENGE, get(answer).needs(Action::Discover))
        .route(paths::DOMAIN_CERTIFICATE, get(show).needs(Action::Observe))
        .route(paths::DOMAIN_CERTIFICATE, put(upload).post(renew).needs(Action::Administer))
        .route(paths::INTERNAL_DOMAIN_CERTIFICATE, put(present).needs(Action::Coordinate))
}

async fn answer(State(ctx): State<Context>, Path(token): Path<String>) -> Result<String> {
    domain_certificate::answer(&ctx, &token).await
}

async fn show(State(ctx): State<Context>) -> Result<Sync<DomainCertificate>> {
    domain_certificate::show(&ctx).await.map(Sync)
}

async fn upload(
    caller: Caller,
    State(ctx): State<Context>,
    Body(request): Body<DomainCertificatePut>,
) -> Result<Empty> {
    domain_certificate::upload(&ctx, &request, &caller).await?;
    Ok(Empty)
}

async fn renew(caller: Caller, State(ctx): State<Context>) -> Result<Empty> {
    domain_certificate::renew(&ctx, &caller).await?;
    Ok(Empty)
}

async fn present(State(ctx): State<Context>) -> Result<Empty> {
    domain_certificate::present_latest(&ctx).await?;
    Ok(Empty)
}
