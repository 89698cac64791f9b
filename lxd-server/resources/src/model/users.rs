//! The profiles, instances, volumes and networks that use a pool, a network or a profile.

use super::{names, projects};
use lxd_member::db::tables::references::{Reference, User};
use lxd_member::error::{Error, Result};
use shared_api::paths;
use shared_api::volumes::CUSTOM;
use std::collections::HashMap;

/// Maximum number of users that an error names.
const NAMED_USERS_MAX: usize = 3;

/// URLs of profiles and instances, by the name of a pool, network or profile that they use.
pub type Users = HashMap<String, Vec<String>>;

/// Groups users by the objects that they use.
pub fn users(references: Vec<Reference>) -> Users {
    let mut users = Users::new();
    for Reference { target, user, name, project } in references {
        let url = match user {
            User::Profile => projects::url(paths::profile(name), &project),
            User::Instance => projects::url(paths::instance(name), &project),
            User::Network => projects::url(paths::network(name), &project),
            User::Volume(member) => {
                names::located(paths::storage_volume(&target, CUSTOM, &name), &project, &member)
            }
        };
        users.entry(target).or_default().push(url);
    }
    users
}

/// Rejects the deletion or renaming of an object that has users. `noun` begins the error.
pub fn check_unused(noun: &str, name: &str, users: &Users) -> Result<()> {
    let Some(users) = users.get(name) else { return Ok(()) };
    let named: Vec<&str> = users.iter().take(NAMED_USERS_MAX).map(String::as_str).collect();
    let more = if users.len() > named.len() { ", …" } else { "" };
    Err(Error::invalid(format_args!("{noun} is currently in use by {}{more}", named.join(", "))))
}
