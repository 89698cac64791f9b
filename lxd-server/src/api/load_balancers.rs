//! `/1.0/networks/NAME/load-balancers`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::load_balancers::{
    NetworkLoadBalancer, NetworkLoadBalancerPut, NetworkLoadBalancerState, NetworkLoadBalancersPost,
};
use shared_api::paths;

use super::network_changes::Changer;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::projects;
use lxd_resources::networks::load_balancers::{self, Patch};
use lxd_resources::networks::scoped;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).delete(delete);
    Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK_LOAD_BALANCERS, get(list).needs(Action::View))
        .route(paths::NETWORK_LOAD_BALANCERS, post(create).needs(Action::Edit))
        .route(paths::NETWORK_LOAD_BALANCER, get(show).needs(Action::View))
        .route(paths::NETWORK_LOAD_BALANCER, change.needs(Action::Edit))
        .route(paths::NETWORK_LOAD_BALANCER_STATE, get(state).needs(Action::View).at(Owner::Target))
}

async fn list(
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
) -> Result<Response> {
    let scope = scoped::scope(&ctx, query.project()).await?;
    let balancers = load_balancers::list(&ctx, &scope.key(&network)).await?;
    if query.recursive() {
        return Ok(Sync(balancers).into_response());
    }
    let path = |address| paths::network_load_balancer(&network, address);
    let urls =
        balancers.iter().map(|one| projects::url(path(&one.listen_address), scope.project()));
    Ok(Sync(urls.collect::<Vec<_>>()).into_response())
}

async fn create(
    changer: Changer,
    State(ctx): State<Context>,
    Path(network): Path<String>,
    Body(request): Body<NetworkLoadBalancersPost>,
) -> Result<Created> {
    let address = load_balancers::create(&ctx, &changer.key(&network), request).await?;
    let path = paths::network_load_balancer(&network, address);
    Ok(Created { location: changer.publish(&ctx, "network-load-balancer-created", path, None) })
}

async fn show(
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Tagged<NetworkLoadBalancer>> {
    let network = scoped::key(&ctx, query.project(), &network).await?;
    let balancer = load_balancers::get(&ctx, &network, &address).await?;
    let tag = tag(&balancer);
    Ok(Tagged(balancer, tag))
}

async fn state(
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    query: Query,
) -> Result<Sync<NetworkLoadBalancerState>> {
    let network = scoped::key(&ctx, query.project(), &network).await?;
    load_balancers::state(&ctx, &network, &address).await.map(Sync)
}

async fn replace(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    condition: IfMatch,
    Body(request): Body<NetworkLoadBalancerPut>,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_load_balancer(&network, &address);
    let unchanged = |balancer: &NetworkLoadBalancer| condition.check(&tag(balancer));
    load_balancers::replace(&ctx, &key, &address, unchanged, request).await?;
    changer.publish(&ctx, "network-load-balancer-updated", path, None);
    Ok(Empty)
}

async fn patch(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_load_balancer(&network, &address);
    let unchanged = |balancer: &NetworkLoadBalancer| condition.check(&tag(balancer));
    load_balancers::patch(&ctx, &key, &address, unchanged, request).await?;
    changer.publish(&ctx, "network-load-balancer-updated", path, None);
    Ok(Empty)
}

async fn delete(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, address)): Path<(String, String)>,
) -> Result<Empty> {
    let key = changer.key(&network);
    let path = paths::network_load_balancer(&network, &address);
    load_balancers::delete(&ctx, &key, &address).await?;
    changer.publish(&ctx, "network-load-balancer-deleted", path, None);
    Ok(Empty)
}

fn tag(balancer: &NetworkLoadBalancer) -> ETag {
    let NetworkLoadBalancer { listen_address, description, config, backends, ports, .. } = balancer;
    ETag::of(&(listen_address, description, config, backends, ports))
}
