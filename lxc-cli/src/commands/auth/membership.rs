//! The groups of an identity, or of a group of the identity provider.

use anyhow::ensure;

/// A change of a list of groups.
pub(super) enum Change {
    Add(String),
    Remove(String),
}

impl Change {
    /// Changes the groups of `member`, which errors name.
    pub(super) fn apply(self, member: &str, groups: &mut Vec<String>) -> anyhow::Result<()> {
        match self {
            Self::Add(group) => {
                ensure!(!groups.contains(&group), "{member:?} is already in group {group:?}");
                groups.push(group);
            }
            Self::Remove(group) => {
                ensure!(groups.contains(&group), "{member:?} is not in group {group:?}");
                groups.retain(|other| *other != group);
            }
        }
        Ok(())
    }
}
