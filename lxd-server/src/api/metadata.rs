//! `/1.0/metadata/configuration`: the description of all configuration keys.

use shared_api::config::metadata;
use shared_api::paths;

use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use lxd_member::access::Action;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let show = get(async || Sync(metadata::describe()));
    Router::new(Scope::Server).route(paths::CONFIGURATION_METADATA, show.needs(Action::Discover))
}
