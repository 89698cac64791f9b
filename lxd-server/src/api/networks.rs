//! `/1.0/networks`, and requests between members about networks.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use shared_api::config;
use shared_api::name::NetworkName;
use shared_api::networks::{
    Network, NetworkAllocation, NetworkLease, NetworkPost, NetworkPut, NetworkState, NetworksPost,
};
use shared_api::paths;

use super::network_changes::Changer;
use crate::http::etag::{ETag, IfMatch};
use crate::http::extract::{Body, EditBody, Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Created, Empty, Sync, Tagged};
use crate::http::routing::{self, Router, Scope, get, post, put};
use lxd_member::access::{Action, Caller, Entity, EntityType, Object, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::everywhere::{self, Patch, Update};
use lxd_resources::model::edit::Edit;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::projects;
use lxd_resources::networks::{Networks, allocations, leases, rename, scoped, state};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let change = put(update).patch(update).post(rename);
    let one = Router::new(Scope::Network)
        .hosted()
        .route(paths::NETWORK, get(show).needs(Action::View))
        .route(paths::NETWORK, change.needs(Action::Edit))
        .route(paths::NETWORK, routing::delete(delete).needs(Action::Delete))
        .route(paths::NETWORK_LEASES, get(leases).needs(Action::View))
        .route(paths::NETWORK_STATE, get(state).needs(Action::View).at(Owner::Target));
    let internal = Router::new(Scope::Server).route(
        paths::INTERNAL_NETWORK,
        put(apply_to_host).delete(remove).needs(Action::Coordinate),
    );
    let list = get(list).needs(Action::Inspect).filtered().shared().spans_projects();
    let allocations = get(list_allocations).needs(Action::View).spans_projects();
    Router::new(Scope::Project)
        .route(paths::NETWORK_ALLOCATIONS, allocations)
        .hosted()
        .route(paths::NETWORKS, list.at(Owner::Target))
        .route(paths::NETWORKS, post(create).needs(Action::Create))
        .merge(one)
        .merge(internal)
}

async fn list(caller: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let listed =
        projects::listed(&ctx.db, &caller, query.listed_project(), EntityType::Network).await?;
    let mut all = Vec::new();
    let mut urls = Vec::new();
    for project in &listed {
        let scope = scoped::scope(&ctx, project).await?;
        let policy = Policy::for_networks(&ctx.db, &caller, project).await?;
        let mut found = everywhere::list_in::<Networks>(&ctx, &scope).await?;
        found.retain(|network| policy.shows_network(&network.name));
        found.retain(|network| network.managed || policy.shows_interfaces(&caller));
        found.retain(|network| {
            caller.may(Action::Inspect, &Object::new(EntityType::Network, project, &network.name))
                || (!network.managed && caller.may(Action::ViewInterfaces, Entity::Server))
        });

        for network in found {
            urls.push(scoped::url(&scope.key(&network.name)));
            all.push(Network {
                project: query.shown_project(project),
                ..seen_by(&caller, network)
            });
        }
    }
    Ok(if query.recursive() { Sync(all).into_response() } else { Sync(urls).into_response() })
}

async fn create(
    changer: Changer,
    State(ctx): State<Context>,
    query: Query,
    Body(mut request): Body<NetworksPost>,
) -> Result<Created> {
    require_allowed(&ctx, changer.caller(), &query, &request.name).await?;
    let name: NetworkName = request.name.parse().map_err(Error::invalid)?;
    check_keys(changer.caller(), &query, &config::Map::new(), &request.config)?;
    for keys in request.member_config.values() {
        if query.project() != projects::DEFAULT {
            authorize(changer.caller(), Action::Administer, Entity::Server)?;
        }
        check_keys(changer.caller(), &query, &config::Map::new(), keys)?;
    }
    request.name = changer.key(name.as_str());
    let location = scoped::url(&request.name);
    match query.target() {
        Some(target) => scoped::define(&ctx, target, request).await?,
        None => everywhere::create::<Networks>(&ctx, changer.caller(), request).await?,
    }
    Ok(Created { location })
}

async fn show(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Tagged<Network>> {
    require_visible(&ctx, &caller, &query, &name).await?;
    let key = scoped::key(&ctx, query.project(), &name).await?;
    let network = everywhere::get::<Networks>(&ctx, &key, query.target()).await?;
    let tag = tag(&network);
    Ok(Tagged(seen_by(&caller, network), tag))
}

async fn update(
    changer: Changer,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    condition: IfMatch,
    EditBody(edit): EditBody<NetworkPut, Patch>,
) -> Result<Empty> {
    let update = match edit {
        Edit::Replace(new) => Update::Replace(new.config, new.description),
        Edit::Patch(patch) => Update::Patch(patch),
    };
    let (Update::Replace(requested, _) | Update::Patch(Patch { config: requested, .. })) =
        update.clone();

    let who = changer.caller();
    let key = changer.key(&name);
    let unchanged = |network: &Network| {
        condition.check(&tag(network))?;
        check_keys(who, &query, &network.config, &requested)
    };
    everywhere::update::<Networks>(&ctx, who, &key, query.target(), unchanged, update).await?;
    Ok(Empty)
}

async fn rename(
    changer: Changer,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
    Body(request): Body<NetworkPost>,
) -> Result<Created> {
    require_allowed(&ctx, changer.caller(), &query, &request.name).await?;
    rename::rename_network(&ctx, changer.caller(), &changer.key(&name), &request.name).await?;
    Ok(Created { location: scoped::url(&changer.key(&request.name)) })
}

async fn leases(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<Vec<NetworkLease>>> {
    leases::list(&ctx, &caller, query.project(), &name).await.map(Sync)
}

async fn list_allocations(
    caller: Caller,
    State(ctx): State<Context>,
    query: Query,
) -> Result<Sync<Vec<NetworkAllocation>>> {
    allocations::list(&ctx, &caller, query.listed_project()).await.map(Sync)
}

async fn state(
    caller: Caller,
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Sync<NetworkState>> {
    require_visible(&ctx, &caller, &query, &name).await?;
    state::state(&ctx, query.project(), &name).await.map(Sync)
}

async fn delete(
    changer: Changer,
    State(ctx): State<Context>,
    Path(name): Path<String>,
) -> Result<Empty> {
    everywhere::delete::<Networks>(&ctx, changer.caller(), &changer.key(&name)).await?;
    Ok(Empty)
}

async fn apply_to_host(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Empty> {
    everywhere::apply_to_host::<Networks>(&ctx, &name).await?;
    Ok(Empty)
}

async fn remove(
    State(ctx): State<Context>,
    Path(name): Path<String>,
    query: Query,
) -> Result<Empty> {
    everywhere::remove::<Networks>(&ctx, &name, query.id()?).await?;
    Ok(Empty)
}

/// Rejects the name of an unmanaged interface if the project may only use managed networks.
async fn require_visible(ctx: &Context, who: &Caller, query: &Query, name: &str) -> Result<()> {
    if Policy::for_networks(&ctx.db, who, query.project()).await?.shows_interfaces(who) {
        return Ok(());
    }

    let key = scoped::key(ctx, query.project(), name).await?;
    match everywhere::get::<Networks>(ctx, &key, None).await?.managed {
        true => Ok(()),
        false => Err(Error::not_found("Network not found")),
    }
}

/// Rejects a new name that the project could not see.
async fn require_allowed(ctx: &Context, who: &Caller, query: &Query, name: &str) -> Result<()> {
    match Policy::for_networks(&ctx.db, who, query.project()).await?.shows_network(name) {
        true => Ok(()),
        false => Err(Error::forbidden("Network not allowed in project")),
    }
}

/// Rejects member-specific keys of a restricted client, and those with which it could take an address on the uplink.
fn check_keys(
    who: &Caller,
    query: &Query,
    present: &config::Map,
    requested: &config::Map,
) -> Result<()> {
    // The route has checked that the caller may configure the hosts if the network belongs to `default`.
    if query.target().is_some() && query.project() != projects::DEFAULT {
        authorize(who, Action::Administer, Entity::Server)?;
    }
    let is_set = |(key, value): &(&String, &String)| {
        (key.starts_with("volatile.") || *key == config::ovn::HWADDR)
            && !value.is_empty()
            && present.get(*key) != Some(*value)
    };
    match requested.iter().find(is_set).filter(|_| !who.is_admin()) {
        Some((key, _)) => {
            Err(Error::forbidden(format_args!("Only administrators may set \"{key}\"")))
        }
        None => Ok(()),
    }
}

fn seen_by(caller: &Caller, mut network: Network) -> Network {
    if let Some(users) = &mut network.used_by {
        caller.retain_urls(users);
    }
    network
}

fn tag(network: &Network) -> ETag {
    let Network { name, managed, kind, description, config, .. } = network;
    ETag::of(&(name, managed, kind, description, config))
}
