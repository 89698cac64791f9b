//! The router with all paths, and the middleware around the handlers.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::Method;
use axum::http::uri::PathAndQuery;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use shared_api::instances::InstanceKind;
use shared_api::paths;

use super::{
    auth, backups, certificates, cluster, domain_certificate, events, images, ingress_certificates,
    ingresses, instances, internal, metadata, metrics, network_acls, network_children, networks,
    notifications, operations, placement_groups, policies, profiles, projects, protection,
    replicators, resources, server, storage_pools, storage_volumes, usage, warnings, zones,
};
use crate::http::audit;
use crate::http::authentication::{self, Authenticator};
use crate::http::chain::{self, Chain};
use crate::http::routing::{self, Rule, Scope};
use crate::http::shared_lists::{self, SharedLists};
use crate::http::{
    authorization, cors, detach_writes, entitlements, error, fairness, job_steps, owner,
    request_metrics, slots, stale_reads,
};
use crate::idempotency::{self, runs::RunningRequests};
use lxd_member::context::Context;
use lxd_member::error::Error;

/// Returns the router of the API.
pub fn router(ctx: Context) -> Router {
    // Routers choose the handler before their own middleware runs, so this needs a second one.
    auth::login_pages(ctx.clone())
        .fallback_service(routes(ctx))
        .layer(middleware::map_request(replace_old_path))
}

/// Limits the API to the requests that `core.metrics_address` serves.
pub fn only_metrics(api: Router) -> Router {
    let filter = async |request: Request, next: Next| {
        let is_served = [paths::ROOT, paths::API, paths::METRICS].contains(&request.uri().path());
        match is_served && request.method() == Method::GET {
            true => next.run(request).await,
            false => Error::not_found("not found").into_response(),
        }
    };
    api.layer(middleware::from_fn(filter))
}

/// Replaces `/1.0/containers` and `/1.0/virtual-machines`, the older paths for the instances of one type.
async fn replace_old_path(mut request: Request) -> Request {
    let old_paths = [
        ("/1.0/containers", InstanceKind::Container),
        ("/1.0/virtual-machines", InstanceKind::VirtualMachine),
    ];
    let path = request.uri().path_and_query().map_or("", PathAndQuery::as_str);

    let new = old_paths.into_iter().find_map(|(old, kind)| {
        let rest = path.strip_prefix(old)?;
        let selection = match rest.chars().next() {
            None => format!("?instance-type={kind}"),
            Some('?') => format!("&instance-type={kind}"),
            Some('/') => String::new(),
            Some(_) => return None,
        };
        format!("{}{rest}{selection}", paths::INSTANCES).parse().ok()
    });

    if let Some(new) = new {
        *request.uri_mut() = new;
    }
    request
}

/// Returns the declarations of all routes.
pub fn rules() -> routing::Rules {
    declarations().into_parts().1
}

/// Returns all routes.
fn declarations() -> routing::Router {
    routing::Router::new(Scope::Server)
        .merge(auth::routes())
        .merge(certificates::routes())
        .merge(cluster::routes())
        .merge(domain_certificate::routes())
        .merge(events::routes())
        .merge(images::routes())
        .merge(ingress_certificates::routes())
        .merge(ingresses::routes())
        .merge(instances::routes())
        .merge(internal::routes())
        .merge(metadata::routes())
        .merge(metrics::routes())
        .merge(network_acls::routes())
        .merge(network_children::routes())
        .merge(networks::routes())
        .merge(operations::routes())
        .merge(placement_groups::routes())
        .merge(policies::routes())
        .merge(profiles::routes())
        .merge(projects::routes())
        .merge(backups::routes())
        .merge(protection::routes())
        .merge(replicators::routes())
        .merge(resources::routes())
        .merge(server::routes())
        .merge(storage_pools::routes())
        .merge(storage_volumes::routes())
        .merge(notifications::routes())
        .merge(usage::routes())
        .merge(warnings::routes())
        .merge(zones::routes())
}

fn routes(ctx: Context) -> Router {
    let (handlers, rules) = declarations().into_parts();
    let authenticator = Arc::new(Authenticator::new(ctx.clone(), rules));
    let chain = Chain::new()
        // The last middleware is the first to process a request.
        .layer(middleware::from_fn_with_state(ctx.clone(), authorization::require))
        .layer(middleware::from_fn_with_state(ctx.clone(), entitlements::report))
        .layer(middleware::from_fn_with_state(Arc::<SharedLists>::default(), shared_lists::share))
        .layer(middleware::from_fn_with_state(ctx.clone(), idempotency::middleware::once))
        .layer(Extension(Arc::<RunningRequests>::default()))
        .layer(middleware::from_fn(stale_reads::allow))
        .layer(middleware::from_fn_with_state(ctx.clone(), owner::dispatch))
        .layer(middleware::from_fn_with_state(ctx.clone(), owner::reject_on_witness))
        .layer(middleware::from_fn_with_state(ctx.clone(), audit::record))
        .layer(middleware::from_fn(job_steps::join))
        .layer(middleware::from_fn_with_state(Arc::<slots::Slots>::default(), slots::limit))
        .layer(middleware::from_fn(detach_writes::detach))
        .layer(middleware::from_fn_with_state(Arc::new(fairness::Shares::new()), fairness::limit))
        .layer(middleware::from_fn_with_state(ctx.clone(), reject_methods))
        .layer(middleware::from_fn_with_state(authenticator, authentication::identify))
        .layer(middleware::from_fn_with_state(ctx.clone(), cors::allow))
        .layer(middleware::from_fn(error::report))
        .layer(middleware::from_fn_with_state(ctx.clone(), request_metrics::count));
    handlers.layer(middleware::from_fn_with_state(chain, chain::enter)).with_state(ctx)
}

/// Rejects HEAD requests without a handler, as LXD does, before they are forwarded.
///
/// Also rejects changes while this member waits for its upgrade, because not all of them write to the database.
async fn reject_methods(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    if !request.method().is_safe()
        && request.uri().path().starts_with(paths::API)
        && let Err(error) = ctx.db.require_supported()
    {
        return error.into_response();
    }
    let is_unsupported =
        request.extensions().get::<Rule>().is_some_and(|rule| rule.action.is_none());
    if is_unsupported && request.method() == Method::HEAD {
        return authorization::unsupported(request.method()).into_response();
    }
    next.run(request).await
}
