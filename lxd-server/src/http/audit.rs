//! Records failed requests in the history, and the successful ones that cause no lifecycle event.
//!
//! Errors and marks are extensions of a response, which neither forwarding nor a replay preserves. So only the member that
//! has created a response records it, and only once.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::Response;
use shared_api::events::REQUEST_DENIED;
use shared_api::paths::with_query;
use shared_api::projects::DEFAULT;

use super::extract::Query;
use super::routing::{Recorded, Rule, Scope};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Kind};
use lxd_member::history::{self, Entry};

/// Middleware: records the outcome of an admitted request that is not a read.
pub(crate) async fn record(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let rule = request.extensions().get::<Rule>().filter(|_| !request.method().is_safe()).copied();
    let who = rule.and_then(|_| request.extensions().get::<Caller>().cloned());
    let (Some(rule), Some(who)) = (rule, who) else { return next.run(request).await };

    let method = request.method().clone();
    let uri = request.uri().clone();
    let response = next.run(request).await;

    if let Some(error) = response.extensions().get::<Arc<Error>>() {
        if rule.action.is_some_and(|action| history::has_failures_of(&who, action)) {
            ctx.events.record(failure(&who, &method, source(rule, &uri), error));
        }
    } else if let Some(Recorded(action)) = response.extensions().get::<Recorded>() {
        ctx.events.record(Entry::new(action, source(rule, &uri), &who));
    }
    response
}

/// Records a request that its route has not admitted. Of the reads, only those with an untrusted certificate count.
pub(super) fn record_rejection(
    ctx: &Context,
    who: &Caller,
    rule: Rule,
    parts: &Parts,
    error: &Error,
) {
    if !rule.action.is_some_and(Action::is_for_clients) {
        return;
    }

    if who.is_authenticated() {
        if !parts.method.is_safe() {
            ctx.events.record(failure(who, &parts.method, source(rule, &parts.uri), error));
        }
    } else if let Some(fingerprint) = who.fingerprint() {
        let credential = format!("certificate {fingerprint:.12}");
        ctx.events.record_failed_login(who.address(), &credential, error);
    }
}

fn failure(who: &Caller, method: &Method, source: String, error: &Error) -> Entry {
    let action = if error.kind == Kind::Forbidden { REQUEST_DENIED } else { "request-failed" };
    Entry::new(action, source, who).detail(method.as_str()).error(&error.message)
}

/// Returns the path of a request with its project. Other parameters can be secrets.
fn source(rule: Rule, uri: &Uri) -> String {
    let query = Query::of(uri);
    match rule.scope {
        Scope::Project | Scope::Network if query.project() != DEFAULT => {
            with_query(uri.path(), &[("project", query.project())])
        }
        _ => uri.path().to_owned(),
    }
}
