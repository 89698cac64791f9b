//! `/1.0/certificates`: the trust list.

use axum::extract::{Extension, State};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use shared_api::certificates::{AddToken, Certificate, CertificatesPost};
use shared_api::paths;

use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, Path, Query};
use crate::http::respond::{Accepted, Created, Empty, Sync, Tagged};
use crate::http::routing::{Router, Scope, get, post};
use lxd_control::cluster::trust::certificates::Entry;
use lxd_control::cluster::trust::certificates::{self, Added, Change, kind_name};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::listen::Peer;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    // A restricted client may renew its certificate, so the use case checks the caller of a change.
    Router::new(Scope::Server)
        .route(paths::CERTIFICATES, get(list).needs(Action::View).shared())
        .route(paths::CERTIFICATES, post(create).needs(Action::Discover))
        .route(
            paths::CERTIFICATE,
            get(show).put(replace).patch(patch).delete(delete).needs(Action::View),
        )
}

async fn list(caller: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let entries = certificates::list(&ctx, &caller).await?;
    if query.recursive() {
        let entries = entries.into_iter().map(to_api).collect::<Result<Vec<_>>>()?;
        return Ok(Sync(entries).into_response());
    }
    let url = |entry: &Entry| paths::certificate(&entry.fingerprint);
    Ok(Sync(entries.iter().map(url).collect::<Vec<_>>()).into_response())
}

async fn create(
    caller: Caller,
    State(ctx): State<Context>,
    Extension(peer): Extension<Peer>,
    Body(request): Body<CertificatesPost>,
) -> Result<Response> {
    let connection_certificate = match &peer {
        Peer::Tls { certificate: Some(certificate), .. } => Some(&certificate.der),
        Peer::Tls { .. } | Peer::Unix { .. } => None,
    };
    Ok(match certificates::add(&ctx, &request, &caller, connection_certificate).await? {
        Added::Trusted(location) => Created { location }.into_response(),
        Added::Token(operation) => Accepted(*operation).into_response(),
    })
}

/// Adds the certificate of the connection with the token of a pending identity or of the trust list.
pub(super) async fn redeem(
    caller: Caller,
    ctx: State<Context>,
    peer: Extension<Peer>,
    trust_token: String,
) -> Result<Response> {
    if AddToken::decode(&trust_token).is_err() {
        let text = "Invalid trust token; create one with \"lxc auth identity create tls/NAME\"";
        return Err(Error::invalid(text));
    }
    if caller.fingerprint().is_none() {
        let text = "No client certificate was presented; import one and restart the browser";
        return Err(Error::invalid(text));
    }
    let kind = "client".to_owned();
    let request = CertificatesPost { kind, trust_token, ..CertificatesPost::default() };
    create(caller, ctx, peer, Body(request)).await
}

async fn show(
    caller: Caller,
    State(ctx): State<Context>,
    Path(fingerprint): Path<String>,
) -> Result<Tagged<Certificate>> {
    let entry = certificates::get(&ctx, &fingerprint, &caller).await?;
    let tag = tag(&entry);
    Ok(Tagged(to_api(entry)?, tag))
}

/// The body of a PATCH request. Omitted fields keep their values.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CertificatePatch {
    name: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    restricted: Option<bool>,
    projects: Option<Vec<String>>,
    certificate: Option<String>,
}

async fn replace(
    caller: Caller,
    State(ctx): State<Context>,
    Path(fingerprint): Path<String>,
    condition: IfMatch,
    Body(request): Body<shared_api::certificates::CertificatePut>,
) -> Result<Empty> {
    let unchanged = |entry: &Entry| condition.check(&tag(entry));
    certificates::update(&ctx, &fingerprint, &request.into(), &caller, unchanged).await?;
    Ok(Empty)
}

async fn patch(
    caller: Caller,
    State(ctx): State<Context>,
    Path(fingerprint): Path<String>,
    condition: IfMatch,
    Body(request): Body<CertificatePatch>,
) -> Result<Empty> {
    let CertificatePatch { name, kind, restricted, projects, certificate } = request;
    let change = Change { name, kind, restricted, projects, certificate };
    let unchanged = |entry: &Entry| condition.check(&tag(entry));
    certificates::update(&ctx, &fingerprint, &change, &caller, unchanged).await?;
    Ok(Empty)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(fingerprint): Path<String>,
) -> Result<Empty> {
    certificates::delete(&ctx, &fingerprint, &caller).await?;
    Ok(Empty)
}

fn tag(entry: &Entry) -> ETag {
    let Entry { name, kind, restricted, projects, certificate, .. } = entry;
    ETag::of(&(name, kind_name(*kind), restricted, projects, certificate))
}

fn to_api(entry: Entry) -> Result<Certificate> {
    Ok(Certificate {
        name: entry.name,
        kind: kind_name(entry.kind).to_owned(),
        restricted: entry.restricted,
        projects: entry.projects,
        certificate: entry.certificate,
        fingerprint: entry.fingerprint.parse().context("read a fingerprint")?,
    })
}
