//! The projects that own networks and network ACLs, and the keys that name these objects inside the daemon.
//!
//! The key of an object is `NAME` in the default project, and `PROJECT/NAME` in a project with `features.networks`.
//! Clients only see the name. With these keys, the shared code in `everywhere` needs no projects.

use crate::db::Tx;
use crate::db::tables::objects::IS_LOGICAL;
use crate::db::tables::projects;
use crate::error::{Error, ErrorContext, Result};
use base::id::ProjectId;
use shared_api::config::project::{NETWORKS, has};
use shared_api::config::{Map, device, nic};
use shared_api::projects::DEFAULT;
use sqlx::AssertSqlSafe;

/// The project in which the names of networks and ACLs are resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// `None` for the default project.
    project: Option<String>,
}

impl Scope {
    /// Returns the scope of a project: itself if it has its own networks, and otherwise the default project.
    ///
    /// # Errors
    /// The project does not exist.
    pub fn of(tx: &mut Tx<'_>, project: &str) -> Result<Self> {
        if project == DEFAULT {
            return Ok(Self::default());
        }
        let found = projects::by_name(tx, project)?.ok_or_else(|| {
            let text = format_args!("Failed loading project \"{project}\": Project not found");
            Error::not_found(text)
        })?;
        Ok(Self::of_config(project, &found.config))
    }

    /// Returns the scope of a project with these keys.
    pub fn of_config(project: &str, config: &Map) -> Self {
        if has(config, NETWORKS) { Self::named(project) } else { Self::default() }
    }

    /// Returns the scope that contains a key.
    pub fn of_key(key: &str) -> Self {
        Self::named(split(key).0)
    }

    /// Returns the scope of a project that is known to have its own networks.
    pub fn named(project: &str) -> Self {
        Self { project: (project != DEFAULT).then(|| project.to_owned()) }
    }

    /// Returns the name of the project.
    pub fn project(&self) -> &str {
        self.project.as_deref().unwrap_or(DEFAULT)
    }

    /// Returns whether this is the default project.
    pub const fn is_default(&self) -> bool {
        self.project.is_none()
    }

    /// Returns the key for a name. The key of a name with a slash is also in this scope, where no object has it.
    pub fn key(&self, name: &str) -> String {
        match self.is_default() && !name.contains('/') {
            true => name.to_owned(),
            false => format!("{}/{name}", self.project()),
        }
    }

    /// Returns whether a key is in this scope.
    pub fn contains(&self, key: &str) -> bool {
        split(key).0 == self.project()
    }

    /// Returns the key of the network or bridge that a device names, if it is an interface. A parent is a bridge of the
    /// host, which only the default project can manage.
    pub fn network_of(&self, nic: &Map) -> Option<String> {
        let name = nic::bridge(nic)?;
        Some(match device::get(nic, "network") {
            Some(_) => self.key(name),
            None => Self::default().key(name),
        })
    }
}

/// Returns the names of the logical networks that a project owns, sorted.
pub fn logical_networks(tx: &mut Tx<'_>, project: ProjectId) -> Result<Vec<String>> {
    let query =
        format!("SELECT name FROM networks WHERE project_id = ? AND {IS_LOGICAL} ORDER BY name");
    tx.fetch_all(sqlx::query_scalar(AssertSqlSafe(query)).bind(project)).context("read networks")
}

/// Returns the name in a key.
pub fn name_of(key: &str) -> &str {
    split(key).1
}

/// Returns the project and the name in a key.
pub(super) fn split(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or((DEFAULT, key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_in_their_scope() {
        let shared = Scope::default();
        let own = Scope::named("red");
        assert_eq!([shared.key("lan"), own.key("lan")], ["lan", "red/lan"]);
        for scope in [&shared, &own] {
            for name in ["lan", "red/lan", "default/lan", "blue/lan", "/", ""] {
                let key = scope.key(name);
                assert_eq!((&Scope::of_key(&key), name_of(&key)), (scope, name));
                assert_eq!(own.contains(&key), *scope == own);
            }
        }
    }

    #[test]
    fn parents_are_bridges_of_the_host() {
        let network_of = |words: &str| {
            let pairs = words.split(' ').map(|word| word.split_once('=').unwrap());
            let nic = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            Scope::named("red").network_of(&nic)
        };
        assert_eq!(network_of("type=nic network=lan").unwrap(), "red/lan");
        assert_eq!(network_of("type=nic nictype=bridged parent=lan").unwrap(), "lan");
        assert_eq!(network_of("type=nic nictype=macvlan parent=lan"), None);
    }
}
