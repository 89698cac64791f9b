//! The routes of a stack. Each instance records its routes in a key, so they follow its copies and snapshots.
//!
//! Routes are added from the most specific one, and removed from the widest one. A wider route therefore never serves a
//! path whose own route, with its access rules, is missing.

mod conflicts;
mod summary;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use compose::{names, plan};
use shared_api::config::route::{self, RouteName};
use shared_api::config::{Map, ingress};
use shared_api::ingress::{Backend, Ingress, Route, RoutePut, RoutesPost};
use shared_api::instances::InstanceFull;
use shared_api::paths;

use super::stack::{Stack, is_one_off, is_retired, name};
use super::up::changes::{self, KEYS};
pub(super) use conflicts::check;
pub(super) use summary::{summary, urls};

/// Routes by their names and ingresses. A route precedes those with longer paths.
type Routes = BTreeMap<(String, String), Route>;

/// The ingresses that a stack can use, and its routes on them.
struct Present {
    ingresses: Vec<Ingress>,
    routes: Routes,
}

/// Returns the ingresses that the stack can use.
pub(super) async fn ingresses(stack: &Stack) -> anyhow::Result<Vec<Ingress>> {
    let project = stack.project.as_ref().map(|project| ("project", project.name.as_str()));
    let query = Vec::from_iter(project.into_iter().chain([("recursion", "1")]));
    Ok(stack.visible(&paths::with_query(paths::INGRESSES, &query)).await?.unwrap_or_default())
}

/// Returns the ports to which the routes in the keys of an instance lead.
pub(super) fn ports(config: &Map) -> BTreeSet<u16> {
    plan::Route::recorded(config).iter().map(|route| route.port).collect()
}

/// Makes the routes match the keys of all instances of the stack.
///
/// If the instances differ in the keys of a route, the first one decides, and the access rules of all apply.
pub(super) async fn apply(stack: &Stack, instances: &[InstanceFull]) -> anyhow::Result<()> {
    apply_during(stack, instances, &[]).await
}

/// Does the same during an update, without undoing [`protect`] for the instances that still have their former keys.
pub(super) async fn apply_during(
    stack: &Stack,
    instances: &[InstanceFull],
    planned: &[plan::Instance],
) -> anyhow::Result<()> {
    if stack.is_dry {
        return Ok(());
    }

    // The key is hidden from some clients, for whom the stack would seem to have no routes.
    let is_unreadable = |InstanceFull { instance, .. }: &&InstanceFull| {
        instance.config.contains_key(names::ROUTES) && ports(&instance.config).is_empty()
    };
    if let Some(full) = instances.iter().find(is_unreadable) {
        bail!("The key {} of {} is hidden or invalid", names::ROUTES, name(full));
    }

    let serving = instances.iter().filter(|full| !is_retired(full) && !is_one_off(full));
    let recorded = wanted(serving.map(|full| (name(full), &full.instance.config)));
    Present::read(stack).await?.change(stack, protected(recorded, planned, instances)).await
}

/// Prepares the routes for new code: adds its access rules, and removes the public routes that it lacks. The former code
/// keeps its rules, and gets no new public route.
pub(super) async fn protect(stack: &Stack, planned: &[plan::Instance]) -> anyhow::Result<()> {
    let present = Present::read(stack).await?;
    if stack.is_dry || present.ingresses.is_empty() {
        return Ok(());
    }

    let instances = stack.instances().await?;
    present.change(stack, protected(present.as_in_files(), planned, &instances)).await
}

/// Shows the steps of a dry run.
pub(super) async fn preview(stack: &Stack, planned: &[plan::Instance]) -> anyhow::Result<()> {
    if !stack.is_dry {
        return Ok(());
    }

    let present = Present::read(stack).await?;
    let mut all = present.as_in_files();
    all.retain(|_, route| !serves_only(route, planned));
    all.extend(of_plan(planned));
    present.change(stack, all).await
}

/// Removes the routes. While the instances stay, so does a route with an access rule that the files would not restore.
pub(super) async fn remove(stack: &Stack, keeps_instances: bool) -> anyhow::Result<()> {
    let present = Present::read(stack).await?;
    let mut kept = present.as_in_files();
    kept.retain(|id, _| keeps_instances && rules(&by_hand(&present.routes[id])).next().is_some());

    for Route { name, .. } in kept.values() {
        let reason = "it has an access rule that is not in the files";
        stack.ui.remark(format_args!("The route {name} stays, because {reason}"))?;
    }
    present.change(stack, kept).await
}

impl Present {
    async fn read(stack: &Stack) -> anyhow::Result<Self> {
        let ingresses = ingresses(stack).await?;
        let mut routes = Routes::new();
        for ingress in &ingresses {
            let mut all: Vec<Route> =
                stack.list(&paths::ingress_routes(&ingress.name), "1").await?;
            all.retain(|route| stack.owns(&route.name, &route.config));
            routes.extend(
                all.into_iter().map(|route| ((route.name.clone(), route.ingress.clone()), route)),
            );
        }
        Ok(Self { ingresses, routes })
    }

    /// Returns the routes with only the keys that come from the files.
    fn as_in_files(&self) -> Routes {
        let mut all = self.routes.clone();
        for route in all.values_mut() {
            let keys = changes::recorded(&route.config, KEYS);
            route.config.retain(|key, _| keys.contains(key));
        }
        all
    }

    /// Replaces the routes by others, which only have the keys from the files.
    async fn change(&self, stack: &Stack, wanted: Routes) -> anyhow::Result<()> {
        for (id @ (name, ingress), route) in wanted.iter().rev() {
            if !self.ingresses.iter().any(|known| known.name == *ingress) {
                let text = format!(
                    "Warning: {name} is not published, because the ingress {ingress} is gone\n"
                );
                stack.ui.diagnose(text)?;
                continue;
            }
            store(stack, route, self.routes.get(id)).await?;
        }

        for (name, ingress) in self.routes.keys().filter(|id| !wanted.contains_key(id)) {
            let url = stack.url(&paths::ingress_route(ingress, name));
            stack.change(format_args!("remove route {name}"), stack.client.delete(&url)).await?;
        }
        Ok(())
    }

    /// Returns the URL of a route.
    fn url(&self, route: &Route) -> String {
        let found = self.ingresses.iter().find(|ingress| ingress.name == route.ingress);
        let settings = ingress::Settings::of(found.map_or(&Map::new(), |ingress| &ingress.config));
        let (scheme, port, usual) = match route::Tls::of(&route.config) {
            route::Tls::Off => ("http", settings.http_port, 80),
            _ => ("https", settings.https_port, 443),
        };

        let (host, path) = route::split_name(&route.name);
        let port = if port == usual { String::new() } else { format!(":{port}") };
        format!("{scheme}://{host}{port}{path}")
    }
}

/// Creates a route, or changes the `present` one if it differs.
async fn store(stack: &Stack, route: &Route, present: Option<&Route>) -> anyhow::Result<()> {
    let Route { name, ingress, .. } = route;
    let mut config = present.map(by_hand).unwrap_or_default();
    config.extend(route.config.clone());
    config.insert(KEYS.to_owned(), changes::names(&route.config));
    let config = stack.marked(name, config);
    let backends = route.backends.clone();

    let Some(present) = present else {
        let request =
            RoutesPost { name: name.clone(), description: stack.description(), backends, config };
        let url = stack.url(&paths::ingress_routes(ingress));
        return stack.create(format_args!("add route {name}"), &url, &request).await;
    };
    if present.config == config
        && BTreeSet::from_iter(&present.backends) == BTreeSet::from_iter(&backends)
    {
        return Ok(());
    }

    let url = stack.url(&paths::ingress_route(ingress, name));
    let request = RoutePut { description: present.description.clone(), backends, config };
    let update = async {
        let latest = stack.client.get_tagged::<Route>(&url).await?;
        ensure!(latest.value.config == present.config, "It has just changed; repeat the command");
        stack.client.put(&url, &latest.etag, &request).await
    };
    stack.change(format_args!("update route {name}"), update).await.map(drop)
}

/// Returns routes that suit both the present code of the `existing` instances and the planned one.
fn protected(mut all: Routes, planned: &[plan::Instance], existing: &[InstanceFull]) -> Routes {
    let has_rules = |route: &Route| rules(&route.config).next().is_some();
    let next = of_plan(planned);
    all.retain(|id, route| {
        next.contains_key(id) || has_rules(route) || !serves_only(route, planned)
    });

    for (id, mut route) in next.into_iter().filter(|(_, route)| has_rules(route)) {
        if let Some(former) = all.get(&id) {
            if rules(&route.config).all(|(key, value)| former.config.get(key) == Some(value)) {
                continue;
            }
            route.backends.clone_from(&former.backends);
            add_rules(&mut route, &former.config);
        } else {
            route
                .backends
                .retain(|backend| existing.iter().any(|full| name(full) == backend.instance));
        }
        all.extend((!route.backends.is_empty()).then_some((id, route)));
    }
    all
}

fn of_plan(planned: &[plan::Instance]) -> Routes {
    wanted(planned.iter().map(|planned| (planned.name.as_str(), &planned.config)))
}

/// Returns the routes in the keys of instances.
fn wanted<'a>(instances: impl Iterator<Item = (&'a str, &'a Map)>) -> Routes {
    let mut all = Routes::new();
    for (instance, config) in instances {
        for plan::Route { ingress, name, port, config } in plan::Route::recorded(config) {
            let id = (name.clone(), ingress.clone());
            let first = || Route { name, ingress, config: config.clone(), ..Route::default() };
            let route = all.entry(id).or_insert_with(first);
            route.backends.push(Backend { instance: instance.to_owned(), port });
            add_rules(route, &config);
        }
    }
    all
}

/// Adds the access rules of another version that a route lacks, unless its keys exclude them.
fn add_rules(route: &mut Route, other: &Map) {
    let mut config = Map::from_iter(rules(other).map(|(key, value)| (key.clone(), value.clone())));
    config.extend(route.config.clone());

    let name = route.name.parse::<RouteName>();
    if name.and_then(|name| route::validate(&name, &config)).is_ok() {
        route.config = config;
    }
}

fn rules(config: &Map) -> impl Iterator<Item = (&String, &String)> {
    config.iter().filter(|(key, _)| key.starts_with("access."))
}

fn serves_only(route: &Route, planned: &[plan::Instance]) -> bool {
    route
        .backends
        .iter()
        .all(|backend| planned.iter().any(|instance| instance.name == backend.instance))
}

fn by_hand(route: &Route) -> Map {
    let keys = changes::recorded(&route.config, KEYS);
    let mut config = route.config.clone();
    config.retain(|key, _| !keys.contains(key));
    config
}
