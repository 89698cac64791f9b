//! The checks of a standby before a switchover stops the instances of the leader.

use super::calls::{self, Call};
use super::steps::{self, Step};
use super::{drill, reports, routes};
use crate::instances::Rehearsal;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::sites;
use lxd_member::error::{Error, Result};

/// Returns the error with which the promotion of the other site would fail.
pub(super) async fn ask(ctx: &Context, project: &str) -> Result<()> {
    let link = ctx.db.read(|tx| reports::link_of(tx, project)).await?;
    let asked: Result<()> = calls::ask(ctx, &link, Call::Rehearse(project.to_owned()), &()).await;
    asked.map_err(|error| error.prefix("The standby is not ready"))
}

/// Checks the routes of a standby, and its instances on all members.
pub(super) async fn answer(ctx: &Context, link: &StoredLink, project: &str) -> Result<()> {
    let obstacles = ctx.db.read(|tx| {
        let (found, site) = reports::consent(tx, link, project)?;
        reports::Standing::of(&site).require_standby(site.generation)?;
        let reported = sites::overview(tx, found.id)?.routes;
        Ok(routes::obstacles(tx, project, &reported))
    });
    if let Some(first) = obstacles.await?.first() {
        return Err(Error::invalid(first));
    }
    steps::take(ctx, project, Step::Rehearse).boxed().await.map(drop)
}

/// Checks the instances that a promotion would start on this member.
pub(super) async fn check(ctx: &Context, project: &str) -> Result<()> {
    let mut rehearsal = Rehearsal::new(ctx);
    for unit in drill::units(ctx, project).await? {
        for instance in &unit.instances {
            let name = &instance.row.name;
            let checked = rehearsal.check(instance).boxed().await;
            checked.map_err(|error| {
                error.prefix(format_args!("Instance \"{name}\" would not start"))
            })?;
        }
    }
    Ok(())
}
