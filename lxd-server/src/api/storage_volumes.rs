//! `/1.0/storage-pools/{name}/volumes`, `/1.0/storage-volumes`, and requests between members about volumes.

mod exports;
mod snapshots;

use axum::Extension;
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use shared_api::paths;
use shared_api::volumes::{Volume, VolumePost, VolumePut, VolumeState, VolumesPost};

use crate::http::authorization::copy_out;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::filter;
use crate::http::owner::Owner;
use crate::http::respond::{Accepted, Created, Empty, Sync, Tagged, listing};
use crate::http::routing::{self, Router, Scope, get, post, put};
use lxd_member::access::{Action, Caller, Permit, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_workloads::volumes::{self, NamedVolume, Patch, VolumeCopy};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update);
    let rename = post(rename).needs(Action::Edit).or(Action::ManageBackups);
    let internal = Router::new(Scope::Server)
        .route(paths::INTERNAL_VOLUMES, post(receive).needs(Action::Coordinate));
    let all = Router::new(Scope::Project)
        .route(paths::ALL_VOLUMES, get(list_all).needs(Action::View).filtered().spans_projects())
        .route(
            paths::ALL_VOLUMES_OF_TYPE,
            get(list_all).needs(Action::View).filtered().spans_projects(),
        );
    Router::new(Scope::Project)
        .hosted()
        .at(Owner::Volume)
        .route(paths::STORAGE_VOLUMES, get(list).needs(Action::View).filtered().spans_projects())
        .route(paths::STORAGE_VOLUMES, post(create).needs(Action::Create))
        .route(
            paths::STORAGE_VOLUMES_OF_TYPE,
            get(list).needs(Action::View).filtered().spans_projects(),
        )
        .route(paths::STORAGE_VOLUMES_OF_TYPE, post(create).needs(Action::Create))
        .route(paths::STORAGE_VOLUME, get(show).needs(Action::View))
        .route(paths::STORAGE_VOLUME, change.needs(Action::Edit))
        .route(paths::STORAGE_VOLUME, routing::delete(delete).needs(Action::Delete))
        .route(paths::STORAGE_VOLUME, rename)
        .route(paths::STORAGE_VOLUME_STATE, get(state).needs(Action::View))
        .merge(all)
        .merge(internal)
        .merge(exports::routes())
        .merge(snapshots::routes())
}

/// The caller, the project and the path of a request about volumes.
struct VolumeRequest {
    who: Caller,
    project: String,
    pool: String,
    /// The type, which is missing in the path of all volumes.
    kind: Option<String>,
    volume: String,
    /// The name of a snapshot or backup.
    part: String,
}

impl FromRequestParts<Context> for VolumeRequest {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, ctx: &Context) -> Result<Self> {
        let who = Caller::from_request_parts(parts, ctx).await?;
        let project = Query::of(&parts.uri).project().to_owned();
        let names = Path::<Vec<(String, String)>>::from_request_parts(parts, ctx).await?.0;
        let mut names = names.into_iter().map(|(_, name)| name);
        let pool = names.next().unwrap_or_default();
        let kind = names.next();
        let volume = names.next().unwrap_or_default();
        let part = names.next().unwrap_or_default();
        Ok(Self { who, project, pool, kind, volume, part })
    }
}

impl VolumeRequest {
    fn subject(&self) -> NamedVolume<'_> {
        NamedVolume {
            who: &self.who,
            project: &self.project,
            pool: &self.pool,
            kind: self.kind.as_deref().unwrap_or_default(),
            name: &self.volume,
        }
    }
}

async fn list(target: VolumeRequest, State(ctx): State<Context>, query: Query) -> Result<Response> {
    respond(&ctx, &target.who, Some(&target.pool), target.kind.as_deref(), &query).await
}

async fn list_all(
    who: Caller,
    State(ctx): State<Context>,
    Path(names): Path<Vec<(String, String)>>,
    query: Query,
) -> Result<Response> {
    respond(&ctx, &who, None, names.first().map(|(_, kind)| kind.as_str()), &query).await
}

/// Responds with the volumes of one pool or of all, and of one type or of all.
async fn respond(
    ctx: &Context,
    who: &Caller,
    pool: Option<&str>,
    kind: Option<&str>,
    query: &Query,
) -> Result<Response> {
    let found = volumes::list(ctx, who, pool, query.listed_project(), kind).await?;
    let found = found.into_iter().map(|volume| seen_by(who, volume)).collect();
    let found = filter::apply(found, query.get("filter"))?;
    Ok(listing(query, found, |volume| volumes::url(pool.unwrap_or(&volume.pool), &volume)))
}

async fn create(
    target: VolumeRequest,
    State(ctx): State<Context>,
    request: Request,
) -> Result<Response> {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind == "application/octet-stream") {
        return exports::restore(&ctx, &target, request)
            .await
            .map(|done| Accepted(done).into_response());
    }
    let Body(request) = Body::<VolumesPost>::from_request(request, &()).await?;
    let kind = target.kind.clone().unwrap_or_else(|| request.kind.clone());
    if kind.is_empty() {
        let text = "You must provide a storage volume type of the storage volume";
        return Err(Error::invalid(text));
    }
    let subject = NamedVolume { kind: &kind, ..target.subject() };
    Ok(match volumes::create(&ctx, subject, request).await? {
        Some(operation) => Accepted(operation).into_response(),
        None => Empty.into_response(),
    })
}

async fn show(target: VolumeRequest, State(ctx): State<Context>) -> Result<Tagged<Volume>> {
    let found = seen_by(&target.who, volumes::get(&ctx, target.subject()).await?);
    let tag = tag(&found);
    Ok(Tagged(found, tag))
}

/// Removes users in projects that the caller may not use.
fn seen_by(who: &Caller, mut volume: Volume) -> Volume {
    who.retain_urls(&mut volume.used_by);
    volume
}

async fn update(
    target: VolumeRequest,
    State(ctx): State<Context>,
    condition: IfMatch,
    EditBody(edit): EditBody<VolumePut, Patch>,
) -> Result<Empty> {
    let unchanged = |present: &Volume| condition.check(&tag(present));
    lxd_workloads::instances::update_volume(&ctx, target.subject(), unchanged, edit).await?;
    Ok(Empty)
}

/// Renames a volume, or moves it to another member, pool or project.
async fn rename(
    Extension(permit): Extension<Permit>,
    target: VolumeRequest,
    State(ctx): State<Context>,
    query: Query,
    Body(request): Body<VolumePost>,
) -> Result<Response> {
    if request.migration {
        let start = volumes::offer(&ctx, target.subject(), None, request);
        return Ok(Accepted(copy_out(permit, Box::pin(start)).await?).into_response());
    }

    authorize(&permit.who, Action::Edit, &permit.object)?;

    // Without the present member in the request, the query names that.
    let member = query.target().filter(|_| !request.source.location.is_empty());
    if member.is_some() || !request.pool.is_empty() || !request.project.is_empty() {
        let moved = volumes::relocate(&ctx, target.subject(), member, request).await;
        return moved.map(|operation| Accepted(operation).into_response());
    }
    volumes::rename_volume(&ctx, target.subject(), &request.name).await?;
    let VolumeRequest { pool, kind, .. } = &target;
    let path = paths::storage_volume(pool, kind.as_deref().unwrap_or_default(), &request.name);
    let location = paths::with_query(&path, &[("project", &target.project)]);
    Ok(Created { location }.into_response())
}

async fn delete(target: VolumeRequest, State(ctx): State<Context>) -> Result<Empty> {
    volumes::delete(&ctx, target.subject()).await.map(|()| Empty)
}

async fn state(target: VolumeRequest, State(ctx): State<Context>) -> Result<Sync<VolumeState>> {
    volumes::state(&ctx, target.subject()).await.map(Sync)
}

/// Receives a volume that moves to this member.
async fn receive(State(ctx): State<Context>, Body(request): Body<VolumeCopy>) -> Result<Accepted> {
    volumes::receive(&ctx, request).map(Accepted)
}

fn tag(volume: &Volume) -> ETag {
    ETag::of(&(&volume.name, &volume.kind, &volume.config, &volume.description))
}
