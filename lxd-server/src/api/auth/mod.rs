//! `/1.0/auth` and `/oidc`: identities, groups, permissions and sessions. The use cases check the permissions on objects.

mod groups;
mod identities;
mod oidc;
mod provider_groups;
mod sessions;

pub(super) use oidc::login_pages;

use axum::response::{IntoResponse, Response};
use serde::Serialize;

use crate::http::extract::Query;
use crate::http::respond::Sync;
use crate::http::routing::Router;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    groups::routes()
        .merge(identities::routes())
        .merge(provider_groups::routes())
        .merge(sessions::routes())
}

/// Responds with the items of a list, or without recursion with their summaries.
fn listing<T: Serialize, S: Serialize>(
    query: &Query,
    all: Vec<T>,
    summary: fn(T) -> S,
) -> Response {
    if query.recursive() {
        return Sync(all).into_response();
    }
    Sync(Vec::from_iter(all.into_iter().map(summary))).into_response()
}
