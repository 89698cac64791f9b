//! Identities and the entries of the trust list as one list, in which clients find them by name or id.

use super::groups;
use lxd_member::access::{Action, Caller, EntityType, Object, Principal, not_authorized};
use lxd_member::db::Tx;
use lxd_member::db::tables::auth_tokens::Holder;
use lxd_member::db::tables::certificates::{self, Certificate, Kind};
use lxd_member::db::tables::identities::{self, Identity};
use lxd_member::error::{Error, Result};
use shared_api::auth::{self as api, AuthMethod};

/// The type of identities with bearer tokens.
pub(super) const BEARER_TYPE: &str = "Client token bearer";

/// An identity as a request names it.
#[derive(Clone, Debug)]
pub struct Name {
    method: AuthMethod,
    name_or_id: String,
}

/// An item of the list.
pub(super) enum Listed {
    Identity(Identity),
    Entry(Certificate),
}

impl Name {
    /// Returns the name for the parts of `METHOD/NAME`.
    pub fn new(method: &str, name_or_id: &str) -> Result<Self> {
        let method = AuthMethod::named(method).ok_or_else(|| {
            Error::invalid(format_args!(
                "Unknown authentication method {method:?}; use tls, oidc or bearer"
            ))
        })?;
        Ok(Self { method, name_or_id: name_or_id.to_owned() })
    }
}

impl Listed {
    pub(super) fn method(&self) -> AuthMethod {
        match self {
            Self::Identity(identity) => identity.method,
            Self::Entry(_) => AuthMethod::Tls,
        }
    }

    pub(super) fn name(&self) -> &str {
        let (Self::Identity(Identity { name, .. }) | Self::Entry(Certificate { name, .. })) = self;
        name
    }

    /// Returns the item as the holder of a session, unless it cannot use the API as a client.
    pub(super) fn holder(&self) -> Option<Holder> {
        match self {
            Self::Identity(identity) => {
                (!identity.is_pending()).then_some(Holder::Identity(identity.id))
            }
            Self::Entry(entry) => {
                (entry.kind == Kind::Client).then(|| Holder::Entry(entry.fingerprint.clone()))
            }
        }
    }

    pub(super) fn is_visible(&self, who: &Caller) -> bool {
        match self {
            Self::Identity(identity) => who.may(Action::View, &object(identity)),
            Self::Entry(entry) => {
                who.may(Action::View, &Object::global(EntityType::Certificate, &entry.fingerprint))
                    || who.may(Action::View, &everybody())
            }
        }
    }

    /// Returns the item with the groups that the caller may see.
    pub(super) fn show(&self, who: &Caller) -> api::Identity {
        let common = api::Identity {
            authentication_method: self.method().name().to_owned(),
            kind: self.kind().to_owned(),
            name: self.name().to_owned(),
            ..api::Identity::default()
        };

        match self {
            Self::Identity(identity) => api::Identity {
                id: identity.identifier.clone(),
                tls_certificate: identity.certificate.clone(),
                groups: groups::visible(who, &identity.groups),
                ..common
            },
            Self::Entry(entry) => api::Identity {
                id: entry.fingerprint.clone(),
                tls_certificate: entry.certificate.clone(),
                ..common
            },
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Identity(identity) => match identity.method {
                AuthMethod::Tls if identity.is_pending() => "Client certificate (pending)",
                AuthMethod::Tls => "Client certificate",
                AuthMethod::Oidc => "OIDC client",
                AuthMethod::Bearer => BEARER_TYPE,
            },
            Self::Entry(entry) => match entry.kind {
                Kind::Client if entry.restricted => "Client certificate (restricted)",
                Kind::Client => "Client certificate (unrestricted)",
                Kind::Metrics if entry.restricted => "Metrics certificate (restricted)",
                Kind::Metrics => "Metrics certificate (unrestricted)",
                Kind::Server => "Server certificate",
            },
        }
    }
}

/// Returns all items, sorted by method and name.
pub(super) fn all(tx: &mut Tx<'_>) -> Result<Vec<Listed>> {
    let mut all = Vec::from_iter(identities::list(tx)?.into_iter().map(Listed::Identity));
    all.extend(certificates::list(tx)?.into_iter().map(Listed::Entry));
    all.sort_by(|a, b| (a.method(), a.name()).cmp(&(b.method(), b.name())));
    Ok(all)
}

/// Returns an item that the caller may see. The error does not reveal whether another one exists.
pub(super) fn find(tx: &mut Tx<'_>, who: &Caller, name: &Name) -> Result<Listed> {
    let Name { method, name_or_id } = name;
    if let Some(found) = by_id(tx, *method, name_or_id)?.filter(|found| found.is_visible(who)) {
        return Ok(found);
    }

    // Users choose their names at the provider, and could take the address of someone who has not logged in yet.
    let is_address = *method == AuthMethod::Oidc && name_or_id.contains('@');
    let mut named = if is_address { Vec::new() } else { all(tx)? };
    named.retain(|one| one.method() == *method && one.name() == name_or_id && one.is_visible(who));

    match named.pop() {
        Some(found) if named.is_empty() => Ok(found),
        Some(_) => Err(Error::invalid(format_args!(
            "More than one identity is named {name_or_id:?}; use the identifier"
        ))),
        None if who.may(Action::View, &everybody()) => Err(Error::not_found("Identity not found")),
        None => Err(not_authorized()),
    }
}

/// Returns the item of a client, or `None` for root.
pub(super) fn own(tx: &mut Tx<'_>, who: &Caller) -> Result<Option<Listed>> {
    let Some(Principal { method: Some(method), id, .. }) = who.principal() else { return Ok(None) };
    by_id(tx, *method, id)?.ok_or_else(not_authorized).map(Some)
}

/// Returns whether the caller acts as an identity, and is not limited to reading.
pub(super) fn acts_as(who: &Caller, identity: &Identity) -> bool {
    who.principal().is_some_and(|own| {
        own.method == Some(identity.method) && own.id == identity.identifier && !own.is_read_only
    })
}

/// Returns an identity as the object of permissions.
pub(super) fn object(Identity { method, identifier, .. }: &Identity) -> Object {
    Object::global(EntityType::Identity, &format!("{}/{identifier}", method.name()))
}

/// Returns the object that stands for all identities.
pub(super) fn everybody() -> Object {
    Object::all(EntityType::Identity, "")
}

fn by_id(tx: &mut Tx<'_>, method: AuthMethod, id: &str) -> Result<Option<Listed>> {
    match identities::find(tx, method, id)? {
        None if method == AuthMethod::Tls => Ok(certificates::get(tx, id)?.map(Listed::Entry)),
        found => Ok(found.map(Listed::Identity)),
    }
}
