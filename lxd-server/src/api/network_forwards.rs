//! `/1.0/networks/NAME/forwards`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::networks::{NetworkForward, NetworkForwardPut, NetworkForwardsPost};
use shared_api::paths;

use super::network_changes::Changer;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::projects;
use lxd_resources::networks::forwards::{self, Patch, Place};
use lxd_resources::networks::scoped;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).delete(delete);
    Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK_FORWARDS, get(list).needs(Action::View))
        .route(paths::NETWORK_FORWARDS, post(create).needs(Action::Edit))
        .route(paths::NETWORK_FORWARD, get(show).needs(Action::View))
        .route(paths::NETWORK_FORWARD, change.needs(Action::Edit))
}

async fn list(
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
) -> Result<Response> {
    let scope = scoped::scope(&ctx, query.project()).await?;
    let forwards = forwards::list(&ctx, &scope.key(&network)).await?;
    if query.recursive() {
        return Ok(Sync(forwards).into_response());
    }
    let path = |address| paths::network_forward(&network, address);
    let urls = forwards.iter().map(|one| projects::url(path(&one.listen_address), scope.project()));
    Ok(Sync(urls.collect::<Vec<_>>()).into_response())
}

async fn create(
    changer: Changer,
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
    Body(request): Body<NetworkForwardsPost>,
) -> Result<Created> {
    let address = forwards::create(&ctx, &changer.key(&network), query.target(), request).await?;
    let path = paths::network_forward(&network, address);
    Ok(Created { location: changer.publish(&ctx, "network-forward-created", path, None) })
}

async fn show(
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Tagged<NetworkForward>> {
    let network = scoped::key(&ctx, query.project(), &network).await?;
    let forward = forwards::get(&ctx, place(&network, &address, &query)).await?;
    let tag = tag(&forward);
    Ok(Tagged(forward, tag))
}

async fn replace(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<NetworkForwardPut>,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_forward(&network, &address);
    let unchanged = |forward: &NetworkForward| condition.check(&tag(forward));
    forwards::replace(&ctx, place(&key, &address, &query), unchanged, request).await?;
    changer.publish(&ctx, "network-forward-updated", path, None);
    Ok(Empty)
}

async fn patch(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_forward(&network, &address);
    let unchanged = |forward: &NetworkForward| condition.check(&tag(forward));
    forwards::patch(&ctx, place(&key, &address, &query), unchanged, request).await?;
    changer.publish(&ctx, "network-forward-updated", path, None);
    Ok(Empty)
}

async fn delete(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_forward(&network, &address);
    forwards::delete(&ctx, place(&key, &address, &query)).await?;
    changer.publish(&ctx, "network-forward-deleted", path, None);
    Ok(Empty)
}

fn place<'a>(network: &'a str, address: &'a str, query: &'a Query) -> Place<'a> {
    Place { network, address, target: query.target() }
}

fn tag(forward: &NetworkForward) -> ETag {
    let NetworkForward { listen_address, description, config, ports, .. } = forward;
    ETag::of(&(listen_address, description, config, ports))
}
