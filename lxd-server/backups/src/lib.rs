//! Off-site backups of instances, custom volumes and the database. The program `restic` writes and reads the repositories.
//!
//! A repository describes itself, so the database only has the credentials and the results of recurring work.

mod access;
mod catalog;
mod check;
mod choice;
mod command;
mod contents;
mod create;
mod dependencies;
mod duties;
mod files;
mod lineage;
mod locks;
mod manifest;
mod mounts;
mod notices;
mod plan;
mod preparation;
mod prune;
mod restore;
mod retention;
mod runs;
mod schedule;
mod shared;
mod shrinkage;
pub mod targets;
mod unchecked;
mod view;
mod writer;

pub use access::clean;
pub use catalog::list;
pub use check::check;
pub use create::create;
pub use duties::interrupt_schedules;
pub use files::{Downloaded, download, list_files};
pub use plan::{Identities, plan, restore_certificates};
pub use prune::{delete, prune};
pub use restore::{DiscardRestored, destination, drill, drill_own, restore, test};
pub use runs::alive;
pub use schedule::Schedules;

pub use lxd_workloads::instances::exports::lost::{Handover, hand_over, is_lost};

use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::operations::{Metadata, NewOperation, Progress};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::names::instance_url;
use lxd_resources::owned;
use lxd_workloads::volumes::{self, CUSTOM};
use shared_api::backups::{Kind, Subject};
use shared_api::paths;

/// The key of an operation's metadata with its present step.
const PROGRESS: &str = "backup_progress";

/// Returns the member with the object of a request, or `None` if it is this one. `target` selects among volumes of the same name.
pub async fn owner(
    ctx: &Context,
    who: &Caller,
    subject: &Subject,
    target: Option<&str>,
) -> Result<Option<OtherMember>> {
    // The owner would reveal whether the object exists.
    match (subject.kind, target) {
        _ if !who.may(Action::View, Entity::Project(&subject.project)) => Ok(None),
        (Kind::Instance, _) => owned::instance_owner(ctx, &subject.project, &subject.name).await,
        (_, Some(target)) => lookup::by_target(ctx, target).await,
        (Kind::Volume, None) => volumes::volume_owner(ctx, volume_of(who, subject)).await,
        (Kind::Database, None) => Ok(None),
    }
}

fn volume_of<'a>(who: &'a Caller, subject: &'a Subject) -> volumes::NamedVolume<'a> {
    let Subject { project, pool, name, .. } = subject;
    volumes::NamedVolume { who, project, pool, kind: CUSTOM, name }
}

/// Describes an operation on an object.
fn task(description: &str, subject: &Subject) -> NewOperation {
    let Subject { kind, project, name, .. } = subject;
    let instance = ("instances".to_owned(), vec![instance_url(project, name)]);
    NewOperation {
        description: description.to_owned(),
        resources: (*kind == Kind::Instance).then_some(instance).into_iter().collect(),
        project: Some(project.clone()).filter(|project| !project.is_empty()),
        may_cancel: true,
    }
}

/// Shows the present step of an operation.
fn report(progress: &Progress, step: impl Into<String>) {
    progress.update_metadata(Metadata::from_iter([(PROGRESS.to_owned(), step.into().into())]));
}

/// Publishes an event about a backup.
fn announce(ctx: &Context, who: &Caller, event: &str, source: String, subject: &Subject) {
    let context = Some(Metadata::from_iter([
        ("type".to_owned(), subject.kind.name().into()),
        ("name".to_owned(), subject.name.as_str().into()),
    ]));

    match subject.kind {
        Kind::Database => ctx.events.lifecycle(event, source, who, context),
        _ => {
            // The history only records the source, so that names the project.
            let source = paths::with_query(&source, &[("project", &subject.project)]);
            ctx.events.lifecycle_in(&subject.project, event, source, who, context);
        }
    }
}
