//! `/1.0/profiles`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value};
use shared_api::config::usable::Changes;
use shared_api::paths;
use shared_api::profiles::{Profile, ProfilePost, ProfilePut, ProfilesPost};

use crate::access::Caller;
use crate::app::instances;
use crate::app::model::projects::{self, Place};
use crate::app::profiles::{self, Changed};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::http::authentication::{Member, Trusted, users_seen_by};
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{self, Router, get};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let one = get(show).put(put).patch(patch).post(rename).delete(delete);
    Router::new()
        .route(paths::PROFILES, get(list).post(post))
        .route(paths::PROFILE, one)
        .route(paths::INTERNAL_PROFILE, routing::put(apply))
}

async fn list(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    query: Query,
) -> Result<Response> {
    let project = allowed(&caller, &query)?;
    if query.recursive() {
        let all = profiles::list(&ctx.db, project).await?.into_iter();
        return Ok(Sync(Vec::from_iter(all.map(|one| seen_by(&caller, one)))).into_response());
    }
    let (names, home) = profiles::names(&ctx.db, project).await?;
    let urls: Vec<String> = names.iter().map(|name| url(name, &home)).collect();
    Ok(Sync(urls).into_response())
}

async fn post(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    query: Query,
    Body(request): Body<ProfilesPost>,
) -> Result<Created> {
    let place = place(&caller, &query)?;
    let name = request.name.clone();
    let home = profiles::create(&ctx.db, place, request).await?;
    let location = url(&name, &home);
    ctx.events.lifecycle_in(&home, "profile-created", &location, &caller, None);
    Ok(Created { location })
}

async fn show(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Tagged<Profile>> {
    let profile = profiles::get(&ctx.db, allowed(&caller, &query)?, &name).await?;
    let tag = tag(&profile);
    Ok(Tagged(seen_by(&caller, profile), tag))
}

async fn put(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<ProfilePut>,
) -> Result<Empty> {
    let place = place(&caller, &query)?;
    let unchanged = |profile: &Profile| condition.check(&tag(profile));
    let changed = profiles::replace(&ctx.db, place, &name, unchanged, request).await?;
    updated(&ctx, &caller, &name, &changed).await
}

async fn patch(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    Body(request): Body<profiles::Patch>,
) -> Result<Empty> {
    let place = place(&caller, &query)?;
    let unchanged = |profile: &Profile| condition.check(&tag(profile));
    let changed = profiles::patch(&ctx.db, place, &name, unchanged, request).await?;
    updated(&ctx, &caller, &name, &changed).await
}

/// Applies a changed profile to the instances that use it.
async fn updated(ctx: &Context, caller: &Caller, name: &str, changed: &Changed) -> Result<Empty> {
    profiles::apply_profile(ctx, name, changed).await?;
    let project = &changed.project;
    ctx.events.lifecycle_in(project, "profile-updated", url(name, project), caller, None);
    Ok(Empty)
}

async fn apply(
    _: Member,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    let names = |list: &str| {
        query.get(list).into_iter().flat_map(|names| names.split(',')).map(str::to_owned).collect()
    };
    let changes = Changes { keys: names("keys"), devices: names("devices") };
    instances::apply_profile_here(&ctx, query.project(), &name, &changes).await?;
    Ok(Empty)
}

async fn rename(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<ProfilePost>,
) -> Result<Created> {
    let place = place(&caller, &query)?;
    let home = profiles::rename(&ctx.db, place, &name, &request.name).await?;
    let location = url(&request.name, &home);
    let context = Map::from_iter([("old_name".to_owned(), Value::String(name))]);
    ctx.events.lifecycle_in(&home, "profile-renamed", &location, &caller, Some(context));
    Ok(Created { location })
}

async fn delete(
    Trusted(caller): Trusted,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    let place = place(&caller, &query)?;
    let home = profiles::delete(&ctx.db, place, &name).await?;
    ctx.events.lifecycle_in(&home, "profile-deleted", url(&name, &home), &caller, None);
    Ok(Empty)
}

/// Returns the project of the request. Fails if the caller may not use it.
fn allowed<'a>(caller: &Caller, query: &'a Query) -> Result<&'a str> {
    let project = query.project();
    if caller.may_use(project) { Ok(project) } else { Err(Error::forbidden("not authorized")) }
}

/// Like [`allowed`], for requests that change profiles.
fn place<'a>(caller: &'a Caller, query: &'a Query) -> Result<Place<'a>> {
    allowed(caller, query).map(|project| Place { project, who: caller })
}

/// Removes users in projects that the caller may not use.
fn seen_by(who: &Caller, profile: Profile) -> Profile {
    Profile { used_by: users_seen_by(who, Some(profile.used_by)).unwrap_or_default(), ..profile }
}

fn tag(profile: &Profile) -> ETag {
    ETag::of(&(&profile.config, &profile.description, &profile.devices))
}

fn url(name: &str, project: &str) -> String {
    projects::url(paths::profile(name), project)
}
