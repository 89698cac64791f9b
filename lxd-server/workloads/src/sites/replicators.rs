//! Replicators. A project has at most one, so that only one standby can be promoted without force.

use super::pass::Occasion;
use super::steps::{self, Step};
use super::{links, task, transitions};
use base::clock;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::replicators as table;
use lxd_member::db::tables::sites::{self, Phase, Record, Site};
use lxd_member::db::{Database, Tx};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_resources::everywhere::Patch;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::projects::{self, Place};
use shared_api::config::sites::{CLUSTER, validate_replicator};
use shared_api::name::ReplicatorName;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::sites::{Replicator, ReplicatorStatePut, ReplicatorsPost, START, SettingsPut};

/// Returns the URL of a replicator.
pub fn url(project: &str, name: &str) -> String {
    projects::url(paths::replicator(name), project)
}

/// Returns the replicators of a project, or of all projects.
pub async fn list(db: &Database, project: Option<&str>) -> Result<Vec<Replicator>> {
    let read = db.read(|tx| {
        project.map(|name| projects::id(tx, name)).transpose()?;
        let mut all = table::list(tx)?;
        all.retain(|replicator| project.is_none_or(|name| name == replicator.project));
        all.into_iter().map(|replicator| with_result(tx, replicator)).collect()
    });
    read.await
}

/// Returns a replicator.
pub async fn get(db: &Database, project: &str, name: &str) -> Result<Replicator> {
    db.read(|tx| find(tx, project, name).and_then(|found| with_result(tx, found))).await
}

/// Creates a replicator. A project without a replica mode becomes the leader.
pub async fn create(ctx: &Context, place: Place<'_>, request: ReplicatorsPost) -> Result<()> {
    let Place { project, who } = place;
    let ReplicatorsPost { name, description, mut config } = request;
    config.retain(|_, value| !value.is_empty());
    let new = Replicator { name, description, config, ..Replicator::default() };

    let now = clock::now();
    let write = ctx.db.write("create", |tx| {
        if let Some(Replicator { name, .. }) = table::of_project(tx, project)? {
            return Err(Error::conflict(format_args!(
                "Project \"{project}\" already has the replicator \"{name}\", and can only have one"
            )));
        }
        store(tx, project, &new)?;
        transitions::lead_first(tx, project)?;
        begin_anew(tx, project, now)
    });
    write.await?;

    ctx.events.lifecycle_in(project, "replicator-created", url(project, &new.name), who, None);
    Ok(())
}

/// Changes a replicator. `unchanged` fails if the client has seen another version.
pub async fn update(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    unchanged: impl Fn(&SettingsPut) -> Result<()> + Sync,
    edit: Edit<SettingsPut, Patch>,
) -> Result<()> {
    let Place { project, who } = place;
    let now = clock::now();
    let write = ctx.db.write("change", |tx| {
        let old = find(tx, project, name)?;
        unchanged(&old.clone().into())?;

        let SettingsPut { description, config } = links::apply(&edit, old.clone().into());
        if config.get(CLUSTER) != old.config.get(CLUSTER) {
            begin_anew(tx, project, now)?;
        }
        store(tx, project, &Replicator { description, config, ..old })
    });
    write.await?;

    ctx.events.lifecycle_in(project, "replicator-updated", url(project, name), who, None);
    Ok(())
}

/// Renames a replicator.
pub async fn rename(ctx: &Context, place: Place<'_>, name: &str, new: &str) -> Result<()> {
    let Place { project, who } = place;
    let write = ctx.db.write("rename", |tx| {
        let old = find(tx, project, name)?;
        store(tx, project, &Replicator { name: new.to_owned(), ..old })
    });
    write.await?;

    let context = Some(old_name(name));
    ctx.events.lifecycle_in(project, "replicator-renamed", url(project, new), who, context);
    Ok(())
}

/// Deletes a replicator. The standby keeps its copies.
pub async fn delete(ctx: &Context, place: Place<'_>, name: &str) -> Result<()> {
    let Place { project, who } = place;
    let write = ctx.db.write("delete", |tx| {
        find(tx, project, name)?;
        let id = projects::id(tx, project)?;
        table::delete(tx, id)
    });
    write.await?;

    ctx.events.lifecycle_in(project, "replicator-deleted", url(project, name), who, None);
    Ok(())
}

/// Sends the changes of the project at once.
pub async fn run(
    ctx: &Context,
    project: &str,
    name: &str,
    request: &ReplicatorStatePut,
) -> Result<Operation> {
    if request.action != START {
        return Err(Error::invalid(format_args!(
            "The only action is \"{START}\". To get the data back, demote this site; the other one then sends it"
        )));
    }
    let site = ctx.db.read(|tx| find(tx, project, name).and(sites::get(tx, project))).await?;
    if site.is_none_or(|site| site.phase != Phase::Leader) {
        return Err(Error::invalid("Only the replicator of the leader can run"));
    }

    let own = ctx.clone();
    let project = project.to_owned();
    ctx.operations.spawn(task("Running replicator", &project), move |_| async move {
        Box::pin(steps::take(&own, &project, Step::Send(Occasion::Requested))).await.map(drop)
    })
}

fn store(tx: &mut Tx<'_>, project: &str, new: &Replicator) -> Result<()> {
    let _: ReplicatorName = new.name.parse().map_err(Error::invalid)?;
    validate_replicator(&new.config).map_err(Error::invalid)?;
    links::find(tx, &new.config[CLUSTER])?;

    let id = projects::id(tx, project)?;
    table::store(tx, id, new)
}

/// Forgets what a leader knows about its former standby.
fn begin_anew(tx: &mut Tx<'_>, project: &str, now: Timestamp) -> Result<()> {
    let Some(site) = sites::get(tx, project)?.filter(|site| site.phase == Phase::Leader) else {
        return Ok(());
    };
    let id = projects::id(tx, project)?;
    sites::store(tx, id, &Site { reported: None, error: String::new(), ..site })?;

    sites::records(tx, project)?.into_iter().try_for_each(|(id, Record { must_start, .. })| {
        sites::set_record(tx, id, &Record { since: now, must_start, ..Record::default() })
    })
}

fn find(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Replicator> {
    let found = table::of_project(tx, project)?.filter(|replicator| replicator.name == name);
    found.ok_or_else(|| Error::not_found("Replicator not found"))
}

fn with_result(tx: &mut Tx<'_>, replicator: Replicator) -> Result<Replicator> {
    let site = sites::get(tx, &replicator.project)?.filter(|site| site.phase == Phase::Leader);
    let Site { reported, error, .. } = site.unwrap_or_default();
    let records = sites::records(tx, &replicator.project)?;

    let status = if !error.is_empty() || records.values().any(|record| !record.error.is_empty()) {
        "Failed"
    } else if reported.is_none() || records.values().any(|record| record.current.is_none()) {
        "Pending"
    } else {
        "Completed"
    };
    Ok(Replicator { last_run_at: reported, last_run_status: status.to_owned(), ..replicator })
}
