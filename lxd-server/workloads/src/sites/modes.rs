//! Promotions and demotions. Each can be repeated after an interruption, and only changes the mode of one site.
//!
//! A demotion blocks all starts and stops the instances before its last round. A promotion without force only follows such
//! a demotion, so no acknowledged write is lost, and no instance runs at both sites.

use super::pass::Occasion;
use super::reports::{self, Standing, link_name, link_of};
use super::steps::{self, Step};
use super::transitions::{
    begin_demotion, begin_promotion, incomplete_copy, lead, require_handover, stand_by,
};
use super::{change_site, find_separate, mode_changed, rehearsal, routes, task, unit};
use base::clock;
use base::failpoint::reached;
use base::id::TemporaryId;
use futures::FutureExt;
use futures::future::join;
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::sites::{self, Phase, Site};
use lxd_member::db::tables::{projects as project_table, replicators};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::projects;
use shared_api::config::sites::REPLICA_CLUSTER;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::sites::{LEADER, ProjectStatePut, STANDBY};
use std::time::Duration;
use tokio::time::timeout;

/// The time for which a forced promotion waits for the other site, which is probably gone.
const FORCED_WAIT: Duration = Duration::from_secs(3);

/// A change of the replica mode of a project.
struct Change {
    ctx: Context,
    who: Caller,
    project: String,
    is_forced: bool,
    progress: Progress,
}

/// Promotes or demotes a project, or ends its replication.
pub async fn change(
    ctx: &Context,
    who: &Caller,
    project: &str,
    request: ProjectStatePut,
    is_forced: bool,
) -> Result<Operation> {
    let ProjectStatePut { replica_mode: mode, at } = request;
    let description = match mode.as_str() {
        LEADER => "Promoting project",
        STANDBY => "Demoting project",
        "" => "Ending the replication of project",
        _ => {
            return Err(Error::invalid(format_args!(
                "Invalid replica mode {mode:?}; use \"{LEADER}\", \"{STANDBY}\" or an empty text"
            )));
        }
    };
    if at.is_some() && !(is_forced && mode == LEADER) {
        return Err(Error::invalid("Only a forced promotion can return to an earlier time"));
    }
    let checked = ctx.db.read(|tx| {
        // Other projects must not prevent the answer to an emergency.
        match is_forced && sites::get(tx, project)?.is_some() || mode.is_empty() {
            true => projects::find(tx, project),
            false => find_separate(tx, project),
        }
    });
    checked.await?;

    let own = ctx.clone();
    let who = who.clone();
    let project = project.to_owned();
    ctx.operations.spawn(task(description, &project), move |progress| async move {
        let change = Change { ctx: own, who, project, is_forced, progress };
        let event = match mode.as_str() {
            LEADER => change.promote(at).boxed().await.map(|()| "project-promoted"),
            STANDBY => change.demote().boxed().await.map(|()| "project-demoted"),
            _ => change.clear().await.map(|()| "project-updated"),
        };

        let Change { ctx, who, project, .. } = &change;
        ctx.events.lifecycle_in(project, event?, paths::project(project), who, None);
        Ok(())
    })
}

impl Change {
    async fn promote(&self, at: Option<Timestamp>) -> Result<()> {
        let Self { ctx, project, progress, .. } = self;
        let before = ctx.db.write_idempotent(|tx| begin_promotion(tx, project, at)).await?;
        reached("promotion: begun");

        match before.map(|site| (site.phase, site)) {
            None => {}
            Some((Phase::Leader | Phase::Demoting(_), _)) if at.is_some() => {
                return Err(Error::invalid("Only a standby can return to an earlier time"));
            }
            Some((Phase::Leader | Phase::Demoting(_), site)) => self.lead_again(&site).await?,
            Some((Phase::Standby, site)) => self.take_over(&site, at).boxed().await?,
            Some((Phase::Promoting(earlier), site)) => {
                self.take_over(&site, at.or(earlier)).boxed().await?;
            }
        }
        reached("promotion: committed");

        let started = steps::take(ctx, project, Step::Start);
        let (started, routed) = join(started, routes::publish(ctx, project, progress)).await;
        started
            .and(routed)
            .map_err(|error| error.prefix("The project was promoted, but is incomplete"))
    }

    /// Turns a standby, which accepts no further rounds, into the leader.
    async fn take_over(&self, site: &Site, at: Option<Timestamp>) -> Result<()> {
        let Self { ctx, project, .. } = self;
        let other = self.ask().await;
        if !self.is_forced
            && let Err(reason) = require_handover(site, &other)
        {
            if site.phase == Phase::Standby {
                self.set_phase(Phase::Promoting(None), Phase::Standby).await?;
            }
            return Err(needs_force(&reason, "which may lose data"));
        }

        match steps::take(ctx, project, Step::Settle(at)).await {
            Ok(warnings) => warnings.into_iter().for_each(|text| self.warn(text)),
            // The member completes its rounds before it starts an instance.
            Err(error) if self.is_forced && at.is_none() && steps::is_outage(&error) => {}
            Err(error) => return Err(error),
        }

        if !self.is_forced
            && let Some(name) = ctx.db.read(|tx| incomplete_copy(tx, project)).await?
        {
            self.set_phase(Phase::Promoting(None), Phase::Standby).await?;
            let reason = Error::invalid(format_args!(
                "The copy \"{name}\" was changed at this site, or is incomplete"
            ));
            return Err(needs_force(&reason, "or promote the other site again"));
        }

        let generation = site.generation.max(other.as_ref().map_or(0, |other| other.generation));
        let now = clock::now();
        let warnings = ctx.db.write_idempotent(|tx| lead(tx, project, generation, at, now)).await?;
        warnings.into_iter().for_each(|text| self.warn(text));
        if other.is_ok_and(|other| other.phase.mode() == LEADER) {
            self.warn("The other site still leads, and may run the same instances; demote it");
        }
        Ok(())
    }

    /// Ends an unfinished demotion, and lets the leader prevail over a promotion of the other site.
    async fn lead_again(&self, site: &Site) -> Result<()> {
        let Self { ctx, project, .. } = self;
        let other = self.ask().await.ok();
        let rival = other.map_or(site.rival, |other| other.rival_of(site.generation));
        let rival = rival.filter(|rival| *rival >= site.generation);
        if rival.is_some() && !self.is_forced {
            let reason = Error::invalid("The other site was promoted");
            return Err(needs_force(&reason, "which gives up its changes"));
        }

        // This records the instances that a crash has ended during the demotion.
        if site.phase != Phase::Leader
            && let Err(error) = steps::take(ctx, project, Step::Stop).await
            && !steps::is_outage(&error)
        {
            return Err(error);
        }

        let change = |present: &mut Site| {
            if present.phase != site.phase {
                return Err(mode_changed());
            }
            present.generation = rival.map_or(site.generation, |rival| rival.saturating_add(1));
            present.rival = None;
            present.phase = Phase::Leader;
            Ok(())
        };
        ctx.db.write_idempotent(|tx| change_site(tx, project, change)).await
    }

    async fn demote(&self) -> Result<()> {
        let Self { ctx, project, .. } = self;
        let site = ctx.db.read(|tx| sites::get(tx, project)).await?;
        let hands_over = match site.as_ref().map(|site| (site.phase, site.generation)) {
            Some((Phase::Standby, _)) => return Ok(()),
            Some((phase @ Phase::Promoting(_), _)) => {
                return self.set_phase(phase, Phase::Standby).await;
            }
            Some((_, generation)) => self.can_hand_over(generation).await?,
            None => self.require_unused().await.map(|()| false)?,
        };

        // This round shortens the last one, during which the instances do not run.
        let former = site.map(|site| site.phase);
        if hands_over && former == Some(Phase::Leader) {
            steps::take(ctx, project, Step::Send(Occasion::Requested)).await?;
            rehearsal::ask(ctx, project).boxed().await?;
        }

        let attempt = TemporaryId::random();
        ctx.db.write_idempotent(|tx| begin_demotion(tx, project, former, attempt)).await?;
        reached("demotion: begun");
        let Err(error) = self.step_down(attempt, hands_over).boxed().await else { return Ok(()) };

        // The write fails if the demotion has taken effect after all.
        if hands_over && self.set_phase(Phase::Demoting(attempt), Phase::Leader).await.is_ok() {
            let outcome = match steps::take(ctx, project, Step::Start).await {
                Ok(_) => "The project keeps running at this site".to_owned(),
                Err(other) => format!("This site still leads, but not all instances run ({other})"),
            };
            return Err(error.prefix(outcome));
        }
        Err(error.prefix("The demotion is unfinished; repeat it"))
    }

    /// Stops the instances, sends the last round if the site `hands_over`, and makes the project a standby.
    async fn step_down(&self, attempt: TemporaryId, hands_over: bool) -> Result<()> {
        let Self { ctx, project, .. } = self;
        steps::take(ctx, project, Step::Stop).await?;
        reached("demotion: stopped");
        if hands_over {
            steps::take(ctx, project, Step::Send(Occasion::Last(attempt))).await?;
        }
        reached("demotion: sent");

        let now = clock::now();
        ctx.db.write_idempotent(|tx| stand_by(tx, project, attempt, hands_over, now)).await?;
        reached("demotion: committed");
        if !hands_over {
            self.warn(
                "Before the other site replaces any data, it is kept in snapshots named lost-DATE",
            );
        }
        Ok(())
    }

    /// Returns whether the other site takes a last round. That is not needed if it was promoted.
    async fn can_hand_over(&self, generation: u32) -> Result<bool> {
        let Self { ctx, project, .. } = self;
        if self.is_forced {
            return Ok(false);
        }

        let asked = async {
            let other = self.ask().await?;
            if other.phase.mode() == LEADER && other.generation >= generation {
                return Ok(false);
            }
            other.require_standby(generation)?;
            let replicator = ctx.db.read(|tx| replicators::of_project(tx, project)).await?;
            replicator.map(|_| true).ok_or_else(|| Error::invalid("The project has no replicator"))
        };
        asked.await.map_err(|reason| needs_force(&reason, "which sends no last round"))
    }

    /// Checks a project that has never been replicated.
    async fn require_unused(&self) -> Result<()> {
        let Self { ctx, project, .. } = self;
        let read = ctx.db.read(|tx| {
            let instances = unit::replicated_instances(tx, project)?;
            Ok((
                link_name(tx, project)?,
                instances.len() + unit::replicated_volumes(tx, project)?.len(),
            ))
        });

        match read.await? {
            (None, _) => Err(Error::invalid(format_args!(
                "Set \"{REPLICA_CLUSTER}\" of the project to the link of the leader first"
            ))),
            (_, 1..) if !self.is_forced => {
                let reason = Error::invalid("The project is not empty");
                Err(needs_force(&reason, "which stops its instances"))
            }
            _ => Ok(()),
        }
    }

    /// Makes the project an ordinary one. Nothing starts or stops.
    async fn clear(&self) -> Result<()> {
        let cleared = self.ctx.db.write_idempotent(|tx| {
            let mut found = projects::find(tx, &self.project)?;
            found.config.remove(REPLICA_CLUSTER);
            project_table::update(tx, &found)?;
            replicators::delete(tx, found.id)?;
            sites::delete(tx, found.id)
        });
        cleared.await
    }

    async fn ask(&self) -> Result<Standing> {
        let Self { ctx, project, .. } = self;
        let link = ctx.db.read(|tx| link_of(tx, project)).await?;
        let asked = reports::ask(ctx, &link, project).boxed();
        if !self.is_forced {
            return asked.await;
        }
        timeout(FORCED_WAIT, asked).await.context("ask the other site")?
    }

    async fn set_phase(&self, old: Phase, new: Phase) -> Result<()> {
        let change = |site: &mut Site| match site.phase == old {
            true => {
                site.phase = new;
                Ok(())
            }
            false => Err(mode_changed()),
        };
        self.ctx.db.write_idempotent(|tx| change_site(tx, &self.project, change)).await
    }

    fn warn(&self, text: impl Into<String>) {
        Notes::new(&self.progress).add(text.into());
    }
}

fn needs_force(reason: &Error, effect: &str) -> Error {
    Error::invalid(format_args!("{}. To continue, use --force, {effect}", reason.message))
}
