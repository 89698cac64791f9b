//! The types of LXD's REST API and their validation, without I/O. Fields have the same names and order as in LXD, and
//! are omitted in the same cases. As in Go, a missing or `null` field of a request has the default value of its type.

pub mod address;
pub mod backups;
pub mod certificates;
pub mod cluster;
pub mod config;
pub mod encoding;
pub mod events;
pub mod expiry;
pub mod extensions;
pub mod finding;
pub mod fingerprint;
pub mod health;
pub mod images;
pub mod init;
pub mod instances;
pub mod load_balancers;
pub mod name;
pub mod networks;
mod null;
pub mod operations;
pub mod paths;
pub mod profiles;
pub mod projects;
pub mod resources;
pub mod response;
pub mod server;
pub mod simplestreams;
pub mod size;
pub mod sql;
pub mod storage;
pub mod token;
pub mod upgrades;
pub mod volumes;
pub mod warnings;
pub mod yaml;
pub mod zones;
