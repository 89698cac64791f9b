//! `/1.0/cluster/links`, and the socket on which the other site of a link calls.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use shared_api::paths;
use shared_api::sites::{ClusterLink, ClusterLinkState, ClusterLinksPost, NamePost, SettingsPut};

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::respond::{Created, Empty, Secret, Sync, Tagged, listing};
use crate::http::routing::{Router, Scope, get, post, put};
use crate::http::websocket;
use lxd_control::cluster::trust::client_tokens;
use lxd_member::access::{Action, Caller, not_authorized};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::listen::Admission;
use lxd_resources::everywhere::Patch;
use lxd_workloads::sites::{self, links};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update).post(rename).delete(delete);
    Router::new(Scope::Server)
        .route(paths::CLUSTER_LINKS, get(list).needs(Action::Observe))
        .route(paths::CLUSTER_LINKS, post(create).needs(Action::Administer))
        .route(paths::CLUSTER_LINK, get(show).needs(Action::Observe))
        .route(paths::CLUSTER_LINK, change.needs(Action::Administer))
        .route(paths::CLUSTER_LINK_STATE, get(state).needs(Action::Observe))
        .route(paths::INTERNAL_LINK, get(connect).needs(Action::Discover))
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    Ok(listing(&query, links::list(&ctx.db).await?, |link| paths::cluster_link(&link.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<ClusterLinksPost>,
) -> Result<Response> {
    if request.trust_token.is_empty() {
        let addresses = client_tokens::addresses(&ctx).await?;
        return Ok(Secret(links::invite(&ctx, &who, request, addresses).await?).into_response());
    }

    let location = paths::cluster_link(&request.name);
    Box::pin(links::join(&ctx, &who, request)).await?;
    Ok(Created { location }.into_response())
}

async fn show(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Tagged<ClusterLink>> {
    let link = links::get_link(&ctx.db, &name).await?;
    let tag = ETag::of(&SettingsPut::from(link.clone()));
    Ok(Tagged(link, tag))
}

async fn state(
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Sync<ClusterLinkState>> {
    Box::pin(links::state(&ctx, &name)).await.map(Sync)
}

async fn update(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    EditBody(edit): EditBody<SettingsPut, Patch>,
) -> Result<Empty> {
    let unchanged = |present: &SettingsPut| condition.check(&ETag::of(present));
    links::update(&ctx, &who, &name, unchanged, edit).await?;
    Ok(Empty)
}

async fn rename(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    Body(request): Body<NamePost>,
) -> Result<Created> {
    links::rename(&ctx, &who, &name, &request.name).await?;
    Ok(Created { location: paths::cluster_link(&request.name) })
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    links::delete(&ctx, &who, &name).await?;
    Ok(Empty)
}

/// Accepts a socket of the other site, which ends when its link is deleted.
async fn connect(
    State(ctx): State<Context>,
    query: Query,
    admission: Option<Extension<Arc<Admission>>>,
    upgrade: WebSocketUpgrade,
) -> Result<Response> {
    let link = links::authenticate(&ctx, query.get("secret").ok_or_else(not_authorized)?).await?;
    if let Some(Extension(admission)) = admission {
        admission.trust_as(&paths::cluster_link(&link.name))?;
    }

    let revoked = links::revoked(ctx.clone(), link.id).boxed().shared();
    Ok(websocket::for_operation(upgrade).on_upgrade(move |socket| {
        sites::accept(ctx, link, websocket::frames(socket, revoked)).boxed()
    }))
}
