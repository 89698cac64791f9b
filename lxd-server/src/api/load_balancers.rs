//! `/1.0/networks/NAME/load-balancers`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::load_balancers::{
    NetworkLoadBalancer, NetworkLoadBalancerPut, NetworkLoadBalancerState, NetworkLoadBalancersPost,
};
use shared_api::paths;

use crate::access::{Action, Caller};
use crate::app::model::projects;
use crate::app::networks::load_balancers::{self, Patch};
use crate::context::Context;
use crate::error::Result;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).delete(delete);
    Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK_LOAD_BALANCERS, get(list).needs(Action::View))
        .route(paths::NETWORK_LOAD_BALANCERS, post(create).needs(Action::Administer))
        .route(paths::NETWORK_LOAD_BALANCER, get(show).needs(Action::View))
        .route(paths::NETWORK_LOAD_BALANCER, change.needs(Action::Administer))
        .route(paths::NETWORK_LOAD_BALANCER_STATE, get(state).needs(Action::View).at(Owner::Target))
}

async fn list(
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
) -> Result<Response> {
    projects::check(&ctx.db, query.project()).await?;
    let balancers = load_balancers::list(&ctx, &network).await?;
    if query.recursive() {
        return Ok(Sync(balancers).into_response());
    }
    let url = |balancer: &NetworkLoadBalancer| {
        paths::network_load_balancer(&network, &balancer.listen_address)
    };
    Ok(Sync(balancers.iter().map(url).collect::<Vec<_>>()).into_response())
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
    Body(request): Body<NetworkLoadBalancersPost>,
) -> Result<Created> {
    projects::check(&ctx.db, query.project()).await?;
    let location = paths::network_load_balancer(&network, &request.listen_address);
    load_balancers::create(&ctx, &network, request).await?;
    ctx.events.lifecycle("network-load-balancer-created", &location, &caller, None);
    Ok(Created { location })
}

async fn show(
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Tagged<NetworkLoadBalancer>> {
    projects::check(&ctx.db, query.project()).await?;
    let balancer = load_balancers::get(&ctx, &network, &address).await?;
    let tag = tag(&balancer);
    Ok(Tagged(balancer, tag))
}

async fn state(
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Sync<NetworkLoadBalancerState>> {
    projects::check(&ctx.db, query.project()).await?;
    load_balancers::state(&ctx, &network, &address).await.map(Sync)
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<NetworkLoadBalancerPut>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |balancer: &NetworkLoadBalancer| condition.check(&tag(balancer));
    load_balancers::replace(&ctx, (&network, &address), unchanged, request).await?;
    let url = paths::network_load_balancer(&network, &address);
    ctx.events.lifecycle("network-load-balancer-updated", url, &caller, None);
    Ok(Empty)
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    let unchanged = |balancer: &NetworkLoadBalancer| condition.check(&tag(balancer));
    load_balancers::patch(&ctx, (&network, &address), unchanged, request).await?;
    let url = paths::network_load_balancer(&network, &address);
    ctx.events.lifecycle("network-load-balancer-updated", url, &caller, None);
    Ok(Empty)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Empty> {
    projects::check(&ctx.db, query.project()).await?;
    load_balancers::delete(&ctx, &network, &address).await?;
    let url = paths::network_load_balancer(&network, &address);
    ctx.events.lifecycle("network-load-balancer-deleted", url, &caller, None);
    Ok(Empty)
}

fn tag(balancer: &NetworkLoadBalancer) -> ETag {
    let NetworkLoadBalancer { listen_address, description, config, backends, ports, .. } = balancer;
    ETag::of(&(listen_address, description, config, backends, ports))
}
