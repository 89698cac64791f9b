//! `/internal`: requests from the commands of `lxd` on the unix socket, from joiners, and between members.

mod cluster;
mod encryption;
mod events;
mod floating;
mod ingress;
mod init;
mod memory;
mod ready;
mod recover;
mod requests;
mod shutdown;
mod sql;
mod streams;
mod testing;
mod usage;

use crate::http::routing::{Router, Scope, get, post, put};
use lxd_member::access::Action;
use shared_api::paths;

/// Returns the routes below `/internal`.
pub(super) fn routes() -> Router {
    let recovery = get(recover::get).post(recover::post);
    let floating = post(floating::examine).put(floating::follow);
    let stream = post(streams::connect).delete(streams::close);
    let usage = post(usage::answer).put(usage::store);
    let routes = Router::new(Scope::Server)
        .route(paths::INTERNAL_ENCRYPTION, get(encryption::get).needs(Action::Coordinate))
        .route(paths::INTERNAL_EVENTS, get(events::get).needs(Action::Coordinate))
        .route(paths::INTERNAL_FLOATING, floating.needs(Action::Coordinate))
        .route(paths::INTERNAL_INGRESS, post(ingress::post).needs(Action::Coordinate))
        .route(paths::INTERNAL_INIT_CLEARTEXT, get(init::cleartext).needs(Action::Control))
        .route(paths::INTERNAL_INIT_OBSTACLES, post(init::obstacles).needs(Action::Control))
        .route(paths::INTERNAL_INIT_PASSWORD, post(init::is_password).needs(Action::Control))
        .route(paths::INTERNAL_INIT_SURVEY, post(init::inspect_cluster).needs(Action::Control))
        .route(paths::INTERNAL_MEMORY, get(memory::get).needs(Action::Coordinate))
        .route(paths::INTERNAL_READY, get(ready::get).needs(Action::Control))
        .route(paths::INTERNAL_RECOVER, recovery.needs(Action::Control))
        .route(paths::INTERNAL_REQUEST, get(requests::get).needs(Action::Coordinate))
        .route(paths::INTERNAL_SHUTDOWN, put(shutdown::put).needs(Action::Control))
        .route(
            paths::INTERNAL_SQL,
            get(sql::get).post(sql::post).recorded("sql-executed").needs(Action::Control),
        )
        .route(paths::INTERNAL_STREAM, stream.needs(Action::Coordinate))
        .route(paths::INTERNAL_USAGE, usage.needs(Action::Coordinate))
        .merge(cluster::routes());
    if cfg!(debug_assertions) { routes.merge(testing::routes()) } else { routes }
}
