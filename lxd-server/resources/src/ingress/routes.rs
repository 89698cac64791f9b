//! Adding, changing and removing the routes of an ingress.

use super::ingresses::wait;
use super::{access, secrets, serving};
use crate::model::edit::Edit;
use crate::model::names::route_url;
use crate::model::{project_limits, projects};
use base::limits::PASSWORD_WORK_MAX;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::db::tables::projects::Project;
use lxd_member::db::tables::routes::{self as table, StoredRoute};
use lxd_member::db::tables::{instances, projects as project_table};
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::history::{self, Detailed};
use serde::Deserialize;
use shared_api::config::route::{
    ACCESS_SERVICE, AccessService, RouteName, Settings, Tls, User, check_backends, is_secret,
    validate,
};
use shared_api::config::setting::project::LIMITS_ROUTES;
use shared_api::config::{self, Effective, Map};
use shared_api::ingress::{Backend, IngressState, Route, RoutePut, RoutesPost};
use std::time::Duration;

/// The routes of one project on one ingress, for a caller.
#[derive(Clone, Copy)]
pub struct Routes<'a> {
    pub who: &'a Caller,
    pub project: &'a str,
    pub ingress: &'a str,
}

/// A change of some parts of a route.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct RoutePatch {
    /// The new description.
    pub description: Option<String>,
    /// The backends that replace the present ones.
    pub backends: Option<Vec<Backend>>,
    /// The keys to set.
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// Returns the routes of a project, or of all projects, that the caller may view.
pub async fn list(
    db: &Database,
    who: &Caller,
    ingress: &str,
    project: Option<&str>,
) -> Result<Vec<Route>> {
    let read = db.read(|tx| {
        project.map(|name| projects::id(tx, name)).transpose()?;
        let id = access::require_visible(tx, who, ingress)?.id;
        table::of_ingress(tx, id)
    });

    let all = read.await?.into_iter().map(|stored| shown(who, stored.route));
    let is_listed = |route: &Route| project.is_none_or(|name| name == route.project);
    Ok(all.filter(|route| is_listed(route) && who.sees(&route.project)).collect())
}

/// Returns the state of an ingress, with the routes that the caller may view.
pub async fn state(ctx: &Context, who: &Caller, ingress: &str) -> Result<IngressState> {
    ctx.db.read(|tx| access::require_visible(tx, who, ingress)).await?;

    let mut state = serving::state(ctx, ingress).await?;
    state.routes.retain(|route| who.sees(&route.project));
    Ok(state)
}

impl Routes<'_> {
    /// Returns a route.
    pub async fn get(self, db: &Database, name: &str) -> Result<Route> {
        Ok(shown(self.who, db.read(|tx| self.find(tx, name)).await?.route))
    }

    /// Adds a route, and waits until the ingress has it. Returns its URL.
    pub async fn create(self, ctx: &Context, request: RoutesPost) -> Result<String> {
        let RoutesPost { name, description, backends, config } = request;
        let route = Route {
            name,
            description,
            backends,
            config: secrets::restore(config, &Map::new())?,
            ingress: self.ingress.to_owned(),
            project: self.project.to_owned(),
        };
        let name: RouteName = route.name.parse().map_err(Error::invalid)?;
        self.check_space(ctx).await?;

        let id = new_id();
        let write = ctx.db.write("create", |tx| {
            let project = projects::find(tx, self.project)?;
            access::check_name(tx, self.who, &project, self.ingress, &name)?;
            self.check_limit(tx, &project)?;

            let ingress_id = super::require(tx, self.ingress)?.id;
            let new = StoredRoute {
                id,
                ingress_id,
                project_id: project.id,
                slot: table::free_slot(tx, ingress_id)?,
                name: name.clone(),
                route: route.clone(),
            };
            self.store(tx, None, &new)
        });
        write.await?;

        let url = route_url(&route);
        ctx.events.lifecycle_in(self.project, "ingress-route-created", url.clone(), self.who, None);
        wait(ctx, self.ingress).await.map(|()| url)
    }

    /// Returns an error if the caller could not have a route, because of its name or its keys. Changes nothing.
    pub fn check(self, tx: &mut Tx<'_>, route: &Route) -> Result<()> {
        let name: RouteName = route.name.parse().map_err(Error::invalid)?;
        let project = projects::find(tx, self.project)?;
        access::check_name(tx, self.who, &project, self.ingress, &name)?;
        if let Some(service) = validate(&name, &route.config).map_err(Error::invalid)?.service {
            self.check_service(tx, &service)?;
        }

        let ingress_id = super::require(tx, self.ingress)?.id;
        if table::by_name(tx, ingress_id, &name)?.is_some_and(|own| own.project_id == project.id) {
            return Ok(());
        }
        self.check_limit(tx, &project)?;
        let slot = table::free_slot(tx, ingress_id)?;
        let route = route.clone();
        check_host(
            tx,
            &StoredRoute { id: new_id(), ingress_id, project_id: project.id, slot, name, route },
        )
    }

    /// Changes a route, and waits until the change applies. `unchanged` fails if the client has seen another version.
    pub async fn update(
        self,
        ctx: &Context,
        name: &str,
        unchanged: impl Fn(&Route) -> Result<()> + Sync,
        edit: Edit<RoutePut, RoutePatch>,
    ) -> Result<()> {
        self.check_space(ctx).await?;

        let write = ctx.db.write("change", |tx| {
            let mut new = self.find(tx, name)?;
            let old = new.route.clone();
            unchanged(&shown(self.who, old.clone()))?;

            let project = projects::find(tx, self.project)?;
            access::check_name(tx, self.who, &project, self.ingress, &new.name)?;

            let RoutePut { description, backends, config } = edit.apply(old.clone(), merge);
            let config = secrets::restore(config, &old.config)?;
            new.route = Route { description, backends, config, ..new.route };
            self.store(tx, Some(&old), &new)?;

            let detail = history::changed("keys", &old.config, &new.route.config);
            Ok(Detailed { value: route_url(&old), detail })
        });
        let Detailed { value: url, detail } = write.await?;

        ctx.events.lifecycle_with(self.project, "ingress-route-updated", url, self.who, detail);
        wait(ctx, self.ingress).await
    }

    /// Removes a route, and waits until the ingress no longer serves it.
    pub async fn delete(self, ctx: &Context, name: &str) -> Result<()> {
        let write = ctx.db.write("delete", |tx| {
            let stored = self.find(tx, name)?;
            table::delete(tx, stored.id).map(|()| route_url(&stored.route))
        });
        let url = write.await?;

        ctx.events.lifecycle_in(self.project, "ingress-route-deleted", url, self.who, None);
        wait(ctx, self.ingress).await
    }

    fn find(self, tx: &mut Tx<'_>, name: &str) -> Result<StoredRoute> {
        let name = RouteName::from_input(name).map_err(Error::invalid)?;
        let ingress = access::require_visible(tx, self.who, self.ingress)?;

        match table::by_name(tx, ingress.id, &name)? {
            Some(found) if found.route.project == self.project => Ok(found),
            Some(found) if self.who.sees(&found.route.project) => {
                Err(Error::not_found(format_args!(
                    "Route not found in project \"{}\"; it belongs to project \"{}\"",
                    self.project, found.route.project
                )))
            }
            _ => Err(Error::not_found("Route not found")),
        }
    }

    /// Checks and stores a route. A route that has lost all its backends can still be changed.
    fn store(self, tx: &mut Tx<'_>, old: Option<&Route>, new: &StoredRoute) -> Result<()> {
        let Route { backends, config, .. } = &new.route;
        if old.is_none_or(|old| old.backends != *backends) {
            check_backends(backends).map_err(Error::invalid)?;
        }
        let settings = validate(&new.name, config).map_err(Error::invalid)?;
        check_host(tx, new)?;
        check_passwords(tx, new)?;

        for Backend { instance, .. } in backends {
            require_instance(tx, self.project, instance)?;
        }
        if let Some(service) = settings.service
            && old.is_none_or(|old| old.config.get(ACCESS_SERVICE) != config.get(ACCESS_SERVICE))
        {
            self.check_service(tx, &service)
                .map_err(|error| error.prefix(format_args!("Option \"{ACCESS_SERVICE}\"")))?;
        }
        table::store(tx, new)
    }

    fn check_service(self, tx: &mut Tx<'_>, service: &AccessService) -> Result<()> {
        let project = service.project.as_deref().unwrap_or(self.project);
        if project != self.project && !self.who.is_admin() {
            return Err(Error::forbidden(
                "Only administrators may name an instance of another project",
            ));
        }
        if project_table::id(tx, project)?.is_none() {
            return Err(Error::invalid(format_args!(
                "Expected INSTANCE or INSTANCE.PROJECT as the host, but there is no project \"{project}\""
            )));
        }
        require_instance(tx, project, &service.instance)
    }

    fn check_limit(self, tx: &mut Tx<'_>, project: &Project) -> Result<()> {
        let limit = Effective::project(&project.config).parsed(LIMITS_ROUTES);
        if self.who.is_admin() || table::count(tx, project.id)? < limit {
            return Ok(());
        }

        Err(Error::forbidden(format_args!(
            "Reached maximum number of routes ({limit}) in project \"{}\"; an administrator can raise \"{}\"",
            project.name, LIMITS_ROUTES.name
        )))
    }

    async fn check_space(self, ctx: &Context) -> Result<()> {
        if self.who.is_admin() {
            return Ok(());
        }
        project_limits::check_database(&ctx.db, self.project).await
    }
}

/// Checks a route against the others for its host.
fn check_host(tx: &mut Tx<'_>, new: &StoredRoute) -> Result<()> {
    let host = new.name.host();
    let passes_through = |stored: &StoredRoute| Tls::of(&stored.route.config) == Tls::Passthrough;
    let mut others = table::of_host(tx, host)?;
    others.retain(|other| other.id != new.id);

    if let Some(other) = others.iter().find(|other| other.project_id != new.project_id) {
        let text = format!("Host \"{host}\" belongs to project \"{}\"", other.route.project);
        return Err(Error::conflict(text));
    }

    others.retain(|other| other.ingress_id == new.ingress_id);
    // Paths match in upper and lower case.
    let is_same = |other: &&StoredRoute| other.name.path().eq_ignore_ascii_case(new.name.path());
    if let Some(other) = others.iter().find(is_same) {
        return Err(Error::conflict(format_args!("Route \"{}\" already exists", other.name)));
    }
    match others.iter().find(|other| passes_through(other) || passes_through(new)) {
        Some(other) => Err(Error::conflict(format_args!(
            "Conflict with route \"{}\": A route with tls=passthrough needs its whole host",
            other.name
        ))),
        None => Ok(()),
    }
}

/// Limits the password hashes of a project. HAProxy computes all of them at each load, which would otherwise time out for all
/// projects.
fn check_passwords(tx: &mut Tx<'_>, new: &StoredRoute) -> Result<()> {
    let work = |stored: &StoredRoute| -> Duration {
        let settings = Settings::of(&stored.route.config);
        settings.iter().flat_map(|settings| &settings.users).map(User::work).sum()
    };
    if work(new).is_zero() {
        return Ok(());
    }

    let mut others = table::of_project(tx, &new.route.project)?;
    others.retain(|other| other.id != new.id);
    if others.iter().chain([new]).map(work).sum::<Duration>() > PASSWORD_WORK_MAX {
        return Err(Error::invalid(
            "The password hashes of the project would take too long to load; use fewer users, a lower cost, or \"access.service\"",
        ));
    }
    Ok(())
}

fn require_instance(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<()> {
    if instances::has_row(tx, project, name)? {
        return Ok(());
    }
    Err(Error::invalid(format_args!("Instance \"{name}\" not found in project \"{project}\"")))
}

fn merge(mut present: Route, patch: RoutePatch) -> RoutePut {
    present.config.extend(patch.config);
    RoutePut {
        description: patch.description.unwrap_or(present.description),
        backends: patch.backends.unwrap_or(present.backends),
        config: present.config,
    }
}

/// Hides the secrets of a route from callers who may not change it.
fn shown(who: &Caller, mut route: Route) -> Route {
    if !who.may(Action::Operate, Entity::Project(&route.project)) {
        secrets::hide(&mut route.config, is_secret);
    }
    route
}
