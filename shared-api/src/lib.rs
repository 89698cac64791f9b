//! The types of LXD's REST API and their validation, without I/O. Fields have the same names and order as in LXD, and
//! are omitted in the same cases. A missing field of a request has the default value of its type (see [`json`]).

pub mod address;
pub mod architecture;
pub mod auth;
pub mod backups;
pub mod certificates;
pub mod cluster;
pub mod config;
pub mod disks;
pub mod domain_certificate;
pub mod download;
pub mod encoding;
pub mod events;
pub mod expiry;
pub mod exports;
pub mod extensions;
pub mod fingerprint;
pub mod health;
pub mod images;
pub mod ingress;
pub mod init;
pub mod instances;
pub mod json;
pub mod load_balancers;
pub mod migration;
pub mod name;
pub mod networks;
pub mod notifications;
mod null;
pub mod operations;
pub mod paths;
pub mod placement;
pub mod profiles;
pub mod projects;
pub mod protection;
pub mod reason;
pub mod resources;
pub mod response;
pub mod server;
pub mod simplestreams;
pub mod sites;
pub mod size;
pub mod sql;
pub mod storage;
pub mod tasks;
pub mod terminal;
pub mod text;
pub mod token;
pub mod upgrades;
pub mod usage;
pub mod volumes;
pub mod warnings;
pub mod yaml;
pub mod zones;

#[cfg(test)]
mod tests;
