//! Projects. Each has its own profiles and networks, or uses those of `default`.

mod contents;

pub use contents::delete_contents;

use crate::profiles::{Values, insert_checked};
use base::id::ProjectId;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::db::tables::{
    images, instances, network_acls, placement_groups, profiles, projects, routes, sites, volumes,
};
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_member::history::{self, Detailed};
use lxd_member::operations::NewOperation;
use lxd_resources::everywhere::Patch;
use lxd_resources::ingress;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::model::projects::{Place, find, id, url};
use lxd_resources::model::{names, policy, project_limits, protect};
use lxd_resources::networks::scoped;
use lxd_resources::pools::require_usable;
use shared_api::config::project::{FEATURES, INITIAL, PROFILES, has, validate};
use shared_api::config::{Map, usable};
use shared_api::name::ProjectName;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::profiles::ProfilePut;
use shared_api::projects::{
    DEFAULT, Project, ProjectPut, ProjectState, ProjectStateResource, ProjectsPost,
};
use shared_api::storage::Pool;
use shared_api::volumes::CUSTOM;

/// The limit of resources without one.
const UNLIMITED: i64 = -1;

/// Returns all projects, sorted by name.
pub async fn list(db: &Database) -> Result<Vec<Project>> {
    db.read(|tx| {
        let mut all = Vec::new();
        for project in projects::list(tx)? {
            all.push(show(tx, project)?);
        }
        Ok(all)
    })
    .await
}

/// Returns a project.
pub async fn get(db: &Database, name: &str) -> Result<Project> {
    db.read(|tx| {
        let project = find(tx, name)?;
        show(tx, project)
    })
    .await
}

/// Returns the resources that a project uses, and their limits.
pub async fn state(db: &Database, name: &str) -> Result<ProjectState> {
    let read = db.read(|tx| {
        let project = find(tx, name);
        let project = project.map_err(|error| error.prefix("Fetch project database object"))?;
        let networks = scoped::in_scope(tx, &Scope::named(name))?.len() as u64;
        let mut resources = project_limits::resources(tx, &project)?;
        let limit = project.config.get("limits.networks").and_then(|limit| limit.parse().ok());
        resources.insert("networks".to_owned(), (limit, networks));
        Ok(resources)
    });
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let resource = |(name, (limit, usage)): (String, (Option<u64>, u64))| {
        let limit = limit.map_or(UNLIMITED, number);
        (name, ProjectStateResource { limit, usage: number(usage) })
    };
    Ok(ProjectState {
        resources: read.await?.into_iter().map(resource).collect(),
        replication: None,
    })
}

/// Removes the storage pools that a project cannot use from a list, if the caller may see its limits.
pub async fn retain_usable(
    db: &Database,
    who: &Caller,
    name: &str,
    pools: &mut Vec<Pool>,
) -> Result<()> {
    if who.may(Action::Inspect, Entity::Project(name))
        && let Some(project) = db.read_local(|tx| projects::by_name(tx, name)).await?
    {
        pools.retain(|pool| !project_limits::excludes(&project, &pool.name));
    }
    Ok(())
}

/// Creates a project, with a profile `default` if it has its own profiles.
pub async fn create(ctx: &Context, who: &Caller, request: ProjectsPost) -> Result<()> {
    let request = checked(request)?;
    let initial = &initial_profile(&request)?;
    let ProjectsPost { config, description, name, storage, .. } = request;
    let new = &projects::Project { id: ProjectId::random(), name, description, config };
    let profile = new_id();
    let write = ctx.db.write("create", |tx| {
        protect::check_names(tx, &new.config)?;
        projects::insert(tx, new).map_err(|error| {
            error.prefix(format_args!("Failed creating project \"{}\"", new.name))
        })?;
        scoped::check_project(tx, &Map::new(), new)?;
        ingress::access::check_project(tx, &Map::new(), new)?;

        if !storage.is_empty() {
            require_usable(tx, &storage)?;
        }
        if let Some(ProfilePut { config, description, devices }) = initial.clone() {
            let mut default = profiles::Profile { config, devices, ..default_profile(new) };
            if !description.is_empty() {
                default.description = description;
            }
            let place = Place { project: &new.name, who };
            return insert_checked(tx, place, profile, &default, Values::New).map(drop);
        }
        if has(&new.config, PROFILES) { create_default_profile(tx, new, profile) } else { Ok(()) }
    });
    write.await?;

    update_history(ctx, &new.name).await;
    ctx.events.lifecycle_in(&new.name, "project-created", paths::project(&new.name), who, None);
    Ok(())
}

/// Checks the request for a new project. Returns it with the initial features and without empty
/// values.
pub fn checked(mut request: ProjectsPost) -> Result<ProjectsPost> {
    let _: ProjectName = request.name.parse().map_err(Error::invalid)?;
    for feature in INITIAL {
        request.config.entry(feature.to_owned()).or_insert_with(|| "true".to_owned());
    }
    validate(&request.name, &request.config).map_err(Error::invalid)?;
    request.config.retain(|_, value| !value.is_empty());
    Ok(request)
}

/// Checks the new configuration of a project.
pub fn check_change(name: &str, old: &Map, new: &Map) -> Result<()> {
    validate(name, new).map_err(Error::invalid)?;
    if name == DEFAULT && FEATURES.iter().any(|feature| has(old, feature) != has(new, feature)) {
        return Err(Error::invalid("You can't change the features of the default project"));
    }
    Ok(())
}

/// Changes a project. `unchanged` fails if the client has seen another version.
pub async fn update(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&ProjectPut) -> Result<()> + Sync,
    edit: Edit<ProjectPut, Patch>,
) -> Result<()> {
    let profile = new_id();
    let write = ctx.db.write("change", |tx| {
        let present = find(tx, name)?;
        let projects::Project { id, name, description, config } = present.clone();
        let old = ProjectPut { config, description };
        unchanged(&old)?;
        let ProjectPut { mut config, description } = edit.apply(old.clone(), merge);
        config.retain(|_, value| !value.is_empty());
        check_change(&name, &old.config, &config)?;
        protect::check_names(tx, &usable::changed(&old.config, &config))?;
        let new = projects::Project { id, name, description, config };
        switch_features(tx, &old.config, &new, profile)?;
        policy::check_contents(tx, &present, &new)?;
        project_limits::check_change(tx, &old.config, &new)?;
        projects::update(tx, &new)?;
        scoped::check_project(tx, &old.config, &new)?;
        ingress::access::check_project(tx, &old.config, &new)?;
        Ok(Detailed { value: (), detail: history::changed("keys", &old.config, &new.config) })
    });
    let detail = write.await?.detail;

    ctx.events.lifecycle_with(name, "project-updated", paths::project(name), who, detail);
    Ok(())
}

/// Renames a project. The returned operation completes immediately.
pub async fn rename(ctx: &Context, who: &Caller, old: &str, new: &str) -> Result<Operation> {
    if old == DEFAULT {
        return Err(Error::forbidden("The 'default' project cannot be renamed"));
    }
    let name: ProjectName = new.parse().map_err(Error::invalid)?;
    let renamed = ctx.db.write("rename", |tx| {
        let name = name.as_str();
        if projects::id(tx, name)?.is_some() {
            let text = format_args!("A project named \"{name}\" already exists");
            return Err(Error::conflict(text));
        }
        let id = id(tx, old)?;
        if has_data(tx, id, old)? {
            return Err(Error::invalid("Only empty projects can be renamed"));
        }
        links::apply(tx, Named::in_cluster(Referent::Project, old), Change::RenameTo(name))?;
        projects::rename(tx, id, name)
    });
    renamed.await?;
    let task =
        NewOperation { description: "Renaming project".to_owned(), ..NewOperation::default() };
    let operation = ctx.operations.spawn(task, |_| async { Ok(()) })?;

    update_history(ctx, new).await;
    ctx.events.lifecycle_in(new, "project-renamed", paths::project(new), who, Some(old_name(old)));
    Ok(operation)
}

/// Deletes a project that is empty except for its profile `default`. Certificates that are
/// restricted to it remain and lose this project.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    require_deletable(name)?;
    let write = ctx.db.write("delete", |tx| {
        let project = find(tx, name);
        let project =
            project.map_err(|error| error.prefix(format_args!("Fetch project \"{name}\"")))?;
        let has_groups = !placement_groups::list(tx, Some(name))?.is_empty();
        if !is_empty(tx, &project)? || has_groups || routes::count(tx, project.id)? > 0 {
            return Err(Error::invalid("Only empty projects can be removed"));
        }
        links::apply(tx, Named::in_cluster(Referent::Project, name), Change::Delete)?;
        projects::delete(tx, project.id)
    });
    write.await?;

    ctx.events.lifecycle_in(name, "project-deleted", paths::project(name), who, None);
    Ok(())
}

fn require_deletable(name: &str) -> Result<()> {
    if name == DEFAULT {
        return Err(Error::forbidden("The 'default' project cannot be deleted"));
    }
    Ok(())
}

/// Gives the history the id for a new name, because its task may only learn that after the next entry.
async fn update_history(ctx: &Context, name: &str) {
    if let Ok(Some(id)) = ctx.db.read_local(|tx| projects::id(tx, name)).await {
        ctx.events.history().add_project(name, id);
    }
}

fn merge(mut present: ProjectPut, patch: Patch) -> ProjectPut {
    present.config.extend(patch.config);
    ProjectPut {
        config: present.config,
        description: patch.description.unwrap_or(present.description),
    }
}

/// Creates and deletes the profile `default` when `features.profiles` changes. Returns an error if
/// the project still has objects of a feature that is switched off.
fn switch_features(
    tx: &mut Tx<'_>,
    old: &Map,
    new: &projects::Project,
    profile: i64,
) -> Result<()> {
    for feature in FEATURES {
        let had = has(old, feature);
        let has = has(&new.config, feature);
        if had && !has && !is_empty(tx, new)? {
            return Err(cannot_disable(feature));
        }
        if had != has && has_data(tx, new.id, &new.name)? {
            let text =
                format_args!("Project feature \"{feature}\" can only be changed on empty projects");
            return Err(Error::invalid(text));
        }
        match (feature, had, has) {
            (PROFILES, false, true) => create_default_profile(tx, new, profile)?,
            (PROFILES, true, false) => {
                let default = profiles::by_name(tx, new.id, DEFAULT)?;
                let default = default.unwrap_or_default();
                if !default.config.is_empty() || !default.devices.is_empty() {
                    let text = "its profile \"default\" has keys or devices";
                    let error = cannot_disable(feature);
                    return Err(Error::invalid(format_args!("{}: {text}", error.message)));
                }
                profiles::delete(tx, new.id, DEFAULT)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn cannot_disable(feature: &str) -> Error {
    let text = "cannot be disabled on non-empty projects";
    Error::invalid(format_args!("Project feature \"{feature}\" {text}"))
}

/// Creates the profile that every project with its own profiles has.
fn create_default_profile(tx: &mut Tx<'_>, project: &projects::Project, id: i64) -> Result<()> {
    profiles::insert(tx, project.id, id, &default_profile(project))
}

fn default_profile(project: &projects::Project) -> profiles::Profile {
    let description = format!("Default LXD profile for project {}", project.name);
    profiles::Profile { name: DEFAULT.to_owned(), description, ..profiles::Profile::default() }
}

/// Returns the contents that the request for a project wants in its profile `default`, if it has any.
fn initial_profile(
    ProjectsPost { config, storage, network, profile, .. }: &ProjectsPost,
) -> Result<Option<ProfilePut>> {
    let device = |options: [(&str, &str); 3]| {
        Map::from(options.map(|(key, value)| (key.to_owned(), value.to_owned())))
    };

    let mut wanted = profile.clone().unwrap_or_default();
    wanted.config.retain(|_, value| !value.is_empty());
    if !storage.is_empty() {
        let disk = device([("type", "disk"), ("path", "/"), ("pool", storage)]);
        wanted.devices.insert("root".to_owned(), disk);
    }
    if !network.is_empty() {
        let nic = device([("type", "nic"), ("name", "eth0"), ("network", network)]);
        wanted.devices.insert("eth0".to_owned(), nic);
    }

    if wanted == ProfilePut::default() {
        return Ok(None);
    }
    if !has(config, PROFILES) {
        let fields = "\"profile\", \"storage\" and \"network\"";
        return Err(Error::invalid(format_args!("{fields} need {PROFILES}")));
    }
    Ok(Some(wanted))
}

fn is_empty(tx: &mut Tx<'_>, project: &projects::Project) -> Result<bool> {
    let names = profiles::names(tx, project.id)?;
    Ok(names.iter().all(|name| name == DEFAULT) && !has_data(tx, project.id, &project.name)?)
}

/// Returns whether a project has instances, images, custom volumes, networks or ACLs.
fn has_data(tx: &mut Tx<'_>, id: ProjectId, name: &str) -> Result<bool> {
    Ok(projects::has_data(tx, id)? || !network_urls(tx, name)?.is_empty())
}

/// Returns the URLs of the networks and ACLs of a project.
fn network_urls(tx: &mut Tx<'_>, project: &str) -> Result<Vec<String>> {
    let scope = Scope::named(project);
    let networks =
        scoped::in_scope(tx, &scope)?.into_iter().map(|network| scoped::url(&network.name));
    let acls = network_acls::list(tx)?.into_iter().filter(|acl| scope.contains(&acl.name));
    Ok(networks
        .chain(acls.map(|acl| url(paths::network_acl(name_of(&acl.name)), project)))
        .collect())
}

fn show(tx: &mut Tx<'_>, project: projects::Project) -> Result<Project> {
    let mut own = Vec::new();
    own.extend(
        instances::list(tx, Some(&project.name))?
            .iter()
            .map(|instance| paths::instance(&instance.name)),
    );
    own.extend(profiles::names(tx, project.id)?.iter().map(paths::profile));
    own.extend(images::list(tx, project.id)?.iter().map(|image| paths::image(&image.fingerprint)));
    let groups = placement_groups::list(tx, Some(&project.name))?;
    own.extend(groups.iter().map(|group| paths::placement_group(&group.name)));
    let mut used_by: Vec<String> = own.into_iter().map(|path| url(path, &project.name)).collect();
    for volume in volumes::in_project(tx, &project.name)? {
        let path = paths::storage_volume(&volume.pool, CUSTOM, &volume.name);
        used_by.push(names::located(path, &project.name, &volume.member));
    }
    used_by.extend(network_urls(tx, &project.name)?);
    let routes = routes::of_project(tx, &project.name)?;
    used_by.extend(routes.iter().map(|stored| names::route_url(&stored.route)));
    let site = sites::get(tx, &project.name)?;
    Ok(Project {
        replica_mode: site.map(|site| site.phase.mode().to_owned()).unwrap_or_default(),
        config: project.config,
        description: project.description,
        name: project.name,
        used_by,
    })
}
