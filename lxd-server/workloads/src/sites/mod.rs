//! The replication of projects to a second site, which is another cluster or a single server.
//!
//! The *leader* of a project sends it over a cluster *link* in rounds. The *standby* keeps stopped copies, which each round
//! refreshes, and takes their history as snapshots by its own clock. Neither site trusts the other.

mod answers;
mod calls;
pub mod drill;
mod history;
pub mod links;
pub mod modes;
mod offer;
mod parking;
mod pass;
mod receiver;
mod rehearsal;
mod replacement;
pub mod replicators;
mod reports;
mod routes;
mod schedule;
mod sender;
mod shared;
pub mod status;
pub mod steps;
mod surroundings;
mod transitions;
mod unit;

pub use answers::accept;
pub use history::History;
pub use parking::Parking;
pub use replacement::ReplaceCopies;
pub use reports::ask_before_starts;
pub use schedule::Passes;
pub use unit::Unit;

use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::projects::{self as project_table, Project};
use lxd_member::db::tables::sites::{self, Phase, Site};
use lxd_member::error::{Error, Result};
use lxd_member::operations::NewOperation;
use lxd_resources::model::projects::{self, DEFAULT};
use shared_api::config::project::{VOLUMES, has};

/// Returns an error if a client may not change the data of a project, because the other site runs it.
pub async fn require_writable(ctx: &Context, project: &str) -> Result<()> {
    match ctx.db.read_local(|tx| sites::get(tx, project)).await? {
        Some(site) if site.phase != Phase::Leader => Err(Error::conflict(format_args!(
            "Project \"{project}\" is a standby, or is becoming one; see \"lxc project promote-replica\""
        ))),
        _ => Ok(()),
    }
}

/// Returns a project that shares no volumes. Its link would reach them, and its demotion would not stop their users.
fn find_separate(tx: &mut Tx<'_>, name: &str) -> Result<Project> {
    let project = projects::find(tx, name)?;
    if !has(&project.config, VOLUMES) {
        return Err(Error::invalid(format_args!(
            "Project \"{name}\" can only be replicated with {VOLUMES}=true"
        )));
    }

    match guest(tx, name, VOLUMES)? {
        Some(other) => Err(Error::invalid(format_args!(
            "Project \"{name}\" cannot be replicated while the instances of \"{other}\" share its volumes"
        ))),
        None => Ok(project),
    }
}

/// Returns another project whose instances use the objects of this one, because it lacks a feature.
fn guest(tx: &mut Tx<'_>, name: &str, feature: &str) -> Result<Option<String>> {
    let others = if name == DEFAULT { project_table::list(tx)? } else { Vec::new() };
    for other in others.into_iter().filter(|other| !has(&other.config, feature)) {
        if !instances::in_project(tx, &other.name)?.is_empty() {
            return Ok(Some(other.name));
        }
    }
    Ok(None)
}

/// Changes the state of a project that has a replica mode.
fn change_site<T>(
    tx: &mut Tx<'_>,
    project: &str,
    change: impl FnOnce(&mut Site) -> Result<T>,
) -> Result<T> {
    let mut site = sites::get(tx, project)?.ok_or_else(mode_changed)?;
    let result = change(&mut site)?;

    let id = projects::id(tx, project)?;
    sites::store(tx, id, &site).map(|()| result)
}

fn mode_changed() -> Error {
    Error::conflict("The replica mode of the project was changed in the meantime")
}

/// Describes an operation on a project.
fn task(description: &str, project: &str) -> NewOperation {
    let description = description.to_owned();
    NewOperation { description, project: Some(project.to_owned()), ..NewOperation::default() }
}
