//! `lxc compose up`
//!
//! Each step compares the server with the plan, so the command continues after an interruption.

pub(super) mod changes;
mod create;
mod edits;
mod failure;
mod former;
mod rollout;
mod safeguards;
mod selection;
mod stages;
mod stand_ins;
mod volumes;

use anyhow::{bail, ensure};
use compose::plan::{self, Pull};
use compose::{Loaded, Plan, Site, names};
use shared_api::config::device::get;
use shared_api::config::project::is_restricted;
use shared_api::extensions;
use shared_api::instances::InstanceFull;

use super::build::{BuildOptions, Builds};
use super::images::{self, Images};
use super::power::{self, Grace, WaitOptions};
use super::site::{self, Found, Settings};
use super::stack::{MIXED, Stack, UNPROVEN, is_one_off, is_retired, member, name};
use super::{Choice, copies, lock, network, one_offs, origin, routes, warn};
use crate::context::Context;
use changes::Change;
pub(super) use edits::restore_records;
pub(super) use former::{Return, Version};
use rollout::Rollout;
pub(super) use selection::unblock;
use stages::Step;

/// Create, update and start the services
///
/// The command pulls or builds missing images, and returns when all services are healthy, running or completed. Before it changes
/// existing services, it takes a snapshot of the stack with its volumes. A service with a route and without data keeps
/// serving until its new version is healthy. The stack remembers --address, --host-paths, --policy and --storage.
#[derive(clap::Args, Default)]
pub(super) struct Arguments {
    /// Names of the services, instead of all; those that they depend on are included
    #[arg(value_name = "service", conflicts_with_all = ["address", "host_paths", "policy"])]
    services: Vec<String>,
    #[command(flatten)]
    settings: Settings,
    /// Apply these files to a stack that belongs to another directory, and move it here
    #[arg(long)]
    adopt: bool,
    #[command(flatten)]
    building: BuildOptions,
    /// Accepted for compatibility with Docker; services always run in the background
    #[arg(short, long, alias = "wait")]
    detach: bool,
    /// Show the steps without taking them
    #[arg(long)]
    dry_run: bool,
    /// Also rebuild the unchanged services, and repeat the completed ones
    #[arg(long)]
    force_recreate: bool,
    /// Leave out the services that the named ones depend on
    #[arg(long)]
    no_deps: bool,
    /// Leave existing services as they are, even if their files have changed
    #[arg(long, conflicts_with = "force_recreate")]
    no_recreate: bool,
    /// Update without a snapshot, and so without a way to roll back
    #[arg(long)]
    no_snapshot: bool,
    /// Images to pull; always is like a preceding lxc compose pull
    #[arg(long, value_name = "policy", value_parser = ["always", "missing"], default_value = "missing")]
    pull: String,
    /// Delete the instances of removed services, instead of stopping them
    #[arg(long)]
    remove_orphans: bool,
    /// Return to the former code if a service fails, and keep the data
    #[arg(long)]
    rollback_on_failure: bool,
    /// Cluster member for a new stack
    #[arg(long, value_name = "member")]
    target: Option<String>,
    #[command(flatten)]
    grace: Grace,
    #[command(flatten)]
    waiting: WaitOptions,
}

impl Arguments {
    /// Returns the arguments that add a service to the stack, and change no other.
    pub(super) fn adding(service: String, no_deps: bool) -> Self {
        let services = vec![service];
        Self { services, no_deps, no_recreate: true, no_snapshot: true, ..Self::default() }
    }

    /// Returns whether the command makes all services match the files.
    fn is_complete(&self) -> bool {
        self.services.is_empty() && !self.no_recreate
    }
}

/// The inputs of the steps.
struct Up<'a> {
    arguments: &'a Arguments,
    stack: &'a Stack,
    found: &'a Found,
    site: &'a Site,
    plan: &'a Plan,
    rollout: Rollout<'a>,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let loaded = choice.load_for(ctx, &arguments.services)?;

    let mut stack = choice.stack(ctx, &loaded.stack.name).await?;
    stack.is_dry = arguments.dry_run;
    apply(ctx, &mut stack, &loaded, &arguments).await
}

/// Makes a stack match its files, and starts it.
pub(super) async fn apply(
    ctx: &Context,
    stack: &mut Stack,
    loaded: &Loaded,
    arguments: &Arguments,
) -> anyhow::Result<()> {
    stack.client.require(extensions::APPLICATION_COMMANDS, "lxc compose up").await?;

    // The lock needs the placement group, but files that cannot run must not create anything.
    if stack.group().await?.is_none() {
        survey(stack, loaded, arguments).await?;
        stack.establish(origin::keys(&loaded.directory)).await?;
    }
    lock::hold(stack, converge(ctx, stack, loaded, arguments)).await
}

/// Reads the stack, and returns the plan that fits it.
async fn survey(
    stack: &Stack,
    loaded: &Loaded,
    arguments: &Arguments,
) -> anyhow::Result<(Found, Site, Plan)> {
    let found = Found::read(stack).await?;
    let site = site::survey(stack, &found, &arguments.settings).await?;
    let plan = Plan::new(loaded, &site)?;
    if let Some(name) = arguments.services.iter().find(|name| plan.omitted.contains(name)) {
        bail!("The service \"{name}\" only works with Docker, and is left out");
    }
    if plan.instances.iter().any(plan::Instance::is_copy) {
        stack.client.require(extensions::INGRESS, "several copies of a service").await?;
    }

    site::check_names(stack, &found, &site, &plan).await?;
    routes::check(stack, &plan).await?;
    super::paths::check(stack, &found, &plan, arguments.target.as_deref()).await?;
    Ok((found, site, plan))
}

async fn converge(
    ctx: &Context,
    stack: &Stack,
    loaded: &Loaded,
    arguments: &Arguments,
) -> anyhow::Result<()> {
    if !arguments.adopt {
        origin::check(stack, &loaded.directory).await?;
    }
    let (found, site, mut plan) = survey(stack, loaded, arguments).await?;
    selection::narrow(&mut plan, &arguments.services, !arguments.no_deps);
    edits::check(stack, &found, &plan).await?;
    warn(ctx, &plan.warnings)?;

    origin::record(stack, &loaded.directory).await?;
    let occasion = if arguments.pull == "always" { Pull::Always } else { Pull::Missing };
    let target = arguments.target.as_deref();
    let builds = Builds { ctx, stack, loaded, site: &site, present: &found.instances, target };
    let images = builds.images(&mut plan, occasion, arguments.building).await?;

    let step = |planned| Step::new(planned, &found, &plan, &images, arguments);
    let steps = Vec::from_iter(plan.instances.iter().map(step));
    check_copies(stack, &steps)?;

    let rollout = Rollout {
        stack,
        found: &found,
        steps: &steps,
        planned: &rollout::changed(&steps),
        files: Some(&plan),
        is_partial: !arguments.services.is_empty(),
        keeps_copies: arguments.no_recreate,
        grace: arguments.grace,
        waiting: &arguments.waiting,
    };
    let up = Up { arguments, stack, found: &found, site: &site, plan: &plan, rollout };
    up.prepare().await?;
    Box::pin(up.update(loaded)).await?;
    up.finish().await
}

impl Up<'_> {
    /// Creates the objects that the instances need. An address that is in use fails before any service changes.
    async fn prepare(&self) -> anyhow::Result<()> {
        let Self { stack, site, .. } = self;
        network::prepare(stack, site, &self.plan.networks).await?;
        if let Some(address) = site.address {
            network::claim(stack, &site.network, address).await?;
        }
        stack
            .record(
                network::ADDRESS,
                &site.address.map(|address| address.to_string()).unwrap_or_default(),
            )
            .await
    }

    /// Makes the instances, their volumes, their ports and their routes match the plan, and starts them.
    async fn update(&self, loaded: &Loaded) -> anyhow::Result<()> {
        let Self { arguments, stack, site, .. } = self;
        let snapshot = self.begin(self.rebuilds() && !arguments.no_snapshot).await?;
        if !self.rollout.planned.is_empty() {
            routes::protect(stack, self.rollout.planned).await?;
        }
        if self.is_mixed() {
            stack.record(UNPROVEN, MIXED).await?;
        } else if self.rebuilds() && self.recorded(UNPROVEN).is_none() {
            stack.record(UNPROVEN, "true").await?;
        }

        // Orphans stop first, because other services may need their ports.
        self.remove_orphans(loaded).await?;
        let conclude = async || {
            network::release(stack, &site.network, site.address).await?;
            if self.is_mixed() {
                stack.record(UNPROVEN, "true").await?;
            }
            self.end_updating().await
        };
        match Box::pin(self.rollout.run(conclude)).await {
            Ok(()) => Ok(()),
            Err(error) => Err(Box::pin(self.fail(error, snapshot.as_deref())).await),
        }
    }

    /// Deletes the volumes and images that a return to the former code no longer needs, and reports the success.
    async fn finish(&self) -> anyhow::Result<()> {
        let Self { arguments, stack, found, plan, site, .. } = self;
        if found.own_volumes(stack).any(|volume| !plan.volumes.contains_key(&volume.name)) {
            volumes::prune(stack, plan).await?;
        }
        if stack.is_dry {
            return routes::preview(stack, &plan.instances).await;
        }

        if self.rebuilds() {
            images::prune(stack).await?;
        }
        if arguments.is_complete() || self.recorded(UNPROVEN).is_none() {
            stack.record(UNPROVEN, "").await?;
        }

        let place = site.address.map(|address| format!(" at {address}")).unwrap_or_default();
        let subject = match arguments.services.is_empty() {
            true => format!("Stack {} is", stack.name),
            false => format!("The named services of stack {} are", stack.name),
        };
        stack.ui.note(format_args!("{subject} up{place} in project {}", stack.client.project()))?;
        if plan.instances.iter().any(|planned| !planned.routes.is_empty()) {
            routes::summary(stack).await?;
        }
        Ok(())
    }

    fn rebuilds(&self) -> bool {
        self.rollout.steps.iter().any(|step| step.change >= Change::Rebuild)
    }

    /// Returns whether the services come from different files until this command has changed them all.
    fn is_mixed(&self) -> bool {
        self.arguments.is_complete() && (self.rebuilds() || self.recorded(UNPROVEN) == Some(MIXED))
    }

    /// Stops the instances of removed services, and deletes them on request. Otherwise, named services leave them alone.
    async fn remove_orphans(&self, loaded: &Loaded) -> anyhow::Result<()> {
        let Self { arguments, stack, found, .. } = self;
        if !arguments.remove_orphans && !arguments.services.is_empty() {
            return Ok(());
        }

        let known = loaded.stack.services.keys().chain(&loaded.disabled);
        let known = Vec::from_iter(known.map(|service| names::instance(service)));
        let is_orphan = |instance: &&InstanceFull| {
            !known.contains(&copies::common_name(instance))
                && !known.contains(&instance.instance.name)
                && !is_one_off(instance)
        };
        let orphans = Vec::from_iter(found.instances.iter().filter(is_orphan));
        let (stand_ins, orphans): (Vec<_>, Vec<_>) =
            orphans.into_iter().partition(|orphan| copies::is_stand_in(orphan));

        for stand_in in stand_ins {
            copies::dismiss(stack, stand_in, self.rollout.planned, arguments.grace).await?;
        }
        power::stop(stack, orphans.clone(), arguments.grace).await?;
        for orphan in &orphans {
            match arguments.remove_orphans {
                true => stack.delete_instance(orphan).await?,
                false => stack.retire(orphan).await?,
            }
        }

        if orphans.into_iter().any(copies::is_copy) {
            copies::delete_groups(stack).await?;
        }
        if arguments.remove_orphans && found.instances.iter().any(is_one_off) {
            one_offs::remove(stack, is_one_off).await?;
        }
        Ok(())
    }

    /// Returns a key that the placement group had before the command.
    fn recorded(&self, key: &str) -> Option<&str> {
        get(&self.found.group.as_ref()?.config, key)
    }
}

impl<'a> Step<'a> {
    /// Compares a planned instance with the present one.
    fn new(
        planned: &'a plan::Instance,
        found: &'a Found,
        plan: &'a Plan,
        images: &'a Images,
        arguments: &Arguments,
    ) -> Self {
        let image = images.get(&planned.image);
        let mut step =
            Self { planned, present: None, image, change: Change::Create, destination: None };
        let Some(present) = found.instance(&planned.name) else { return step };

        step.present = Some(present);
        if arguments.no_recreate && !is_retired(present) {
            return Self { change: Change::None, ..step };
        }

        let rejoins = copies::is_apart(present) && !planned.is_copy();
        let home = home(found, plan).filter(|home| rejoins && *home != present.instance.location);
        step.destination = home.and_then(member);

        // A dry run lacks the images that it would pull.
        let digest = match image {
            Some(image) => get(&image.properties, "oci.digest"),
            None => images::pinned(&present.instance, &planned.image),
        };
        step.change = match arguments.force_recreate || step.destination.is_some() {
            true => Change::Rebuild,
            false => changes::compare(planned, &present.instance, digest),
        };
        step
    }
}

/// Returns the location of the stack's group, or else that of the first copy that returns to it.
fn home<'a>(found: &'a Found, plan: &Plan) -> Option<&'a str> {
    let rejoins = |full: &&InstanceFull| {
        plan.instances.iter().any(|planned| planned.name == name(full) && !planned.is_copy())
    };
    let first = found.grouped().next().or_else(|| found.instances.iter().find(rejoins));
    first.map(|full| full.instance.location.as_str())
}

/// Rejects the copies that would have data in the volumes of their images, or cannot return to the group.
fn check_copies(stack: &Stack, steps: &[Step<'_>]) -> anyhow::Result<()> {
    let config = stack.project.as_ref().map(|project| &project.config);
    let can_move = config.is_none_or(|config| {
        !is_restricted(config) || get(config, "restricted.cluster.target") == Some("allow")
    });

    for step in steps.iter().filter(|step| step.change != Change::None) {
        let plan::Instance { name, service, .. } = step.planned;
        if let Some(obstacle) = step.planned.is_copy().then(|| step.obstacle(&[])).flatten() {
            bail!("The service {service} cannot have several copies, because it {obstacle}");
        }
        ensure!(
            can_move || step.destination.is_none(),
            "The project cannot move {name} back to the member of its stack; run lxc delete {name} --force --project {}, \
             and repeat the command",
            stack.client.project()
        );
    }
    Ok(())
}
