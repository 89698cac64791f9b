//! SQLite connections that run sqlx's queries in place.

pub(crate) mod authorizer;
pub(crate) mod changeset;
pub(crate) mod connection;
pub(crate) mod driver;
pub(crate) mod expected;
mod sqlx_stubs;
pub(crate) mod tables;
pub(crate) mod transcript;
pub(crate) mod tx;
