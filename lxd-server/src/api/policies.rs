//! `/1.0/protection/policies`.

use axum::extract::State;
use axum::response::Response;
use shared_api::paths;
use shared_api::protection::{PoliciesPost, Policy, PolicyPut};

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Tagged, listing};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_control::protection::policies;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::Result;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::PROTECTION_POLICIES, get(list).needs(Action::View))
        .route(paths::PROTECTION_POLICIES, post(create).needs(Action::Administer))
        .route(paths::PROTECTION_POLICY, get(show).needs(Action::View))
        .route(paths::PROTECTION_POLICY, put(replace).delete(delete).needs(Action::Administer))
}

async fn list(who: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = policies::list(&ctx.db).await?.into_iter();
    let seen = all.map(|policy| seen_by(&who, policy)).collect();
    Ok(listing(&query, seen, |policy| paths::protection_policy(policy.name)))
}

async fn create(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<PoliciesPost>,
) -> Result<Created> {
    let location = paths::protection_policy(&request.name);
    policies::create(&ctx, &who, request).await?;
    Ok(Created { location })
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Tagged<Policy>> {
    let policy = policies::get(&ctx.db, &name).await?;
    let tag = tag(&policy);
    Ok(Tagged(seen_by(&who, policy), tag))
}

async fn replace(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    condition: IfMatch,
    Body(request): Body<PolicyPut>,
) -> Result<Empty> {
    policies::replace(&ctx, &who, &name, |policy| condition.check(&tag(policy)), request).await?;
    Ok(Empty)
}

async fn delete(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    policies::delete(&ctx, &who, &name).await?;
    Ok(Empty)
}

fn seen_by(who: &Caller, mut policy: Policy) -> Policy {
    who.retain_urls(&mut policy.used_by);
    policy
}

fn tag(Policy { name, description, config, .. }: &Policy) -> ETag {
    ETag::of(&(name, description, config))
}
