//! Routes and handlers of the API, with one file per kind of object.

mod auth;
mod backups;
mod certificates;
mod cluster;
mod domain_certificate;
mod events;
mod guest;
mod images;
mod instances;
mod internal;
mod metadata;
mod metrics;
mod network_acls;
mod network_changes;
mod network_children;
mod networks;
mod notifications;
mod operations;
mod placement_groups;
mod policies;
mod profiles;
mod projects;
mod protection;
mod resources;
mod router;
mod server;
mod storage_pools;
mod storage_volumes;
mod usage;
mod warnings;
mod web_interface;
mod zones;

pub use guest::router as guest_router;
pub use router::{only_metrics, router, rules};
pub use web_interface::with_web_interface;
