//! Use cases, with one file for each. They check permissions on objects, order the steps and undo them on failure. They
//! do not depend on HTTP. ARCHITECTURE.md shows the order of the modules: each only imports those below it.

pub mod actions;
pub mod auth;
pub mod cluster;
pub mod data;
pub mod doctor;
pub mod domain_certificate;
pub mod environment;
pub mod events;
pub mod everywhere;
pub mod images;
pub mod instances;
pub mod maintenance;
pub mod metrics;
pub mod model;
pub mod networks;
pub mod notifications;
pub mod offsite;
pub mod operations;
pub mod owned;
pub mod placement_groups;
pub mod pools;
pub mod profiles;
pub mod projects;
pub mod protection;
pub mod replicas;
pub mod usage;
pub mod volumes;
pub mod warnings;
