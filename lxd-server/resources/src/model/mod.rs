//! Rules and lookups that several features share. Most are functions of a transaction.

pub mod allowances;
pub mod cache;
pub mod delete_protection;
pub mod edit;
pub mod errors;
pub mod expand;
pub mod grants;
pub mod host_parts;
pub mod instance_view;
pub mod isos;
pub mod links;
pub mod locks;
pub mod member;
pub mod missed;
pub mod names;
pub mod objects;
pub mod placement;
pub mod policy;
pub mod problems;
pub mod project_limits;
pub mod projects;
pub mod protect;
pub mod root_disk;
mod shared;
pub mod tokens;
pub mod users;
pub mod volume_users;
