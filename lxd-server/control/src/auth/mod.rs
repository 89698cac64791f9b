//! Identities, their groups and permissions, and the tokens, passwords and sessions with which clients authenticate.

pub mod account;
pub mod bearer;
mod cleanup;
pub mod creation;
mod directory;
pub mod groups;
pub mod identities;
pub mod invitations;
mod memory;
pub mod oidc;
mod passwords;
pub mod permissions;
pub mod principals;
pub mod provider_groups;
mod recovery;
mod roles;
pub mod secrets;
pub mod session_list;
pub mod sessions;
mod shared;
pub mod totp;

pub use cleanup::Cleanup;
pub use directory::Name;
pub use principals::reidentify;

use lxd_member::error::{Error, Result};

/// Length of the longest name of an identity or a group, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// Checks the name of an identity or a group. Commands separate names with the `reserved` characters.
fn check_name(noun: &str, name: &str, reserved: &str) -> Result<()> {
    let invalid = name.chars().find(|char| char.is_control() || reserved.contains(*char));
    let reason = match invalid {
        Some(char) => format!("contain {char:?}"),
        None if name.is_empty() => "be empty".to_owned(),
        None if name.len() > NAME_BYTES_MAX => format!("be longer than {NAME_BYTES_MAX} bytes"),
        None if name.trim() != name => "start or end with a space".to_owned(),
        None if matches!(name, "." | "..") => format!("be {name:?}"),
        None => return Ok(()),
    };
    Err(Error::invalid(format_args!("{noun} name cannot {reason}")))
}
