//! The trust list: adding, changing and deleting certificates.

pub use lxd_member::db::tables::certificates::Certificate as Entry;

use super::client_tokens;
use crate::cluster::shared;
use crate::cluster::{self, Credential};
use lxd_member::access::{Action, Caller, Entity, EntityType, Object, authorize, not_authorized};
use lxd_member::context::Context;
use lxd_member::db::tables::certificates::{self, Certificate, Kind};
use lxd_member::db::tables::{config, identities};
use lxd_member::db::{self, Tx};
use lxd_member::error::{Error, Result};
use lxd_member::history::{self, Detailed};
use lxd_member::tls::fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use shared_api::certificates::{AddToken, CertificatePut, CertificatesPost, pem};
use shared_api::cluster::JoinToken;
use shared_api::config::server::TRUST_PASSWORD;
use shared_api::encoding;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::projects::DEFAULT;
use shared_api::text::unmarked;
use std::collections::BTreeSet;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Returns the entries that the caller may see. Restricted clients only see their own.
pub async fn list(ctx: &Context, caller: &Caller) -> Result<Vec<Certificate>> {
    let mut all = ctx.db.read(certificates::list).await?;
    all.retain(|entry| caller.may(Action::View, &object(entry)));
    Ok(all)
}

/// Returns whether this member's copy of the database has a fingerprint in the trust list or for an identity.
pub async fn is_listed(ctx: Context, fingerprint: String) -> bool {
    let is_listed = ctx.db.read_local(|tx| {
        Ok(certificates::get(tx, &fingerprint)?.is_some()
            || identities::of_certificate(tx, &fingerprint)?.is_some())
    });
    is_listed.await.unwrap_or(false)
}

/// Returns the entry whose fingerprint starts with `prefix`.
pub async fn get(ctx: &Context, prefix: &str, caller: &Caller) -> Result<Certificate> {
    let entry = ctx.db.read(|tx| find(tx, prefix)).await?;
    match caller.may(Action::View, &object(&entry)) {
        true => Ok(entry),
        false => Err(Error::not_found("Certificate not found")),
    }
}

/// The result of a request to trust a client.
pub enum Added {
    /// The URL of a client that is trusted now, or of a server that may join.
    Trusted(String),
    /// A token with which a client can add its certificate.
    Token(Box<Operation>),
}

/// Adds the certificate of the request or of its connection, or creates a token for a client. Servers are only
/// admitted for joining.
pub async fn add(
    ctx: &Context,
    request: &CertificatesPost,
    caller: &Caller,
    connection_certificate: Option<&CertificateDer<'_>>,
) -> Result<Added> {
    if request.token {
        authorize(caller, Action::Administer, Entity::Server)?;
        let token = client_tokens::create(ctx, request).await?;

        let entry = history::Entry::new("certificate-token-created", paths::CERTIFICATES, caller);
        ctx.events.record(entry.detail(describe(
            &request.name,
            request.restricted,
            &request.projects,
        )));
        return Ok(Added::Token(Box::new(token)));
    }
    if caller.is_listed_client() && request.certificate.is_empty() {
        return Err(Error::invalid("Client is already trusted"));
    }
    // A trusted client needs the permission. Every other caller presents a token or the password.
    let credential = if caller.may(Action::View, Entity::Server) {
        authorize(caller, Action::Administer, Entity::Server)?;
        None
    } else {
        Some(credential(ctx, request, caller).await?)
    };
    let der = match (decode(&request.certificate)?, connection_certificate) {
        (Some(der), _) => der,
        (None, Some(connection_certificate)) => connection_certificate.to_vec(),
        (None, None) if credential.is_some() => {
            return Err(Error::invalid(
                "No client certificate was presented; behind a proxy that terminates TLS, use a bearer token or \
                 single sign-on",
            ));
        }
        (None, None) => return Err(Error::invalid("Client is already trusted")),
    };
    let (_, parsed) = X509Certificate::from_der(&der).map_err(|_| malformed())?;
    let kind = match (request.kind.as_str(), &credential) {
        ("server", Some(Presented::Join(credential))) => {
            let fingerprint = fingerprint(&der);
            cluster::admit(ctx, &fingerprint, &pem(&der), credential, caller).await?;
            return Ok(Added::Trusted(paths::certificate(fingerprint)));
        }
        ("client", None | Some(Presented::Join(Credential::Password))) => Kind::Client,
        ("metrics", None | Some(Presented::Join(Credential::Password))) => Kind::Metrics,
        (_, Some(Presented::Client(_))) => Kind::Client,
        _ => return Err(Error::invalid("Invalid certificate type")),
    };
    let common_name = parsed.subject().iter_common_name().next().and_then(|cn| cn.as_str().ok());
    let entry = entry(&der, common_name, kind, request)?;
    match &credential {
        Some(Presented::Client(token)) => {
            return client_tokens::redeem(ctx, token, &entry, caller).await.map(Added::Trusted);
        }
        Some(Presented::Join(_)) => insert(ctx, &entry, "Client is already trusted").await?,
        None => insert(ctx, &entry, "Certificate already in trust store").await?,
    }
    publish(ctx, "certificate-created", detailed(&entry), caller);
    Ok(Added::Trusted(paths::certificate(entry.fingerprint)))
}

/// Adds an entry. `duplicate_text` is the error message if it already exists.
async fn insert(ctx: &Context, entry: &Certificate, duplicate_text: &str) -> Result<()> {
    let id = db::new_id();
    let write = ctx.db.write("insert", |tx| {
        if certificates::get(tx, &entry.fingerprint)?.is_some() {
            return Err(Error::invalid(duplicate_text));
        }
        certificates::insert(tx, id, entry)
    });
    write.await
}

/// Creates the entry for a certificate, with the name from the request or the certificate.
fn entry(
    der: &[u8],
    common_name: Option<&str>,
    kind: Kind,
    request: &CertificatesPost,
) -> Result<Certificate> {
    let name = Some(request.name.as_str()).filter(|name| !name.is_empty()).or(common_name);
    Ok(Certificate {
        fingerprint: fingerprint(der),
        kind,
        name: checked_name(name.unwrap_or_default())?,
        certificate: pem(der),
        restricted: request.restricted,
        projects: request.projects.clone(),
    })
}

/// The fields of a PATCH request. Omitted ones are kept.
#[derive(Debug, Default)]
pub struct Change {
    pub name: Option<String>,
    pub kind: Option<String>,
    pub restricted: Option<bool>,
    pub projects: Option<Vec<String>>,
    pub certificate: Option<String>,
}

impl From<CertificatePut> for Change {
    fn from(put: CertificatePut) -> Self {
        Self {
            name: Some(put.name),
            kind: Some(put.kind),
            restricted: Some(put.restricted),
            projects: Some(put.projects),
            certificate: Some(put.certificate),
        }
    }
}

/// Changes a client's entry. A restricted client may only replace its own certificate. `unchanged` returns an error if
/// the entry differs from the client's version.
pub async fn update(
    ctx: &Context,
    prefix: &str,
    change: &Change,
    caller: &Caller,
    unchanged: impl Fn(&Certificate) -> Result<()> + Send + Sync,
) -> Result<()> {
    let write = ctx.db.write("update", |tx| change_entry(tx, prefix, change, caller, &unchanged));
    publish(ctx, "certificate-updated", write.await?, caller);
    Ok(())
}

/// Performs the write of [`update`], and returns the new fingerprint.
pub(crate) fn change_entry(
    tx: &mut Tx<'_>,
    prefix: &str,
    change: &Change,
    caller: &Caller,
    unchanged: impl Fn(&Certificate) -> Result<()>,
) -> Result<Detailed<String>> {
    let old = find_permitted(tx, prefix, caller, Action::Edit)?;
    unchanged(&old)?;

    let mut entry = old.clone();
    change.apply(&mut entry)?;
    check_change(&old, &entry, caller)?;

    if entry.fingerprint != old.fingerprint {
        certificates::renew(tx, &old.fingerprint, &entry)?;
    }
    certificates::update(tx, &entry)?;
    Ok(detailed(&entry))
}

impl Change {
    fn apply(&self, entry: &mut Certificate) -> Result<()> {
        if self.kind.as_deref().is_some_and(|kind| kind != kind_name(entry.kind)) {
            return Err(Error::forbidden("The certificate type cannot be changed"));
        }
        if entry.kind == Kind::Server {
            return Err(Error::invalid("The certificate of a cluster member cannot be changed"));
        }
        if let Some(name) = &self.name {
            entry.name = checked_name(name)?;
        }
        entry.restricted = self.restricted.unwrap_or(entry.restricted);
        if let Some(projects) = &self.projects {
            entry.projects.clone_from(projects);
        }
        if let Some(text) = self.certificate.as_deref().filter(|text| !text.is_empty()) {
            let der = parse(text)?;
            (entry.fingerprint, entry.certificate) = (fingerprint(&der), pem(&der));
        }
        Ok(())
    }
}

/// Returns an entry on which the caller may take an action. The error does not reveal whether another one exists.
fn find_permitted(
    tx: &mut Tx<'_>,
    prefix: &str,
    caller: &Caller,
    action: Action,
) -> Result<Certificate> {
    if caller.is_admin() {
        return find(tx, prefix);
    }

    let is_permitted = |entry: &Certificate| {
        caller.may(action, &object(entry))
            || (action == Action::Edit && is_presented(entry, caller))
    };
    let mut found = certificates::list(tx)?;
    found.retain(|entry| entry.fingerprint.starts_with(prefix) && is_permitted(entry));
    if found.len() > 1 {
        return Err(Error::invalid("More than one certificate matches"));
    }
    found.pop().ok_or_else(not_authorized)
}

/// Rejects the changes with which a client could gain rights: a restriction, and the certificate of another client.
fn check_change(old: &Certificate, new: &Certificate, caller: &Caller) -> Result<()> {
    let projects = |entry: &Certificate| BTreeSet::from_iter(entry.projects.clone());
    let is_editor = caller.may(Action::Edit, &object(old));
    let is_harmless = old.restricted == new.restricted
        && projects(old) == projects(new)
        && (old.name == new.name || is_editor)
        && (old.fingerprint == new.fingerprint || is_presented(old, caller));
    if is_harmless || caller.is_admin() {
        return Ok(());
    }

    let field = if is_editor { "name" } else { "certificate" };
    Err(Error::forbidden(format_args!("Only the {field} can be changed")))
}

fn is_presented(entry: &Certificate, caller: &Caller) -> bool {
    caller.fingerprint() == Some(&entry.fingerprint)
}

fn object(entry: &Certificate) -> Object {
    Object::global(EntityType::Certificate, &entry.fingerprint)
}

/// Returns the DER of a certificate in PEM or base64.
pub(crate) fn parse(text: &str) -> Result<Vec<u8>> {
    let text = unmarked(text).trim();
    let der = match CertificateDer::from_pem_slice(text.as_bytes()) {
        Ok(der) => der.to_vec(),
        Err(_) => encoding::decode(text).map_err(|_| malformed())?,
    };
    X509Certificate::from_der(&der).map_err(|_| malformed())?;
    Ok(der)
}

/// Deletes an entry.
pub async fn delete(ctx: &Context, prefix: &str, caller: &Caller) -> Result<()> {
    let fingerprint = ctx.db.write("delete", |tx| delete_entry(tx, prefix, caller)).await?;
    publish(ctx, "certificate-deleted", fingerprint, caller);
    Ok(())
}

/// Performs the write of [`delete`], and returns the fingerprint.
pub(crate) fn delete_entry(
    tx: &mut Tx<'_>,
    prefix: &str,
    caller: &Caller,
) -> Result<Detailed<String>> {
    let entry = find_permitted(tx, prefix, caller, Action::Delete)?;
    if entry.kind == Kind::Server {
        return Err(Error::invalid("The certificate of a cluster member cannot be deleted"));
    }

    certificates::delete(tx, &entry.fingerprint)?;
    Ok(detailed(&entry))
}

/// Returns the name of a kind in the API.
pub fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Client => "client",
        Kind::Server => "server",
        Kind::Metrics => "metrics",
    }
}

/// The credential of an untrusted client.
enum Presented {
    /// The trust password or a join token.
    Join(Credential),
    /// A client token that has not been verified yet.
    Client(AddToken),
}

async fn credential(
    ctx: &Context,
    request: &CertificatesPost,
    caller: &Caller,
) -> Result<Presented> {
    let token =
        if request.trust_token.is_empty() { &request.password } else { &request.trust_token };
    if let Ok(token) = JoinToken::decode(token) {
        return Ok(Presented::Join(Credential::Token(token)));
    }
    if let Ok(token) = AddToken::decode(token) {
        return Ok(Presented::Client(token));
    }
    if request.password.is_empty() {
        return Err(not_authorized());
    }
    let hash = ctx.db.read_local(|tx| config::get(tx, TRUST_PASSWORD)).await?;
    let hash = hash.ok_or_else(not_authorized)?;
    let source = caller.address().map(|address| address.ip());
    match shared::state(ctx).attempts.verify(&hash, &request.password, source).await? {
        true => Ok(Presented::Join(Credential::Password)),
        false => {
            ctx.events.record_failed_login(caller.address(), "trust password", &not_authorized());
            Err(not_authorized())
        }
    }
}

fn find(tx: &mut Tx<'_>, prefix: &str) -> Result<Certificate> {
    let fingerprint = certificates::complete(tx, prefix)?;
    let entry = certificates::get(tx, &fingerprint)?;
    entry.ok_or_else(|| Error::not_found("Certificate not found"))
}

fn decode(base64: &str) -> Result<Option<Vec<u8>>> {
    if base64.is_empty() {
        return Ok(None);
    }
    encoding::decode(base64).map(Some).map_err(Error::invalid)
}

fn malformed() -> Error {
    Error::invalid("Invalid certificate material: x509: malformed certificate")
}

fn checked_name(name: &str) -> Result<String> {
    if name.len() > 255 || name.chars().any(char::is_control) {
        return Err(Error::invalid("Invalid certificate name"));
    }
    Ok(name.to_owned())
}

/// Names a client of the trust list and its restriction.
pub(super) fn describe(name: &str, is_restricted: bool, projects: &[String]) -> String {
    match is_restricted {
        true => format!("tls/{name}; restricted to [{}]", projects.join(", ")),
        false => format!("tls/{name}"),
    }
}

/// Returns the fingerprint of an entry with its description.
fn detailed(entry: &Certificate) -> Detailed<String> {
    let detail = describe(&entry.name, entry.restricted, &entry.projects);
    Detailed { value: entry.fingerprint.clone(), detail }
}

fn publish(ctx: &Context, action: &str, fingerprint: Detailed<String>, caller: &Caller) {
    let source = paths::certificate(fingerprint.value);
    ctx.events.lifecycle_with(DEFAULT, action, source, caller, fingerprint.detail);
}

#[cfg(test)]
mod tests {
    use super::*;
    use lxd_member::tls::KeyPair;

    #[test]
    fn pem_and_base64_certificates_are_accepted() {
        let key_pair = KeyPair::generate("n1", &[]).unwrap();
        assert_eq!(pem(key_pair.der()), key_pair.certificate.replace("\r\n", "\n"));
    }

    #[test]
    fn invalid_base64_gives_gos_error() {
        let error = decode("!!").unwrap_err();
        assert_eq!(error.message, "illegal base64 data at input byte 0");
        assert!(X509Certificate::from_der(&decode("AAAA").unwrap().unwrap()).is_err());
        assert_eq!(decode("").unwrap(), None);
    }
}
