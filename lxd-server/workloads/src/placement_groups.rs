//! Placement groups. A change moves no instance, and only affects later choices of members.

use lxd_member::db::tables::placement_groups as table;
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::model::users::{Users, check_unused};
use lxd_resources::model::{names, placement, projects};
use shared_api::config::placement::validate;
use shared_api::name::PlacementGroupName;
use shared_api::paths;
use shared_api::placement::{PlacementGroup, PlacementGroupsPost};

/// Returns the groups of a project, or of all projects.
pub async fn list(db: &Database, project: Option<&str>) -> Result<Vec<PlacementGroup>> {
    db.read(|tx| with_users(tx, project)).await
}

/// Returns a group.
pub async fn get(db: &Database, project: &str, name: &str) -> Result<PlacementGroup> {
    db.read(|tx| find(tx, project, name)).await
}

/// Creates a group.
pub async fn create(db: &Database, project: &str, request: PlacementGroupsPost) -> Result<()> {
    let PlacementGroupsPost { name, description, config } = request;
    let new = PlacementGroup {
        name,
        description,
        config,
        project: project.to_owned(),
        used_by: Vec::new(),
    };

    let id = new_id();
    db.write("create", |tx| {
        check_new_name(tx, project, &new.name)?;
        store(tx, id, new.clone())
    })
    .await
}

/// Changes the description and the keys of a group, unless `edit` returns an error.
pub async fn change(
    db: &Database,
    project: &str,
    name: &str,
    edit: impl Fn(&mut PlacementGroup) -> Result<()> + Sync,
) -> Result<()> {
    db.write("change", |tx| {
        let mut group = find(tx, project, name)?;
        edit(&mut group)?;

        let id = id(tx, project, name)?;
        store(tx, id, group)
    })
    .await
}

/// Renames a group, also in the instances, snapshots and profiles of its project.
pub async fn rename(db: &Database, project: &str, name: &str, new: &str) -> Result<()> {
    db.write("rename", |tx| {
        let group = find(tx, project, name)?;
        check_new_name(tx, project, new)?;
        let orphans = placement::orphans(tx)?;

        let id = id(tx, project, name)?;
        store(tx, id, PlacementGroup { name: new.to_owned(), ..group })?;
        let named = Named { kind: Referent::PlacementGroup, project, name };
        links::apply(tx, named, Change::RenameTo(new))?;

        if placement::orphans(tx)?.iter().any(|instance| !orphans.contains(instance)) {
            return Err(Error::invalid(format_args!(
                "Placement group \"{name}\" is in use by a profile that several projects share; remove it from the profile first"
            )));
        }
        Ok(())
    })
    .await
}

/// Deletes a group that nothing uses.
pub async fn delete(db: &Database, project: &str, name: &str) -> Result<()> {
    db.write("delete", |tx| {
        let mut users = Users::from([(name.to_owned(), find(tx, project, name)?.used_by)]);
        users.retain(|_, urls| !urls.is_empty());
        check_unused("Placement group", name, &users)?;

        let id = id(tx, project, name)?;
        table::delete(tx, id)
    })
    .await
}

fn check_new_name(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<()> {
    let _: PlacementGroupName = name.parse().map_err(Error::invalid)?;
    match table::id(tx, project, name)? {
        Some(_) => Err(Error::conflict(format_args!("Placement group \"{name}\" already exists"))),
        None => Ok(()),
    }
}

fn store(tx: &mut Tx<'_>, id: i64, mut group: PlacementGroup) -> Result<()> {
    validate(&group.config).map_err(Error::invalid)?;
    group.config.retain(|_, value| !value.is_empty());

    let project = projects::id(tx, &group.project)?;
    table::store(tx, id, project, &group)
}

fn with_users(tx: &mut Tx<'_>, project: Option<&str>) -> Result<Vec<PlacementGroup>> {
    if let Some(project) = project {
        projects::id(tx, project)?;
    }

    let instances = table::instances(tx, project)?;
    let mut groups = table::list(tx, project)?;
    for group in &mut groups {
        let own = instances.iter().filter(|instance| instance.is_in(group));
        group.used_by = own.map(|one| names::instance_url(&one.project, &one.name)).collect();

        for profile in table::profiles(tx, group)? {
            group.used_by.push(projects::url(paths::profile(profile), &group.project));
        }
    }
    Ok(groups)
}

fn find(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<PlacementGroup> {
    let groups = with_users(tx, Some(project))?;
    groups.into_iter().find(|group| group.name == name).ok_or_else(not_found)
}

fn id(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<i64> {
    table::id(tx, project, name)?.ok_or_else(not_found)
}

fn not_found() -> Error {
    Error::not_found("Placement group not found")
}
