//! Changes to the cluster and its members. Any member can make them.

pub(super) mod accept;
pub(super) mod certificate;
pub(super) mod edit;
pub(super) mod groups;
pub(super) mod invite;
pub(super) mod key_rotation;
pub(super) mod preflight;
pub(super) mod remove;
pub(super) mod rename;
