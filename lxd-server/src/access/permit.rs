//! The decision that has admitted a request.

use super::{Action, Caller, Object};

/// An action that a caller was allowed to take. Connections that outlast their request end when it is no longer allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    pub who: Caller,
    pub action: Action,
    pub object: Object,
}
