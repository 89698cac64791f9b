//! `/1.0/notification-targets`.

use axum::extract::State;
use axum::response::Response;
use shared_api::notifications::{Target, TargetPut, TargetsPost};
use shared_api::paths;

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Created, Empty, Tagged, listing};
use crate::http::routing::{Router, Scope, get, post};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::notifications::targets;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::NOTIFICATION_TARGETS, get(list).post(create).needs(Action::Administer))
        .route(
            paths::NOTIFICATION_TARGET,
            get(show).put(replace).delete(delete).needs(Action::Administer),
        )
        .route(
            paths::NOTIFICATION_TARGET_TEST,
            post(test).needs(Action::Administer).at(Owner::Target),
        )
}

async fn list(State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = targets::list(&ctx).await?;
    Ok(listing(&query, all, |target| targets::path(&target.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<TargetsPost>,
) -> Result<Created> {
    let location = targets::path(&request.name);
    targets::create(&ctx, &who, request).await?;
    Ok(Created { location })
}

async fn show(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Tagged<Target>> {
    let target = targets::get(&ctx, &name).await?;
    let tag = tag(&target);
    Ok(Tagged(target, tag))
}

async fn replace(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    Body(request): Body<TargetPut>,
) -> Result<Empty> {
    targets::replace(&ctx, &who, &name, |target| condition.check(&tag(target)), request).await?;
    Ok(Empty)
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    targets::delete(&ctx, &who, &name).await?;
    Ok(Empty)
}

async fn test(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Empty> {
    targets::test(&ctx, &name).await.map(|()| Empty)
}

fn tag(Target { name, description, config, .. }: &Target) -> ETag {
    ETag::of(&(name, description, config))
}
