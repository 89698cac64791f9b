//! The decision that has admitted a request.

use super::{Action, Caller, Entity, Object};

/// An action that a caller was allowed to take. Connections that outlast their request end when it is no longer allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    pub who: Caller,
    pub action: Action,
    pub object: Object,
}

impl Permit {
    /// Returns the permit for a decision that a handler or a use case has taken.
    pub fn new<'a>(who: &Caller, action: Action, entity: impl Into<Entity<'a>>) -> Self {
        Self { who: who.clone(), action, object: entity.into().object().into_owned() }
    }
}
