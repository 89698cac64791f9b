//! The profiles that new instances of an image get. Each project with its own profiles has its own list.

use super::{Selector, find};
use crate::model::projects::{self, DEFAULT};
use lxd_member::db::Tx;
use lxd_member::db::tables::{image_profiles, profiles};
use lxd_member::error::{Error, Result};
use std::collections::BTreeMap;

/// The lists of the images that a project uses.
pub(super) struct Lists(BTreeMap<i64, Vec<String>>);

impl Lists {
    pub(super) fn of(tx: &mut Tx<'_>, project: &str) -> Result<Self> {
        let home = projects::home(tx, project)?.id;
        image_profiles::all(tx, home).map(Self)
    }

    /// Returns the profiles of the image with this id.
    pub(super) fn get(&self, image: i64) -> Vec<String> {
        self.0.get(&image).cloned().unwrap_or_else(|| vec![DEFAULT.to_owned()])
    }
}

/// Returns the profiles for a new instance of an image, if its request names none.
pub fn profiles_of(tx: &mut Tx<'_>, project: &str, selector: &Selector) -> Result<Vec<String>> {
    let image = find(tx, project, selector)?;
    Ok(Lists::of(tx, project)?.get(image.id))
}

/// Returns the ids of profiles.
///
/// # Errors
/// Invalid if one of them does not exist.
pub fn find_profiles(tx: &mut Tx<'_>, project: &str, names: &[String]) -> Result<Vec<i64>> {
    let home = projects::home(tx, project)?.id;
    let id = |name: &String| {
        let missing = || Error::invalid(format_args!("Profile '{name}' doesn't exist"));
        profiles::id(tx, home, name)?.ok_or_else(missing)
    };
    names.iter().map(id).collect()
}

/// Replaces the profiles of the image with this id. `None` keeps them.
pub(super) fn set(
    tx: &mut Tx<'_>,
    project: &str,
    image: i64,
    names: Option<&[String]>,
) -> Result<()> {
    let Some(names) = names else { return Ok(()) };
    let home = projects::home(tx, project)?.id;
    image_profiles::delete(tx, image, home)?;
    // The usual list needs no rows, so it can also be set before an upgrade is complete.
    if names == [DEFAULT] {
        return Ok(());
    }
    let ids = find_profiles(tx, project, names)?;
    image_profiles::insert(tx, image, home, &ids)
}
