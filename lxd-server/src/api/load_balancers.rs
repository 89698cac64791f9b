//! `/1.0/networks/NAME/load-balancers`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::load_balancers::{
    NetworkLoadBalancer, NetworkLoadBalancerPut, NetworkLoadBalancerState, NetworkLoadBalancersPost,
};
use shared_api::paths;

use crate::app::model::projects;
use crate::app::networks::load_balancers::{self, Patch};
use crate::context::Context;
use crate::error::Result;
use crate::http::authentication::{Admin, Trusted};
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, get};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let one = get(show).put(put).patch(patch).delete(delete);
    Router::new()
        .route(paths::NETWORK_LOAD_BALANCERS, get(list).post(post))
        .route(paths::NETWORK_LOAD_BALANCER, one)
        .route(paths::NETWORK_LOAD_BALANCER_STATE, get(state))
}

async fn list(
    _: Trusted,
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

async fn post(
    Admin(caller): Admin,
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
    _: Trusted,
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
    _: Trusted,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Sync<NetworkLoadBalancerState>> {
    projects::check(&ctx.db, query.project()).await?;
    load_balancers::state(&ctx, &network, &address).await.map(Sync)
}

async fn put(
    Admin(caller): Admin,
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
    Admin(caller): Admin,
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
    Admin(caller): Admin,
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
