//! `/1.0/instances/NAME/metadata…`.

use axum::extract::{Request, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use shared_api::images::ImageMetadata;
use shared_api::paths;

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{self, EditBody, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_workloads::instances::{self, MetadataPatch};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change_template = post(write_template).delete(delete_template);
    Router::new(Scope::Project)
        .hosted()
        .at(Owner::Instance)
        .route(paths::INSTANCE_METADATA, get(show).needs(Action::View))
        .route(paths::INSTANCE_METADATA, put(update).patch(update).needs(Action::Edit))
        .route(paths::INSTANCE_METADATA_TEMPLATES, get(read_template).needs(Action::ViewSecrets))
        .route(paths::INSTANCE_METADATA_TEMPLATES, change_template.needs(Action::Edit))
}

async fn show(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Tagged<ImageMetadata>> {
    let found = instances::get_metadata(&ctx, &who, query.project(), &name).await?;
    let tag = ETag::of(&found);
    Ok(Tagged(found, tag))
}

async fn update(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    EditBody(edit): EditBody<ImageMetadata, MetadataPatch>,
) -> Result<Empty> {
    let unchanged = |present: &ImageMetadata| condition.check(&ETag::of(present));
    instances::update_metadata(&ctx, &who, query.project(), &name, unchanged, edit).await?;
    Ok(Empty)
}

/// Without a path, the answer is the list of templates.
async fn read_template(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Response> {
    let project = query.project();
    let Some(template) = query.get("path") else {
        let all = instances::list_templates(&ctx, &who, project, &name).await?;
        return Ok(Sync(all).into_response());
    };
    let text = instances::read_template(&ctx, &who, project, &name, template).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], text).into_response())
}

async fn write_template(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    request: Request,
) -> Result<Empty> {
    let text = extract::bytes(request).await?;
    instances::write_template(&ctx, &who, query.project(), name.as_str(), path(&query)?, &text)
        .await?;
    Ok(Empty)
}

async fn delete_template(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    instances::delete_template(&ctx, &who, query.project(), name.as_str(), path(&query)?).await?;
    Ok(Empty)
}

fn path(query: &Query) -> Result<&str> {
    query.get("path").ok_or_else(|| Error::invalid("missing path argument"))
}
