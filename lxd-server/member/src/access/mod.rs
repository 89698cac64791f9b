//! Callers and their rights. Routes and use cases name an action and an entity, and [`authorize`] decides.

mod caller;
mod permit;
mod principal;
mod rights;
mod tenures;
mod visibility;

pub use caller::{Audience, Caller, ClientCaller, MemberCaller};
pub use permit::Permit;
pub use principal::{Principal, Proof};
pub use rights::{Grant, Rights};
pub use shared_api::auth::{Action, EntityType, Object};
pub use tenures::Tenures;

use std::borrow::Cow;

use crate::error::{Error, Result};

/// The object of an action, which need not exist. A reference to an [`Object`] converts to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entity<'a> {
    /// The server or cluster, with all objects that have no [`EntityType`].
    Server,
    /// The project with this name.
    Project(&'a str),
    Object(&'a Object),
}

/// Checks that a caller may take an action on an entity.
///
/// # Errors
/// Forbidden, with a text that does not reveal whether the entity exists. It names the missing entitlement if the caller
/// may view the entity.
pub fn authorize<'a>(who: &Caller, action: Action, entity: impl Into<Entity<'a>>) -> Result<()> {
    let entity = entity.into();
    if who.may(action, entity) {
        return Ok(());
    }

    let mut error = not_authorized();
    if let Some(grant) = who.missing(action, &entity.object()) {
        error.message = format!("{error}: missing {grant}");
    }
    Err(error)
}

/// Checks that a caller may move an instance or volume to a project. Leaving its own amounts to a copy and a deletion.
pub fn authorize_move(who: &Caller, object: &Object, project: &str) -> Result<()> {
    if object.project == project {
        return authorize(who, Action::Edit, object);
    }

    authorize(who, Action::ManageBackups, object)?;
    authorize(who, Action::Delete, object)?;
    authorize(who, Action::Create, &Object::all(object.kind, project))
}

/// Returns LXD's error for a request that its caller may not send.
pub fn not_authorized() -> Error {
    Error::forbidden("not authorized")
}

impl Caller {
    /// Returns the decision of [`authorize`], for code that filters instead of failing.
    ///
    /// Each arm lists what it grants, so a new kind of caller has no rights until it is added here.
    pub fn may<'a>(&self, action: Action, entity: impl Into<Entity<'a>>) -> bool {
        use Action::*;

        match self {
            _ if self.is_read_only() && !action.is_reading() => false,
            Self::Socket { .. } => action.is_for_clients() || action == Control,
            Self::Member(MemberCaller { sender: None, .. }) => {
                action.is_for_clients() || matches!(action, Join | Coordinate)
            }
            Self::Daemon | Self::Member(MemberCaller { sender: Some(_), .. }) => {
                action.is_for_clients()
            }
            Self::Client(client) => client.principal.may(action, &entity.into().object()),
            Self::Joiner { .. } => matches!(action, Discover | Inspect | Join),
            Self::Metrics { .. } => matches!(action, Discover | ReadMetrics),
            Self::Untrusted { fingerprint: Some(_), .. } => {
                matches!(action, Discover | ConfirmRemoval)
            }
            Self::Untrusted { fingerprint: None, .. } => action == Discover,
        }
    }

    /// Returns whether the caller may view all objects of a project.
    pub fn sees(&self, project: &str) -> bool {
        self.may(Action::Observe, Entity::Project(project))
    }

    /// Returns whether the caller may view all objects of the cluster.
    pub fn sees_everything(&self) -> bool {
        self.may(Action::Observe, Entity::Server)
    }

    /// Returns whether the caller may administer the server.
    pub fn is_admin(&self) -> bool {
        self.may(Action::Administer, Entity::Server)
    }

    /// Returns the id under which the usage of a trusted client is limited, unless it is an administrator.
    pub fn restricted_id(&self) -> Option<&str> {
        self.principal().filter(|_| !self.is_admin()).map(|own| own.id.as_str())
    }

    /// Returns the permission that would allow a rejected action, if the caller may learn about its object.
    fn missing(&self, action: Action, object: &Object) -> Option<Grant> {
        // No permission helps a read-only session.
        self.principal().filter(|own| !own.is_read_only)?;

        let grant = Grant::narrowest(action, object)?;
        let subject = if object.name.is_empty() { &grant.object } else { object };
        self.may(Action::View, subject).then_some(grant)
    }
}

impl<'a> Entity<'a> {
    fn object(self) -> Cow<'a, Object> {
        match self {
            Self::Server => Cow::Owned(Object::server()),
            Self::Project(name) => Cow::Owned(Object::global(EntityType::Project, name)),
            Self::Object(object) => Cow::Borrowed(object),
        }
    }
}

impl<'a> From<&'a Object> for Entity<'a> {
    fn from(object: &'a Object) -> Self {
        Self::Object(object)
    }
}

#[cfg(test)]
mod tests;
