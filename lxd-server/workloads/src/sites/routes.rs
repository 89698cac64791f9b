//! The routes of a project at its standby. They only appear with the promotion, because no certificate can be ordered for
//! a name that still leads to the other site.

use super::reports::link_name;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::sites::{self, Overview};
use lxd_member::db::tables::{ingresses, routes as table};
use lxd_member::error::{Error, Result};
use lxd_member::operations::Progress;
use lxd_resources::ingress::routes::Routes;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::projects;
use serde_json::json;
use shared_api::ingress::{Route, RoutePut, RoutesPost};
use shared_api::sites::HOSTS;
use std::collections::BTreeSet;

/// The way in which this site gets a route.
struct Plan {
    who: Caller,
    ingress: String,
    /// Whether it has one with that name.
    exists: bool,
}

/// Gives a promoted project the routes that the former leader has reported, and names their hosts in the operation.
pub(super) async fn publish(ctx: &Context, project: &str, progress: &Progress) -> Result<()> {
    let id = ctx.db.read(|tx| projects::id(tx, project)).await?;
    let reported = ctx.db.read(|tx| sites::overview(tx, id)).await?.routes;
    let hosts = reported.iter().filter_map(|route| route.name.split('/').next());
    progress.add_metadata(HOSTS, json!(BTreeSet::from_iter(hosts)));

    let mut result = Ok(());
    let mut missing = Vec::new();
    for route in reported {
        if let Err(error) = Box::pin(store(ctx, project, &route)).await {
            result = result.and(Err(error.prefix(format_args!("Route \"{}\"", route.name))));
            missing.push(route);
        }
    }

    // A repeated promotion continues with the missing ones.
    let rest = Overview { routes: missing, ..Overview::default() };
    ctx.db.write_idempotent(|tx| sites::set_overview(tx, id, &rest)).await.and(result)
}

/// Returns the reasons for which this site could not add some routes of the other one.
pub(super) fn obstacles(tx: &mut Tx<'_>, project: &str, routes: &[Route]) -> Vec<String> {
    let obstacle = |route: &Route| {
        Some(format!("Route \"{}\": {}", route.name, Plan::of(tx, project, route).err()?.message))
    };
    routes.iter().filter_map(obstacle).collect()
}

impl Plan {
    /// Checks a route with the rights of the link. Returns `None` if this site already has it.
    fn of(tx: &mut Tx<'_>, project: &str, route: &Route) -> Result<Option<Self>> {
        let ingress = ingress_for(tx, route)?;
        let mut all = table::of_project(tx, project)?.into_iter().map(|stored| stored.route);
        let present = all.find(|own| own.name == route.name && own.ingress == ingress);
        if present
            .as_ref()
            .is_some_and(|own| (&own.backends, &own.config) == (&route.backends, &route.config))
        {
            return Ok(None);
        }

        let who = Caller::of_link(&link_name(tx, project)?.unwrap_or_default(), project);
        Routes { who: &who, project, ingress: &ingress }.check(tx, route)?;
        Ok(Some(Self { who, ingress, exists: present.is_some() }))
    }
}

/// Returns the ingress of this site for a route of the other one: its namesake, or the only one.
fn ingress_for(tx: &mut Tx<'_>, route: &Route) -> Result<String> {
    let all = Vec::from_iter(ingresses::list(tx)?.into_iter().map(|ingress| ingress.name));
    let found = all.iter().find(|name| **name == route.ingress);

    let missing =
        || Error::not_found(format_args!("The second site has no ingress \"{}\"", route.ingress));
    found.or(all.first().filter(|_| all.len() == 1)).cloned().ok_or_else(missing)
}

async fn store(ctx: &Context, project: &str, route: &Route) -> Result<()> {
    let plan = ctx.db.read(|tx| Plan::of(tx, project, route)).await?;
    let Some(Plan { who, ingress, exists }) = &plan else { return Ok(()) };
    let routes = Routes { who, project, ingress };

    let Route { name, description, backends, config, .. } = route.clone();
    if *exists {
        let edit = Edit::Replace(RoutePut { description, backends, config });
        return routes.update(ctx, &name, |_| Ok(()), edit).await;
    }
    routes.create(ctx, RoutesPost { name, description, backends, config }).await.map(drop)
}
