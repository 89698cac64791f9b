//! Changes to this server's own membership: creating, joining, leaving and disabling clusters.

pub(super) mod activation;
pub(super) mod address;
pub(super) mod bootstrap;
pub(super) mod disable;
pub(super) mod enable;
pub(super) mod inspect;
pub(super) mod invitation;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod recovery;
pub(super) mod rejoin;
pub(super) mod replica;
pub(super) mod witness;

use lxd_member::jobs::Object;

/// The lock for this server's membership and replica, which everything in this folder changes.
pub const MEMBERSHIP: Object = Object::MEMBERSHIP;
