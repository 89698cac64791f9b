//! Groups, their permissions, and the groups of an identity provider that map to them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::null;

/// An entitlement on one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Permission {
    pub entity_type: String,
    pub url: String,
    pub entitlement: String,
}

/// A possible permission, and the groups that have it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct PermissionInfo {
    pub entity_type: String,
    pub url: String,
    pub entitlement: String,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}

/// A set of identities with the same permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct AuthGroup {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub permissions: Vec<Permission>,
    /// The ids of its members, by authentication method.
    #[serde(deserialize_with = "null::as_default")]
    pub identities: BTreeMap<String, Vec<String>>,
    #[serde(deserialize_with = "null::as_default")]
    pub identity_provider_groups: Vec<String>,
}

/// A request to create a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthGroupsPost {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub permissions: Vec<Permission>,
}

/// The parts of a group that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthGroupPut {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub permissions: Vec<Permission>,
}

/// A request to rename a group, or a group of the identity provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthGroupPost {
    pub name: String,
}

/// A group of the identity provider, or a request to create one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct IdentityProviderGroup {
    pub name: String,
    /// The groups to which its members belong.
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}

/// The part of a group of the identity provider that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityProviderGroupPut {
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}
