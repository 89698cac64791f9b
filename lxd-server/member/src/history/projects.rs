//! The projects of entries. A URL has the name of a project, which can later belong to another one.

use base::id::ProjectId;
use serde::{Deserialize, Serialize};
use shared_api::auth::{EntityType, Object};
use shared_api::events::Change;
use shared_api::paths::unescape;
use shared_api::projects::DEFAULT;
use std::collections::HashMap;

/// The ids of projects by their names.
pub type ProjectIds = HashMap<String, ProjectId>;

/// An entry as members store and exchange it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    #[serde(flatten)]
    pub change: Change,
    /// The id of [`Self::project`]. Entries of earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project_id: Option<ProjectId>,
}

impl Record {
    pub(super) fn new(change: Change, projects: &ProjectIds) -> Self {
        let new = Self { change, project_id: None };
        Self { project_id: new.project().and_then(|name| projects.get(&name).copied()), ..new }
    }

    /// Returns the name of the project at the time of the change, unless it is `default`, which is never renamed.
    pub fn project(&self) -> Option<String> {
        let source = &self.change.source;
        let name = match Object::containing(source) {
            Object { kind: EntityType::Project, name, .. } => name,
            _ => {
                let mut parameters = source.split_once('?')?.1.split('&');
                unescape(parameters.find_map(|pair| pair.strip_prefix("project="))?)
            }
        };
        Some(name).filter(|name| !name.is_empty() && name != DEFAULT)
    }
}

/// Assigns the records without an id to the present project with their name, unless that has only taken the name later.
pub fn infer_projects(records: &mut [Record], mut projects: ProjectIds) {
    records.sort_by_key(|record| record.change.timestamp);
    for record in records.iter_mut().rev() {
        let Some(name) = record.project() else { continue };
        record.project_id = record.project_id.or(projects.get(&name).copied());

        if matches!(record.change.action.as_str(), "project-created" | "project-renamed") {
            projects.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_earlier_releases_do_not_pass_to_a_namesake() {
        let mut records = [
            (1, "profile-created", "/1.0/profiles/old?project=cust"),
            (2, "profile-created", "/1.0/profiles/other?project=shop"),
            (3, "project-created", "/1.0/projects/cust"),
            (4, "offsite-backup-created", "/1.0/backup-targets/far?project=cust"),
            (5, "profile-created", "/1.0/profiles/default"),
        ]
        .map(|(second, action, source)| {
            let line = format!(
                r#"{{"timestamp":"2026-01-01T00:00:0{second}Z","location":"node1","action":"{action}","source":"{source}",
                "requestor":{{"username":"root","protocol":"unix","address":"@"}}}}"#
            );
            serde_json::from_str::<Record>(&line).unwrap()
        });
        let cust = ProjectId::new(7);
        let shop = ProjectId::new(8);

        infer_projects(&mut records, [("cust".to_owned(), cust), ("shop".to_owned(), shop)].into());
        let ids = records.map(|record| record.project_id);
        assert_eq!(ids, [None, Some(shop), Some(cust), Some(cust), None]);
    }
}
