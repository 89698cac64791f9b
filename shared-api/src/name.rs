//! Names of objects, as types whose constructors check them.
//! The errors are LXD's if it rejects the same name.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The error for an invalid name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

macro_rules! name {
    ($(#[$attribute:meta])* $name:ident, $check:ident) => {
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// Returns the name.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $name {
            type Error = Invalid;

            fn try_from(text: String) -> Result<Self, Invalid> {
                $check(&text).map(|()| Self(text))
            }
        }

        impl FromStr for $name {
            type Err = Invalid;

            fn from_str(text: &str) -> Result<Self, Invalid> {
                Self::try_from(text.to_owned())
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> Self {
                name.0
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
                formatter.pad(&self.0)
            }
        }
    };
}

name! {
    /// The name of a cluster member: 1 to 63 characters of `A-Z a-z 0-9 . _ -` that start with a
    /// letter or digit. `none` is reserved for standalone servers.
    MemberName, check_member
}

name! {
    /// The name of a storage pool, which is also the name of its directory.
    PoolName, check_pool
}

name! {
    /// The name of a network, which is also the name of its interface: 2 to 15 characters of
    /// `A-Z a-z 0-9 . _ -`.
    NetworkName, check_network
}

name! {
    /// The name of a profile.
    ProfileName, check_profile
}

name! {
    /// The name of a project.
    ProjectName, check_project
}

name! {
    /// The name of a cluster group. It may not contain commas, because clients use them in lists.
    GroupName, check_group
}

name! {
    /// The name of a network ACL, with the rules of [`InstanceName`].
    AclName, check_acl
}

name! {
    /// The name of an instance, which is also its host name: 1 to 63 letters, digits and hyphens that start with a
    /// letter and do not end with a hyphen.
    InstanceName, check_instance
}

name! {
    /// The name of a custom storage volume.
    VolumeName, check_volume
}

name! {
    /// The name of a protection policy: 1 to 63 characters of `A-Z a-z 0-9 . _ -` that start with a letter or digit.
    PolicyName, check_policy
}

name! {
    /// The name of a placement group, with the rules of a [`PolicyName`].
    PlacementGroupName, check_placement_group
}

name! {
    /// The name of a cluster link, with the rules of a [`PolicyName`].
    LinkName, check_link
}

name! {
    /// The name of a replicator, with the rules of a [`PolicyName`].
    ReplicatorName, check_replicator
}

name! {
    /// The name of an ingress, with the rules of a [`PolicyName`].
    IngressName, check_ingress
}

const INSTANCE_CHARS_MAX: usize = 63;
const MEMBER_CHARS_MAX: usize = 63;
const POLICY_CHARS_MAX: usize = 63;
const NETWORK_CHARS_MIN: usize = 2;
const NETWORK_CHARS_MAX: usize = 15;
/// The maximum length of a file name.
const FILE_BYTES_MAX: usize = 255;

fn check_member(name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    if name.contains('/') {
        return reject("Member names may not contain slashes");
    }
    if name.len() > MEMBER_CHARS_MAX {
        return reject("Member name is too long (maximum 63 characters)");
    }
    let starts_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if !starts_well || !name.chars().all(is_host_char) || name == "none" {
        return reject(format!("Invalid member name \"{}\"", name.escape_debug()));
    }
    Ok(())
}

fn check_policy(name: &str) -> Result<(), Invalid> {
    check_plain("policy", name)
}

fn check_placement_group(name: &str) -> Result<(), Invalid> {
    check_plain("placement group", name)
}

fn check_link(name: &str) -> Result<(), Invalid> {
    check_plain("cluster link", name)
}

fn check_replicator(name: &str) -> Result<(), Invalid> {
    check_plain("replicator", name)
}

fn check_ingress(name: &str) -> Result<(), Invalid> {
    check_plain("ingress", name)
}

fn check_plain(noun: &str, name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    let starts_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if !starts_well || !name.chars().all(is_host_char) || name.len() > POLICY_CHARS_MAX {
        return reject(format!(
            "Invalid {noun} name \"{}\"; use up to 63 letters, digits, dots, hyphens and underscores, and start with a letter or digit",
            name.escape_debug()
        ));
    }
    Ok(())
}

fn check_pool(name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    if name.contains('/') {
        return reject("Storage pool names may not contain slashes");
    }
    check_file("storage pool", name)
}

fn check_network(name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    let chars = name.chars().count();
    if chars < NETWORK_CHARS_MIN {
        return reject("Network interface is too short (minimum 2 characters)");
    }
    if chars > NETWORK_CHARS_MAX {
        return reject("Network interface is too long (maximum 15 characters)");
    }
    if !name.chars().all(is_host_char) || name == ".." {
        return reject("Network interface contains invalid characters");
    }
    Ok(())
}

fn check_profile(name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    if name.contains('/') {
        return reject("Profile names may not contain slashes");
    }
    check_file("profile", name)
}

fn check_volume(name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    if name.contains('/') {
        return reject("Storage volume names may not contain slashes");
    }
    check_file("storage volume", name)
}

fn check_instance(name: &str) -> Result<(), Invalid> {
    if name.contains('/') {
        return reject("The character \"/\" is reserved for snapshots");
    }
    check_label_of_host(name)
        .map_err(|Invalid(text)| Invalid(format!("Invalid instance name: {text}")))
}

fn check_acl(name: &str) -> Result<(), Invalid> {
    if name.is_empty() {
        return reject("Name is required");
    }
    if name.starts_with('@') {
        return reject("Name cannot start with reserved character '@'");
    }
    check_label_of_host(name)
}

/// Checks the rules of RFC 1123 for host names without a domain.
fn check_label_of_host(name: &str) -> Result<(), Invalid> {
    let rules = [
        (!name.is_empty() && name.len() <= INSTANCE_CHARS_MAX, "must be 1-63 characters long"),
        (!name.starts_with('-'), "must not start with \"-\" character"),
        (!name.ends_with('-'), "must not end with \"-\" character"),
        (!name.starts_with(|first: char| first.is_ascii_digit()), "must not start with a number"),
        (
            name.chars().all(|char| char.is_ascii_alphanumeric() || char == '-'),
            "can only contain alphanumeric and hyphen characters",
        ),
    ];
    match rules.iter().find(|(holds, _)| !holds) {
        Some((_, reason)) => reject(format!("Name {reason}")),
        None => Ok(()),
    }
}

fn check_project(name: &str) -> Result<(), Invalid> {
    check_label("project", name)
}

fn check_group(name: &str) -> Result<(), Invalid> {
    check_label("cluster group", name)?;
    if name.contains(',') {
        return reject("Cluster group names may not contain commas");
    }
    Ok(())
}

/// Checks the rules that projects and cluster groups share.
fn check_label(kind: &str, name: &str) -> Result<(), Invalid> {
    check_present(name)?;
    for (chars, plural) in
        [("/", "slashes"), (" ", "spaces"), ("_", "underscores"), ("'\"", "quotes")]
    {
        if name.contains(|found| chars.contains(found)) {
            let (first, rest) = kind.split_at(1);
            let kind = format!("{}{rest}", first.to_uppercase());
            return reject(format!("{kind} names may not contain {plural}"));
        }
    }
    if name == "*" {
        return reject(format!("Reserved {kind} name"));
    }
    check_file(kind, name)
}

fn check_present(name: &str) -> Result<(), Invalid> {
    if name.is_empty() {
        return reject("No name provided");
    }
    Ok(())
}

/// Rejects names that cannot be the name of a file or cannot be shown on one line.
fn check_file(kind: &str, name: &str) -> Result<(), Invalid> {
    let special = name == "." || name == "..";
    if special || name.len() > FILE_BYTES_MAX || name.contains(char::is_control) {
        return reject(format!("Invalid {kind} name \"{}\"", name.escape_debug()));
    }
    Ok(())
}

fn is_host_char(char: char) -> bool {
    char.is_ascii_alphanumeric() || "._-".contains(char)
}

fn reject(message: impl Into<String>) -> Result<(), Invalid> {
    Err(Invalid(message.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<N: FromStr<Err = Invalid> + AsRef<str>>(good: &[&str], bad: &[(&str, &str)]) {
        for name in good {
            assert_eq!(name.parse::<N>().ok().as_ref().map(AsRef::as_ref), Some(*name));
        }
        for (name, message) in bad {
            assert_eq!(name.parse::<N>().err(), Some(Invalid((*message).to_owned())), "{name:?}");
        }
    }

    #[test]
    fn invalid_instance_names_are_rejected() {
        let long = "n".repeat(64);
        check::<InstanceName>(
            &["c1", "Web-2", &long[1..]],
            &[
                ("a/b", "The character \"/\" is reserved for snapshots"),
                (&long, "Invalid instance name: Name must be 1-63 characters long"),
                ("-x", "Invalid instance name: Name must not start with \"-\" character"),
                ("x-", "Invalid instance name: Name must not end with \"-\" character"),
                ("1ab", "Invalid instance name: Name must not start with a number"),
                (
                    "a_b",
                    "Invalid instance name: Name can only contain alphanumeric and hyphen characters",
                ),
            ],
        );
    }

    #[test]
    fn invalid_acl_names_are_rejected() {
        check::<AclName>(
            &["web", "Web-2"],
            &[
                ("", "Name is required"),
                ("@internal", "Name cannot start with reserved character '@'"),
                ("a/b", "Name can only contain alphanumeric and hyphen characters"),
                ("1a", "Name must not start with a number"),
            ],
        );
    }

    #[test]
    fn invalid_member_names_are_rejected() {
        let long = "n".repeat(64);
        check::<MemberName>(
            &["n1", "N-1.example_2", "1", &long[1..]],
            &[
                ("", "No name provided"),
                ("a/b", "Member names may not contain slashes"),
                (&long, "Member name is too long (maximum 63 characters)"),
                ("-a", "Invalid member name \"-a\""),
                (".", "Invalid member name \".\""),
                ("a b", "Invalid member name \"a b\""),
                ("a\nb", "Invalid member name \"a\\nb\""),
                ("é", "Invalid member name \"é\""),
                ("none", "Invalid member name \"none\""),
            ],
        );
    }

    #[test]
    fn invalid_pool_names_are_rejected() {
        let long = "p".repeat(256);
        check::<PoolName>(
            &["default", "a b", "é", &long[1..]],
            &[
                ("", "No name provided"),
                ("a/b", "Storage pool names may not contain slashes"),
                ("..", "Invalid storage pool name \"..\""),
                ("a\0", "Invalid storage pool name \"a\\0\""),
                (&long, &format!("Invalid storage pool name \"{long}\"")),
            ],
        );
    }

    #[test]
    fn invalid_network_names_are_rejected() {
        check::<NetworkName>(
            &["lxdbr0", "-a", "a_b", "a.b", "0123456789abcde"],
            &[
                ("", "No name provided"),
                ("a", "Network interface is too short (minimum 2 characters)"),
                ("0123456789abcdef", "Network interface is too long (maximum 15 characters)"),
                ("a/b", "Network interface contains invalid characters"),
                ("a:b", "Network interface contains invalid characters"),
                ("éé", "Network interface contains invalid characters"),
                ("..", "Network interface contains invalid characters"),
            ],
        );
    }

    #[test]
    fn invalid_profile_names_are_rejected() {
        check::<ProfileName>(
            &["default", "a b", "*", "?a"],
            &[
                ("", "No name provided"),
                ("a/b", "Profile names may not contain slashes"),
                (".", "Invalid profile name \".\""),
                ("a\nb", "Invalid profile name \"a\\nb\""),
            ],
        );
    }

    #[test]
    fn invalid_project_names_are_rejected() {
        check::<ProjectName>(
            &["default", "-a", "a:b"],
            &[
                ("", "No name provided"),
                ("a/b", "Project names may not contain slashes"),
                ("a b", "Project names may not contain spaces"),
                ("a_b", "Project names may not contain underscores"),
                ("a'b", "Project names may not contain quotes"),
                ("*", "Reserved project name"),
                ("..", "Invalid project name \"..\""),
            ],
        );
    }

    #[test]
    fn invalid_group_names_are_rejected() {
        check::<GroupName>(
            &["default", "-a", "a:b", "é"],
            &[
                ("", "No name provided"),
                ("a/b", "Cluster group names may not contain slashes"),
                ("a b", "Cluster group names may not contain spaces"),
                ("a_b", "Cluster group names may not contain underscores"),
                ("a\"b", "Cluster group names may not contain quotes"),
                ("a,b", "Cluster group names may not contain commas"),
                ("*", "Reserved cluster group name"),
                (".", "Invalid cluster group name \".\""),
                ("a\nb", "Invalid cluster group name \"a\\nb\""),
            ],
        );
    }

    #[test]
    fn names_in_json_are_checked() {
        assert_eq!(serde_json::from_str::<MemberName>("\"n1\"").unwrap().as_str(), "n1");
        assert!(serde_json::from_str::<MemberName>("\"a/b\"").unwrap_err().is_data());
    }
}
