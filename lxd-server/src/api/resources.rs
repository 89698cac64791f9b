//! `/1.0/resources`: the hardware of a member.

use shared_api::paths;
use shared_api::resources::Resources;

use crate::http::owner::Owner;
use crate::http::respond::Sync;
use crate::http::routing::{Router, Scope, get};
use lxd_control::environment;
use lxd_member::access::{Action, Caller};
use lxd_member::error::Result;

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .route(paths::RESOURCES, get(show).needs(Action::View).at(Owner::Target))
}

async fn show(caller: Caller) -> Result<Sync<Resources>> {
    let found = environment::resources().await?;
    Ok(Sync(if caller.is_admin() { found } else { found.without_serial_numbers() }))
}
