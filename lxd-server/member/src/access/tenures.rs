//! The objects of entries in the history. A URL has the name of an object, which can later belong to another one.

use jiff::{SignedDuration, Timestamp};
use shared_api::auth::{EntityType, Object};
use shared_api::events::Change;
use std::collections::BTreeMap;

/// The times since which objects have had their names.
#[derive(Default)]
pub struct Tenures(BTreeMap<Object, Timestamp>);

impl Tenures {
    /// Notes that an object did not have its name before a time.
    pub fn add(&mut self, object: Object, since: Timestamp) {
        let known = self.0.entry(object).or_insert(since);
        *known = since.max(*known);
    }

    /// Notes an entry that has given a name to an object, or has freed it. `project` is the present name of its project.
    pub fn observe(&mut self, change: &Change, project: &str) {
        let object = object_of(change, project);
        let is_named = Object::parse(object.kind, &change.source).is_ok();
        // Entries have the ids of their projects.
        if !is_named || object.kind == EntityType::Project || !change.error.is_empty() {
            return;
        }

        let has_new_url =
            ["from name ", "from project "].iter().any(|it| change.detail.contains(it));
        match change.action.rsplit('-').next() {
            Some("created" | "renamed") => self.add(object, change.timestamp),
            Some("moved") if has_new_url => self.add(object, change.timestamp),
            Some("deleted") => self.add(object, change.timestamp + SignedDuration::from_nanos(1)),
            _ => {}
        }
    }

    /// Returns whether an entry from this time is about a former namesake of an object.
    pub fn is_former(&self, object: &Object, time: Timestamp) -> bool {
        self.0.get(object).is_some_and(|since| time < *since)
    }
}

/// Returns the object of an entry, with the present name of its project.
pub(super) fn object_of(change: &Change, project: &str) -> Object {
    let mut object = Object::containing(&change.source);
    match object.kind {
        EntityType::Project if !object.name.is_empty() => project.clone_into(&mut object.name),
        kind if kind.is_in_project() => project.clone_into(&mut object.project),
        _ => {}
    }
    object
}
