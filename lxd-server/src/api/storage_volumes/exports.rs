//! `/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups`, and volumes that are created from backups.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use shared_api::disks::UploadType;
use shared_api::exports::{COMPRESSION, VolumeBackup, VolumeBackupsPost, WITHOUT_SNAPSHOTS};
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{ISO, VolumePartPost};

use super::VolumeRequest;
use crate::api::instances::{send_backup, send_export, upload};
use crate::http::extract::{self, Body, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Accepted, Sync};
use crate::http::routing::{Router, Scope, get, post};
use crate::http::unsupported;
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_workloads::data::stored::Arriving;
use lxd_workloads::volumes::{self, NamedVolume};

pub(super) fn routes() -> Router {
    Router::new(Scope::Project)
        .hosted()
        .at(Owner::Volume)
        .route(paths::STORAGE_VOLUME_BACKUPS, get(list).needs(Action::View))
        .route(
            paths::STORAGE_VOLUME_BACKUPS,
            post(create).needs(Action::ManageBackups).rejects(&[unsupported::EXPORT_VERSION]),
        )
        .route(paths::STORAGE_VOLUME_BACKUP, get(show).needs(Action::View))
        .route(
            paths::STORAGE_VOLUME_BACKUP,
            post(rename).delete(delete).needs(Action::ManageBackups),
        )
        .route(paths::STORAGE_VOLUME_BACKUP_EXPORT, get(export).needs(Action::ManageBackups))
        .route(paths::STORAGE_VOLUME_EXPORT, get(stream).needs(Action::ManageBackups))
}

/// Creates a volume from a backup, an ISO image or a disk, which is the body of the request.
pub(super) async fn restore(
    ctx: &Context,
    target: &VolumeRequest,
    request: Request,
) -> Result<Operation> {
    let (parts, body) = request.into_parts();
    let name = parts.headers.get("x-lxd-name").and_then(|name| name.to_str().ok());
    let subject = NamedVolume { name: name.unwrap_or_default(), ..target.subject() };
    let has_type = |name: &str| parts.headers.get("x-lxd-type").is_some_and(|kind| kind == name);
    if has_type(UploadType::Disk.name()) {
        let body = Arriving::new(extract::stream(body));
        return Box::pin(volumes::import_disk(ctx, subject, body)).await;
    }
    if has_type(ISO) {
        let body = Arriving::new(extract::stream(body));
        return Box::pin(volumes::import_iso(ctx, subject, body)).await;
    }

    let (upload, rest) = upload(ctx, subject.project, body).await?;
    let started = volumes::restore(ctx, subject, upload).await?;
    rest.wait().await;
    Ok(started)
}

async fn stream(
    target: VolumeRequest,
    State(ctx): State<Context>,
    query: Query,
) -> Result<Response> {
    let request = VolumeBackupsPost {
        volume_only: query.is_set(WITHOUT_SNAPSHOTS),
        compression_algorithm: query.get(COMPRESSION).unwrap_or_default().to_owned(),
        ..VolumeBackupsPost::default()
    };
    volumes::export(&ctx, target.subject(), request).await.map(send_export)
}

async fn list(target: VolumeRequest, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let all = volumes::list_backups(&ctx, target.subject()).await?;
    if query.recursive() {
        let full = all.into_iter().map(|(_, backup)| backup);
        return Ok(Sync(full.collect::<Vec<_>>()).into_response());
    }
    let urls = all.into_iter().map(|(url, _)| url);
    Ok(Sync(urls.collect::<Vec<_>>()).into_response())
}

async fn create(
    target: VolumeRequest,
    State(ctx): State<Context>,
    Body(request): Body<VolumeBackupsPost>,
) -> Result<Accepted> {
    volumes::create_backup(&ctx, target.subject(), request).await.map(Accepted)
}

async fn show(target: VolumeRequest, State(ctx): State<Context>) -> Result<Sync<VolumeBackup>> {
    let found = volumes::get_backup(&ctx, target.subject(), &target.part).await;
    found.map(|(backup, _)| Sync(backup))
}

async fn rename(
    target: VolumeRequest,
    State(ctx): State<Context>,
    Body(request): Body<VolumePartPost>,
) -> Result<Accepted> {
    volumes::rename_backup(&ctx, target.subject(), target.part.as_str(), request.name.as_str())
        .await
        .map(Accepted)
}

async fn delete(target: VolumeRequest, State(ctx): State<Context>) -> Result<Accepted> {
    volumes::delete_backup(&ctx, target.subject(), &target.part).await.map(Accepted)
}

async fn export(target: VolumeRequest, State(ctx): State<Context>) -> Result<Response> {
    let (_, file) = volumes::get_backup(&ctx, target.subject(), &target.part).await?;
    send_backup(&file).await
}
