//! `/` and `/1.0`: the server, its configuration and its API extensions.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::config::Values;
use shared_api::paths;
use shared_api::server::{Server, ServerPut, ServerUntrusted};

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, put};
use lxd_control::auth::oidc;
use lxd_control::cluster::server_config::{self, OmittedKeys};
use lxd_control::environment::environment;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::release;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::ROOT, get(async || Sync([paths::API])).needs(Action::Discover))
        .at(Owner::Target)
        .route(paths::API, get(show).needs(Action::Discover))
        .route(paths::API, put(replace).patch(patch).needs(Action::Edit))
}

async fn show(caller: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    if !caller.may(Action::View, Entity::Server) {
        return Ok(Sync(untrusted(&ctx, &caller).await).into_response());
    }
    let config = server_config::current(&ctx).await?;
    let tag = ETag::of(&config);
    let public = untrusted(&ctx, &caller).await;
    let user = caller.requestor();
    let server = Server {
        config: caller.may(Action::ViewSecrets, Entity::Server).then_some(config),
        api_extensions: public.api_extensions,
        api_status: public.api_status,
        api_version: public.api_version,
        auth: "trusted".to_owned(),
        public: public.public,
        auth_methods: public.auth_methods,
        client_certificate: public.client_certificate,
        auth_user_name: user.username,
        auth_user_method: user.protocol,
        environment: environment(&ctx, query.project()).await?,
    };
    Ok(Tagged(server, tag).into_response())
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    condition: IfMatch,
    Body(request): Body<ServerPut>,
) -> Result<Empty> {
    update(&ctx, &condition, &request, OmittedKeys::Unset, &caller).await
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    condition: IfMatch,
    Body(request): Body<ServerPut>,
) -> Result<Empty> {
    update(&ctx, &condition, &request, OmittedKeys::Keep, &caller).await
}

async fn update(
    ctx: &Context,
    condition: &IfMatch,
    request: &ServerPut,
    omitted: OmittedKeys,
    caller: &Caller,
) -> Result<Empty> {
    let unchanged = |config: &Values| condition.check(&ETag::of(config));
    server_config::update(ctx, unchanged, &request.config, omitted, caller).await?;
    Ok(Empty)
}

async fn untrusted(ctx: &Context, caller: &Caller) -> ServerUntrusted {
    let mut auth_methods = vec!["tls".to_owned()];
    if let Ok(Some(_)) = oidc::Settings::current(ctx).await {
        auth_methods.push("oidc".to_owned());
    }

    ServerUntrusted {
        api_extensions: release::extensions().map(Into::into).collect(),
        api_status: "stable".to_owned(),
        api_version: "1.0".to_owned(),
        auth: "untrusted".to_owned(),
        public: false,
        auth_methods,
        client_certificate: Some(caller.fingerprint().is_some()),
    }
}
