//! The undo log of the first release, which had no jobs. Its entries are in `local.db` after an interrupted join, and
//! in the cluster database as the parts of a removed member.

use super::StoredAction;
use super::job::Record;
use super::locks::Object;
use crate::error::{ErrorContext, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shared_api::config::Map;

/// An undo action in the form of the first release, with the arguments of the present action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerUndo {
    /// Restores the addresses in this configuration.
    Listen(Map),
    /// Abandons a join.
    Abandon(Value),
    /// Deletes a storage pool.
    DeletePool(Value),
    /// Deletes a network.
    DeleteNetwork(Value),
    /// Restores the keys of a network.
    RestoreNetwork(Value),
}

/// A stored undo action of any release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SharedUndo {
    /// The present form.
    Present(StoredAction),
    /// The form of the first release.
    Former(FormerUndo),
}

/// A join, or the creation of a cluster, that the first release has not ended.
pub struct FormerJoin {
    /// The undo log, latest last.
    pub undo: Vec<FormerUndo>,
    /// The configuration of this host.
    pub config: Map,
    /// The directory of the prepared database replica, if there is one.
    pub directory: Option<String>,
    /// The members that may have received the request for the activation.
    pub asked: Vec<String>,
}

impl FormerUndo {
    /// Returns the present form. `config` is the configuration of this host.
    fn convert(self, config: &Map) -> StoredAction {
        let (action, arguments) = match self {
            Self::Listen(before) => {
                ("restore addresses", json!({"before": before, "after": config}))
            }
            Self::Abandon(arguments) => ("abandon join", arguments),
            Self::DeletePool(arguments) => ("delete storage pool", arguments),
            Self::DeleteNetwork(arguments) => ("delete network", arguments),
            Self::RestoreNetwork(arguments) => ("restore network", arguments),
        };
        named(action, arguments)
    }
}

impl SharedUndo {
    /// Returns the present form.
    pub fn action(&self) -> StoredAction {
        match self.clone() {
            Self::Present(stored) => stored,
            Self::Former(former) => former.convert(&Map::new()),
        }
    }
}

impl FormerJoin {
    /// Returns the record of the job that completes the join or rolls it back.
    pub fn record(self) -> Result<String> {
        let Self { undo, config, directory, asked } = self;
        let mut record = Record::new("Joining cluster", [Object::MEMBERSHIP].into());
        record.undo.extend(undo.into_iter().map(|undo| undo.convert(&config)));
        if let Some(directory) = directory {
            record.undo.push(named("remove prepared replica", json!({"directory": directory})));
            let activate = json!({"directory": directory, "addresses": asked});
            record.finish = (!asked.is_empty()).then(|| named("activate member", activate));
        }
        serde_json::to_string(&record).context("record a job")
    }
}

fn named(action: &str, arguments: Value) -> StoredAction {
    StoredAction { action: action.to_owned(), arguments }
}
