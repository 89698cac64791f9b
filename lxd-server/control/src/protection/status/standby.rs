//! The copies at a standby site, as a part of the protection of instances and volumes.

use super::view::Draft;
use shared_api::backups::Kind;
use shared_api::sites::{Replication, StandbyCopy};
use std::collections::BTreeMap;

/// Adds the copy of an object, and the problems that concern it. `sites` has the states by project.
pub(super) fn add(draft: &mut Draft, sites: &BTreeMap<String, Replication>) {
    let object = &mut draft.shown;
    let Some(shown) = sites.get(&object.project) else { return };
    let is_own = |copy: &&StandbyCopy| {
        copy.name == object.name && copy.is_volume == (object.kind == Kind::Volume)
    };
    let Some(copy) = shown.copies.iter().find(is_own) else { return };

    let problems = shown.problems.iter().chain(&shown.obstacles).chain([&copy.problem]);
    object.standby_problems = problems.filter(|text| !text.is_empty()).cloned().collect();
    object.standby = copy.current;
    object.unprotected &= copy.current.is_none();
}
