//! Applies the permissions of routes.
//!
//! [`admit`] decides before a request has any effect, on each member that it passes. [`require`] runs the handler under
//! that decision, on the member that serves the request. Use cases check all further objects.

use axum::extract::{FromRequestParts, Request, State};
use axum::http::Method;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use futures::future::BoxFuture;

use super::extract::{Path, Query};
use super::revocation;
use super::routing::{Rule, Scope};
use lxd_member::access::{Action, Caller, EntityType, Object, Permit, authorize, not_authorized};
use lxd_member::context::Context;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::{project_limits, projects};
use lxd_workloads::sites;

/// Checks that the caller may take the action of the route, and adds the [`Permit`] to the request.
pub(super) async fn admit(
    ctx: &Context,
    who: &Caller,
    rule: Rule,
    parts: &mut Parts,
) -> Result<()> {
    let query = Query::of(&parts.uri);
    let container = container(rule, &query);
    if !who.may(Action::View, &container) {
        authorize(who, rule.action.ok_or_else(not_authorized)?, &container)?;
    }
    if rule.scope == Scope::Network {
        require_network(ctx, who, &query, parts).await?;
    }
    let Some(action) = rule.action else { return Ok(()) };

    let mut object = match Object::of_path(parts.uri.path(), query.project()) {
        _ if rule.scope == Scope::Server || rule.is_filtered || action == Action::Discover => {
            container
        }
        Object { kind: EntityType::Server, .. } => container,
        named => named.at(query.target().unwrap_or_default()),
    };
    if !action.is_reading() && !who.is_admin() {
        object = projects::at_home(&ctx.db, object).await?;
    }

    let action = match rule.alternative {
        Some(other) if !who.may(action, &object) && who.may(other, &object) => other,
        _ => authorize(who, action, &object).map(|()| action)?,
    };
    parts.extensions.insert(Permit { who: who.clone(), action, object });
    Ok(())
}

/// Middleware: runs the handler if the route has one. Its operations and transfers depend on the [`Permit`].
pub(crate) async fn require(
    State(ctx): State<Context>,
    mut request: Request,
    next: Next,
) -> Result<Response> {
    let rule = request.extensions().get::<Rule>().ok_or_else(|| Error::not_found("not found"))?;
    rule.action.ok_or_else(|| unsupported(request.method()))?;
    let permit = request.extensions_mut().get_mut::<Permit>().ok_or_else(not_authorized)?;

    // The body of a move can lead to the volume of another member than the one in the query.
    if !permit.object.location.is_empty() {
        permit.object.location = ctx.events.location();
        authorize(&permit.who, permit.action, &permit.object)?;
    }

    let permit = permit.clone();
    if request.method() != Method::DELETE && may_fill_database(&permit) {
        project_limits::check_database(&ctx.db, &permit.object.project).await?;
    }

    if writes_data(&permit, request.method()) {
        sites::require_writable(&ctx, &permit.object.project).await?;
    }

    let request = request.map(|body| revocation::limit(&ctx, &permit, body));
    let response = operations::under(permit.clone(), next.run(request)).await;
    Ok(response.map(|body| revocation::limit_stream(&ctx, &permit, body)))
}

/// Starts a copy to another server. The copy depends on the right to back up its object, whichever action has admitted
/// the request.
pub(crate) async fn copy_out<T>(permit: Permit, start: BoxFuture<'_, Result<T>>) -> Result<T> {
    let permit = Permit { action: Action::ManageBackups, ..permit };
    authorize(&permit.who, permit.action, &permit.object)?;
    operations::under(permit, start).await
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

/// Returns whether a restricted client may add data to the objects of a project under this permit.
fn may_fill_database(Permit { who, action, object }: &Permit) -> bool {
    matches!(action, Action::Create | Action::Edit | Action::ManageSnapshots)
        && object.kind.is_in_project()
        && who.restricted_id().is_some()
}

/// Returns whether a request adds instances, volumes or files, which a standby only accepts from its leader.
fn writes_data(Permit { action, object, .. }: &Permit, method: &Method) -> bool {
    let writes = match action {
        Action::Create | Action::ConnectSftp => true,
        Action::AccessFiles => !method.is_safe(),
        _ => false,
    };
    writes && matches!(object.kind, EntityType::Instance | EntityType::StorageVolume)
}

/// Returns the project of a request, or the server if it has none.
fn container(rule: Rule, query: &Query) -> Object {
    match rule.scope {
        _ if rule.spans_projects && query.listed_project().is_none() => Object::server(),
        Scope::Server | Scope::Global => Object::server(),
        Scope::Project | Scope::Network => Object::global(EntityType::Project, query.project()),
    }
}

/// Checks that the restrictions of the project do not hide the network in the path.
async fn require_network(
    ctx: &Context,
    who: &Caller,
    query: &Query,
    parts: &mut Parts,
) -> Result<()> {
    let Path(names) = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?;
    let policy = Policy::for_networks(&ctx.db, who, query.project()).await?;
    match names.first() {
        Some((_, name)) if !policy.shows_network(name) => {
            Err(Error::not_found("Network not found"))
        }
        _ => Ok(()),
    }
}
