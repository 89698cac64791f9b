//! The steps that give existing instances their planned code, for an update and for the return to a former version.

use std::collections::BTreeMap;

use anyhow::Context as _;
use compose::{Plan, names, plan};
use reqwest::Method;
use shared_api::config::device::get;
use shared_api::instances::{
    Instance, InstanceFull, InstancePost, InstanceRebuildCheckPost, InstanceRebuildPost,
    PlannedRebuild, RebuildRestart,
};
use shared_api::paths;

use super::changes::{self, Change};
use super::stages::{self, Service, Stage, Step, Way};
use super::{edits, selection};
use crate::commands::compose::power::{self, Goal, Grace, Phase, Start, WaitOptions};
use crate::commands::compose::site::Found;
use crate::commands::compose::stack::{Stack, name, service, together};
use crate::commands::compose::{copies, images, listeners, network, routes};
use crate::context;

/// A change of services whose instances and volumes exist.
pub(super) struct Rollout<'a> {
    pub(super) stack: &'a Stack,
    pub(super) found: &'a Found,
    /// Each step follows those that it depends on.
    pub(super) steps: &'a [Step<'a>],
    /// The result of [`changed`], whose access rules the routes get before its code runs.
    pub(super) planned: &'a [plan::Instance],
    /// The plan with the local files that the volumes receive.
    pub(super) files: Option<&'a Plan>,
    /// Whether the steps leave out some services.
    pub(super) is_partial: bool,
    /// Whether the copies without a step stay.
    pub(super) keeps_copies: bool,
    pub(super) grace: Grace,
    pub(super) waiting: &'a WaitOptions,
}

/// The extent of a check of rebuilds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    /// The settings, except for the volumes that are still missing.
    Settings,
    /// Also the room for the new files.
    All,
}

/// Returns the planned instances of the steps that change something.
pub(super) fn changed(steps: &[Step<'_>]) -> Vec<plan::Instance> {
    let changing = steps.iter().filter(|step| step.change != Change::None);
    changing.map(|step| step.planned.clone()).collect()
}

impl Rollout<'_> {
    /// Lets the members try all rebuilds and the changes that follow them, while the services still run.
    pub(super) async fn check(&self, check: Check) -> anyhow::Result<()> {
        let stack = self.stack;
        let mut by_member = BTreeMap::<_, Vec<_>>::new();
        for step in self.steps.iter().filter(|step| step.change == Change::Rebuild) {
            // The volumes of an instance that moves are on another member.
            let is_checkable = !stack.is_dry && !step.is_lost() && step.destination.is_none();
            let Some(InstanceFull { instance, .. }) = step.present.filter(|_| is_checkable) else {
                continue;
            };

            let bare = self.found.without_missing_disks(step.planned);
            let wanted = if check == Check::All { step.planned } else { &bare };
            by_member.entry(&instance.location).or_default().push(PlannedRebuild {
                name: instance.name.clone(),
                source: images::source(step.image),
                instance: Some(changes::apply(wanted, instance.clone().into())),
            });
        }

        let checks = by_member.into_values().map(async |rebuilds| {
            let url = stack.url(&paths::instance_rebuild_check(&rebuilds[0].name));
            let request =
                InstanceRebuildCheckPost { rebuilds, skip_files: check == Check::Settings };
            Box::pin(stack.client.run(Method::POST, &url, &request)).await
        });
        together(checks).await.map(drop).context("The update would fail, so no service was stopped")
    }

    /// Changes and starts the instances. `conclude` runs when all have their planned settings, before the last starts.
    pub(super) async fn run(
        &self,
        conclude: impl AsyncFn() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let Self { stack, found, steps, .. } = *self;
        let stages = stages::arrange(steps, &found.instances);
        for (number, stage) in stages.iter().enumerate() {
            self.change(stage, number == 0).await?;
            if number + 1 == stages.len() {
                conclude().await?;
            }
            if let Some(plan) = self.files.filter(|_| number == 0) {
                edits::apply(stack, found, plan).await?;
            }

            self.start(stage).await?;
            for service in &stage.replaced {
                Box::pin(self.replace(service)).await?;
            }
        }

        Box::pin(self.remove_surplus()).await?;
        let lost = steps.iter().filter_map(|step| step.present).find(|full| copies::is_lost(full));
        lost.map_or(Ok(()), |instance| Err(copies::lost(instance)))
    }

    /// Stops and rebuilds the batch of a stage. The first one also adjusts the instances of all others.
    async fn change(&self, stage: &Stage<'_>, is_first: bool) -> anyhow::Result<()> {
        let Self { stack, found, steps, .. } = *self;
        let stopping =
            Vec::from_iter(stage.batch.iter().filter(|service| service.way == Way::Stop));
        if !stopping.is_empty() {
            let names = Vec::from_iter(stopping.iter().map(|service| service.label())).join(", ");
            stack.report(format_args!("Updating {names}")).await?;
        }

        let stopped = Vec::from_iter(stopping.iter().flat_map(|service| service.interrupted()));
        power::stop(stack, stopped.clone(), self.grace).await?;
        if let Some(plan) = self.files {
            edits::mark_replaced(stack, found, plan, &stopped).await?;
        }

        let is_due = |step: &&Step<'_>| match step.change {
            Change::Adjust => is_first,
            Change::Rebuild => {
                stopping.iter().any(|service| service.label() == step.planned.service)
            }
            Change::None | Change::Create => false,
        };
        let due = steps.iter().filter(is_due).filter(|step| !step.is_lost());
        together(due.map(|step| self.change_stopped(step))).await?;

        if self.is_partial {
            let names = Vec::from_iter(steps.iter().map(|step| step.planned.name.as_str()));
            selection::separate(stack, &names).await?;
        }
        let is_unchanged = !self.is_partial
            && found.instances.len() == steps.len()
            && steps.iter().all(|step| step.change == Change::None);
        let instances = match is_unchanged {
            true => &found.instances,
            false => &stack.instances().await?,
        };
        network::publish_ports_of(stack, instances).await?;
        routes::apply_during(stack, instances, self.planned).await
    }

    /// Starts the batch of a stage, and waits until it is ready.
    async fn start(&self, stage: &Stage<'_>) -> anyhow::Result<()> {
        let stack = self.stack;
        let steps =
            stage.batch.iter().flat_map(|service| service.steps).filter(|step| !step.is_lost());
        let steps = Vec::from_iter(steps);
        if steps.is_empty() {
            return Ok(());
        }

        if !stack.is_dry {
            if steps.iter().any(|step| step.change >= Change::Rebuild) {
                stack.report("Starting the services").await?;
            }
            let names = steps.iter().map(|step| step.planned.name.as_str()).collect();
            return Start::new(names, Goal::Settled, self.waiting).run(stack).await;
        }

        let stopped = Vec::from_iter(stage.batch.iter().flat_map(Service::interrupted));
        let is_up = |instance: &InstanceFull| {
            !stopped.contains(&instance)
                && (Phase::of(instance).is_running() || Phase::of(instance) == Phase::Completed)
        };
        for step in steps {
            let is_scheduled = shared_api::config::scheduled::of(&step.planned.config).is_some();
            if !is_scheduled && !step.present.is_some_and(is_up) {
                stack.announce(format_args!("start {}", step.label())).await?;
            }
        }
        Ok(())
    }

    /// Gives a running service its new code.
    async fn replace(&self, service: &Service<'_>) -> anyhow::Result<()> {
        let stack = self.stack;
        let first = &service.steps[0];
        if let Some(obstacle) = &service.obstacle {
            stack
                .ui
                .remark(format_args!("{} stops first, because it {obstacle}", service.label()))?;
        }

        match service.way {
            Way::StandIn => Box::pin(self.replace_with_stand_in(first, service.follows)).await,
            Way::Roll => Box::pin(self.roll(service)).await,
            Way::Swap | Way::Stop | Way::Stay => {
                stack.report(format_args!("Updating {}", service.label())).await?;
                self.renew(first, service.follows).await
            }
        }
    }

    /// Renews one copy at a time. The serving ones come last, so a broken version never takes the last one down.
    async fn roll(&self, service: &Service<'_>) -> anyhow::Result<()> {
        let stack = self.stack;
        let mut steps = Vec::new();
        for step in service.steps.iter().filter(|step| !step.is_lost()) {
            let serves = match step.present.filter(|present| Phase::of(present) == Phase::Ready) {
                Some(present) => {
                    let ports = routes::ports(&present.instance.config);
                    listeners::closed(stack, name(present), &ports).await?.is_none()
                }
                None => false,
            };
            steps.push((serves && (service.follows || step.change == Change::Rebuild), step));
        }
        steps.sort_by_key(|(goes_down, _)| *goes_down);

        // The other copies are on offline members.
        if let [(true, only)] = steps[..] {
            return Box::pin(self.replace_with_stand_in(only, service.follows)).await;
        }

        for (number, (_, step)) in (1..).zip(&steps) {
            let name = service.label();
            let count = steps.len();
            stack.report(format_args!("Updating copy {number} of {count} of {name}")).await?;

            let Err(error) = self.renew(step, service.follows).await else { continue };
            // A copy without a health check would otherwise keep getting requests.
            let has_run = step.present.is_some_and(|present| Phase::of(present).is_running());
            if error.is::<power::Failed>() && (step.change >= Change::Rebuild || !has_run) {
                let all = stack.instances().await?;
                let broken = all.iter().filter(|full| full.instance.name == step.planned.name);
                power::stop(stack, broken.collect(), self.grace).await?;
            }
            return Err(error);
        }
        Ok(())
    }

    /// Gives one instance its new code with the shortest interruption, and waits until it serves.
    pub(super) async fn renew(&self, step: &Step<'_>, restarts: bool) -> anyhow::Result<()> {
        let stack = self.stack;
        let planned = step.planned;
        let mut start = self.start_of(planned);
        let running = step.present.filter(|present| Phase::of(present).is_running());

        match (step.change, running) {
            (Change::Rebuild, Some(present)) if step.destination.is_none() => {
                let swap = Box::pin(self.swap(step, present));
                stack.change(format_args!("rebuild and restart {}", step.label()), swap).await?;
                start.has_begun = true;
            }
            (Change::Rebuild, _) => {
                power::stop(stack, Vec::from_iter(step.present), self.grace).await?;
                Box::pin(self.change_stopped(step)).await?;
            }
            (_, Some(_)) if restarts => start.repeated.push(&planned.name),
            _ => {}
        }

        if stack.is_dry {
            let verb = if start.repeated.is_empty() { "start" } else { "restart" };
            let stays = running.is_some() && step.change != Change::Rebuild && !restarts;
            if !start.has_begun && !stays {
                stack.announce(format_args!("{verb} {}", step.label())).await?;
            }
            return Ok(());
        }

        let recorded = step.present.and_then(|full| get(&full.instance.config, names::ROUTES));
        if recorded != get(&planned.config, names::ROUTES) {
            routes::apply_during(stack, &stack.instances().await?, self.planned).await?;
        }
        start.run(stack).await
    }

    /// Returns a start that also waits for the ports of an instance's routes.
    pub(super) fn start_of<'b>(&'b self, planned: &'b plan::Instance) -> Start<'b> {
        Start {
            ports: planned.routes.iter().map(|route| route.port).collect(),
            grace: self.grace,
            ..Start::new(vec![&planned.name], Goal::Settled, self.waiting)
        }
    }

    /// Lets the member create the new files of a running instance, and then stop, change and start it.
    async fn swap(&self, step: &Step<'_>, present: &InstanceFull) -> anyhow::Result<()> {
        let stack = self.stack;
        let url = stack.url(&paths::instance(name(present)));
        let latest: Instance = stack.client.get_tagged(&url).await?.value;
        let restart = RebuildRestart {
            timeout: self.grace.of(present),
            instance: Some(changes::apply(step.planned, latest.into())),
        };

        let request =
            InstanceRebuildPost { source: images::source(step.image), restart: Some(restart) };
        let url = stack.url(&paths::instance_rebuild(name(present)));
        stack.client.run(Method::POST, &url, &request).await.map(drop)
    }

    /// Adjusts an instance, or rebuilds a stopped one.
    async fn change_stopped(&self, step: &Step<'_>) -> anyhow::Result<()> {
        let stack = self.stack;
        let Step { planned, .. } = step;
        let edit = stack.edit(&planned.name, |instance| changes::apply(planned, instance));
        if step.change == Change::Adjust {
            return stack.change(format_args!("adjust {}", step.label()), edit).await.map(drop);
        }

        if let Some(member) = step.destination {
            let name = planned.name.clone();
            let url =
                stack.client.in_project(&paths::instance(&name), &context::target(Some(member)));
            let request = InstancePost { name, migration: true, ..InstancePost::default() };
            let moved = stack.client.run(Method::POST, &url, &request);
            stack.change(format_args!("move {} to {member}", step.label()), moved).await?;
        }

        // Until its keys change too, a repeated command still finds the instance outdated.
        let request = InstanceRebuildPost { source: images::source(step.image), restart: None };
        let url = stack.url(&paths::instance_rebuild(&planned.name));
        let rebuild = Box::pin(async {
            stack.client.run(Method::POST, &url, &request).await?;
            edit.await
        });
        stack.change(format_args!("rebuild {}", step.label()), rebuild).await.map(drop)
    }

    /// Deletes the further copies and the stand-ins of interrupted updates, once a planned instance serves instead.
    async fn remove_surplus(&self) -> anyhow::Result<()> {
        let Self { stack, found, steps, .. } = *self;
        let heir = |full: &InstanceFull| {
            let is_temporary =
                copies::is_stand_in(full) || copies::is_copy(full) && !self.keeps_copies;
            let is_planned = steps.iter().any(|step| step.planned.name == name(full));
            let mut own = steps.iter().filter(|step| step.planned.service == service(full));
            own.find(|step| !step.is_lost()).filter(|_| is_temporary && !is_planned)
        };
        if !found.instances.iter().any(|full| heir(full).is_some()) {
            return Ok(());
        }

        for full in &stack.instances().await? {
            let Some(heir) = heir(full) else { continue };
            if !stack.is_dry {
                self.start_of(heir.planned).run(stack).await?;
            }
            copies::dismiss(stack, full, self.planned, self.grace).await?;
        }
        copies::delete_groups(stack).await
    }
}
