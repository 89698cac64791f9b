//! `/1.0/networks/NAME/peers`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::networks::{NetworkPeer, NetworkPeerPut, NetworkPeersPost};
use shared_api::paths;

use super::network_changes::Changer;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::everywhere::Patch;
use lxd_resources::model::projects;
use lxd_resources::networks::peers::{self, Place};
use lxd_resources::networks::scoped;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(replace).patch(patch).delete(delete);
    Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK_PEERS, get(list).needs(Action::View))
        .route(paths::NETWORK_PEERS, post(create).needs(Action::Edit))
        .route(paths::NETWORK_PEER, get(show).needs(Action::View))
        .route(paths::NETWORK_PEER, change.needs(Action::Edit))
}

async fn list(
    State(ctx): State<Context>,
    Path(network): Path<String>,
    query: Query,
) -> Result<Response> {
    let scope = scoped::scope(&ctx, query.project()).await?;
    let peers = peers::list(&ctx, &scope.key(&network)).await?;
    if query.recursive() {
        return Ok(Sync(peers).into_response());
    }
    let paths = peers.iter().map(|peer| paths::network_peer(&network, &peer.name));
    let urls = paths.map(|path| projects::url(path, scope.project()));
    Ok(Sync(urls.collect::<Vec<_>>()).into_response())
}

async fn create(
    changer: Changer,
    State(ctx): State<Context>,
    Path(network): Path<String>,
    Body(request): Body<NetworkPeersPost>,
) -> Result<Created> {
    let path = paths::network_peer(&network, &request.name);
    peers::create(&ctx, &changer.key(&network), request).await?;
    Ok(Created { location: changer.publish(&ctx, "network-peer-created", path, None) })
}

async fn show(
    State(ctx): State<Context>,
    Path((network, name)): Path<(String, String)>,
    query: Query,
) -> Result<Tagged<NetworkPeer>> {
    let network = &scoped::key(&ctx, query.project(), &network).await?;
    let peer = peers::get(&ctx, Place { network, name: &name }).await?;
    let tag = tag(&peer);
    Ok(Tagged(peer, tag))
}

async fn replace(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, name)): Path<(String, String)>,
    condition: IfMatch,
    Body(request): Body<NetworkPeerPut>,
) -> Result<Empty> {
    let place = Place { network: &changer.key(&network), name: &name };
    peers::replace(&ctx, place, |peer| condition.check(&tag(peer)), request).await?;
    changer.publish(&ctx, "network-peer-updated", paths::network_peer(&network, &name), None);
    Ok(Empty)
}

async fn patch(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, name)): Path<(String, String)>,
    condition: IfMatch,
    Body(request): Body<Patch>,
) -> Result<Empty> {
    let place = Place { network: &changer.key(&network), name: &name };
    peers::patch(&ctx, place, |peer| condition.check(&tag(peer)), request).await?;
    changer.publish(&ctx, "network-peer-updated", paths::network_peer(&network, &name), None);
    Ok(Empty)
}

async fn delete(
    changer: Changer,
    State(ctx): State<Context>,
    Path((network, name)): Path<(String, String)>,
) -> Result<Empty> {
    peers::delete(&ctx, Place { network: &changer.key(&network), name: &name }).await?;
    changer.publish(&ctx, "network-peer-deleted", paths::network_peer(&network, &name), None);
    Ok(Empty)
}

fn tag(peer: &NetworkPeer) -> ETag {
    let NetworkPeer { name, description, config, .. } = peer;
    ETag::of(&(name, description, config))
}
