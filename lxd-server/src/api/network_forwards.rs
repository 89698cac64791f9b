//! `/1.0/networks/NAME/forwards`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::networks::{NetworkForward, NetworkForwardPut, NetworkForwardsPost};
use shared_api::paths;

use crate::access::{Action, Caller};
use crate::app::model::projects;
use crate::app::networks::forwards::{self, Patch, Place};
use crate::context::Context;
use crate::error::Result;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).delete(delete);
    Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK_FORWARDS, get(list).needs(Action::View))
        .route(paths::NETWORK_FORWARDS, post(create).needs(Action::Administer))
        .route(paths::NETWORK_FORWARD, get(show).needs(Action::View))
        .route(paths::NETWORK_FORWARD, change.needs(Action::Administer))
}

async fn list(
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
) -> Result<Response> {
    projects::check(&ctx.db, query.project()).await?;
    let forwards = forwards::list(&ctx, &network).await?;
    if query.recursive() {
        return Ok(Sync(forwards).into_response());
    }
    let url = |forward: &NetworkForward| paths::network_forward(&network, &forward.listen_address);
    Ok(Sync(forwards.iter().map(url).collect::<Vec<_>>()).into_response())
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
    Body(request): Body<NetworkForwardsPost>,
) -> Result<Created> {
    projects::check(&ctx.db, query.project()).await?;
    let location = paths::network_forward(&network, &request.listen_address);
    forwards::create(&ctx, &network, query.target(), request).await?;
    ctx.events.lifecycle("network-forward-created", &location, &caller, None);
    Ok(Created { location })
}

async fn show(
    State(ctx): State<Context>,
    Path(path): Path<(String, String)>,
    query: Query,
) -> Result<Tagged<NetworkForward>> {
    projects::check(&ctx.db, query.project()).await?;
    let forward = forwards::get(&ctx, place(&path, &query)).await?;
    let tag = tag(&forward);
    Ok(Tagged(forward, tag))
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    Path(path): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<NetworkForwardPut>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |forward: &NetworkForward| condition.check(&tag(forward));
    forwards::replace(&ctx, place(&path, &query), unchanged, request).await?;
    ctx.events.lifecycle("network-forward-updated", url(&path), &caller, None);
    Ok(Empty)
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    Path(path): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |forward: &NetworkForward| condition.check(&tag(forward));
    forwards::patch(&ctx, place(&path, &query), unchanged, request).await?;
    ctx.events.lifecycle("network-forward-updated", url(&path), &caller, None);
    Ok(Empty)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(path): Path<(String, String)>,
    query: Query,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    forwards::delete(&ctx, place(&path, &query)).await?;
    ctx.events.lifecycle("network-forward-deleted", url(&path), &caller, None);
    Ok(Empty)
}

fn place<'a>((network, address): &'a (String, String), query: &'a Query) -> Place<'a> {
    Place { network, address, target: query.target() }
}

fn url((network, address): &(String, String)) -> String {
    paths::network_forward(network, address)
}

fn tag(forward: &NetworkForward) -> ETag {
    let NetworkForward { listen_address, description, config, ports, .. } = forward;
    ETag::of(&(listen_address, description, config, ports))
}
