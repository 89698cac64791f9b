//! Applies the permissions of routes.
//!
//! [`admit`] rejects untrusted clients and foreign projects before a request has any effect. [`require`] checks the
//! action directly before the handler, on the member that serves the request. Use cases check all further objects.

use std::collections::HashMap;

use axum::extract::{FromRequestParts, Request};
use axum::http::Method;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use shared_api::projects::DEFAULT;

use super::extract::{Path, Query};
use super::routing::{Rule, Scope};
use crate::access::{Action, Caller, Entity, authorize, not_authorized};
use crate::app::model::policy::Policy;
use crate::app::model::projects;
use crate::context::Context;
use crate::error::{Error, Kind, Result};

/// Checks that the caller may view the entity that contains the path, or else may take the action of the route.
pub(super) async fn admit(
    ctx: &Context,
    who: &Caller,
    rule: Rule,
    parts: &mut Parts,
) -> Result<()> {
    let query = Query::of(&parts.uri);
    let container = match rule.scope {
        _ if covers_all_projects(rule, &query) => Entity::Server,
        Scope::Server | Scope::Pool => Entity::Server,
        Scope::Project | Scope::Network => Entity::Project(query.project()),
    };
    if !who.may(Action::View, container) {
        authorize(who, rule.action.ok_or_else(not_authorized)?, container)?;
    }
    if rule.scope != Scope::Network {
        return Ok(());
    }
    let Path(names) = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?;
    let policy = Policy::for_networks(&ctx.db, who, query.project()).await?;
    match names.first() {
        Some((_, name)) if !policy.shows_network(name) => {
            Err(Error::not_found("Network not found"))
        }
        _ => Ok(()),
    }
}

/// Middleware: runs the handler if the route has one and the caller may take its action.
pub(crate) async fn require(request: Request, next: Next) -> Response {
    match check(&request) {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    }
}

/// Returns LXD's error for a method without a handler. The error depends on whether LXD knows the method at all.
pub(crate) fn unsupported(method: &Method) -> Error {
    match *method {
        Method::GET
        | Method::HEAD
        | Method::PUT
        | Method::POST
        | Method::PATCH
        | Method::DELETE => Error::new(Kind::NotImplemented, "not implemented"),
        _ => Error::not_found(format_args!("Method \"{method}\" not found")),
    }
}

/// Returns those users of an object that are in projects which the caller may see.
pub(crate) fn users_seen_by(who: &Caller, used_by: Option<Vec<String>>) -> Option<Vec<String>> {
    let mut users = used_by?;
    let is_visible = |name: String| who.may(Action::Inspect, Entity::Project(&name));
    users.retain(|url| who.is_admin() || project(url).is_some_and(is_visible));
    Some(users)
}

fn check(request: &Request) -> Result<()> {
    let rule = request.extensions().get::<Rule>().ok_or_else(|| Error::not_found("not found"))?;
    let action = rule.action.ok_or_else(|| unsupported(request.method()))?;
    let who = request.extensions().get::<Caller>().ok_or_else(not_authorized)?;
    let query = Query::of(request.uri());
    match rule.scope {
        _ if covers_all_projects(*rule, &query) => authorize(who, action, Entity::Server),
        Scope::Server => authorize(who, action, Entity::Server),
        Scope::Project | Scope::Network | Scope::Pool => {
            authorize(who, action, Entity::Project(query.project()))
        }
    }
}

fn covers_all_projects(rule: Rule, query: &Query) -> bool {
    rule.spans_projects && query.listed_project().is_none()
}

/// Returns the project of an API URL, which can also be the URL of the project.
fn project(url: &str) -> Option<String> {
    let named = projects::encoded_name(url);
    let url = named.map_or_else(|| url.to_owned(), |name| format!("/?project={name}"));
    let query = axum::extract::Query::<HashMap<String, String>>::try_from_uri(&url.parse().ok()?);
    let mut query = query.ok()?.0;
    Some(query.remove("project").unwrap_or_else(|| DEFAULT.to_owned()))
}
