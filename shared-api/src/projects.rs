//! Projects: `/1.0/projects…`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::null;
use crate::profiles::ProfilePut;
use crate::sites::Replication;

/// The project that always exists, and that requests use unless they name another one.
pub const DEFAULT: &str = "default";

/// The beginning of the names of the temporary projects of `lxc cluster selftest`.
pub const SELFTEST_PREFIX: &str = "selftest-";
/// The key that marks the project and the other objects of a self-test. Its value is the name of the project, so a copy
/// of the configuration marks no other project.
pub const SELFTEST: &str = "user.selftest";

/// Returns whether a self-test in this project has created the object with this configuration.
pub fn is_selftest(project: &str, config: &Map) -> bool {
    project.starts_with(SELFTEST_PREFIX) && config.get(SELFTEST).is_some_and(|name| name == project)
}

/// A project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Project {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
    pub name: String,
    /// `leader` or `standby` if the project is replicated between two sites.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, ts(as = "Option<String>", optional))]
    pub replica_mode: String,
    /// URLs of the objects in the project.
    #[serde(deserialize_with = "null::as_default")]
    pub used_by: Vec<String>,
}

/// A request to create a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectsPost {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
    pub name: String,
    /// The pool for a root disk in the profile `default`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub storage: String,
    /// The network for a NIC in the profile `default`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub network: String,
    /// The contents of the profile `default`. LXD does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<ProfilePut>,
}

/// The writable part of a [`Project`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectPut {
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub description: String,
}

impl From<Project> for ProjectPut {
    fn from(project: Project) -> Self {
        let Project { config, description, .. } = project;
        Self { config, description }
    }
}

/// A request to rename a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectPost {
    pub name: String,
}

/// The resources that a project uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectState {
    pub resources: BTreeMap<String, ProjectStateResource>,
    /// The replication between two sites, if the project has a replica mode. LXD does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<Replication>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ProjectStateResource {
    /// −1 means unlimited.
    pub limit: i64,
    /// The sum of the instances' limits, or the number of objects.
    pub usage: i64,
}
