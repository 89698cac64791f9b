//! `/1.0/instances/{name}/rebuild`.

use axum::extract::State;
use shared_api::instances::InstanceRebuildPost;
use shared_api::paths;

use super::place;
use crate::access::{Action, Caller};
use crate::app::instances;
use crate::context::Context;
use crate::error::Result;
use crate::http::extract::{Body, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::Accepted;
use crate::http::routing::{Router, Scope, post};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Project)
        .hosted()
        .at(Owner::Instance)
        .route(paths::INSTANCE_REBUILD, post(rebuild).needs(Action::Edit))
}

async fn rebuild(
    who: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<InstanceRebuildPost>,
) -> Result<Accepted> {
    instances::rebuild(&ctx, place(&who, &query), &name, &request.source).await.map(Accepted)
}
