//! `lxc compose up`
//!
//! Each step compares the server with the plan, so the command continues after an interruption.

mod changes;
mod volumes;

use anyhow::Context as _;
use compose::plan::{self, Pull, Role};
use compose::{Loaded, Plan, Site, names};
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use shared_api::config::device;
use shared_api::instances::{
    InstanceFull, InstancePut, InstanceRebuildCheckPost, InstanceRebuildPost, InstancesPost,
    PlannedRebuild,
};
use shared_api::placement::PlacementGroupsPost;
use shared_api::projects::DEFAULT;
use shared_api::{extensions, paths};

use super::images::{self, Images};
use super::power::{self, Phase, WaitOptions};
use super::site::{self, Found, Settings};
use super::stack::{Stack, UNPROVEN, UPDATING, member, service};
use super::{Choice, network, snapshots, warn};
use crate::clock;
use crate::context::{self, Context};
use changes::Change;

/// The time in which a repeated command relies on the snapshot of an interrupted one. The services may keep writing.
const RESUMPTION: SignedDuration = SignedDuration::from_hours(1);
/// The key of the placement group with the name of the snapshot of the last update.
const SNAPSHOT: &str = "user.compose.snapshot";

/// Create, update and start the services
///
/// The command pulls missing images, and returns when all services are healthy, running or completed. Before it changes
/// existing services, it takes a snapshot of the stack with its volumes. The stack remembers --address, --policy and
/// --storage.
#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    settings: Settings,
    /// Accepted for compatibility with Docker; services always run in the background
    #[arg(short, long, alias = "wait")]
    detach: bool,
    /// Show the steps without taking them
    #[arg(long)]
    dry_run: bool,
    /// Also rebuild the unchanged services, and repeat the completed ones
    #[arg(long)]
    force_recreate: bool,
    /// Update without a snapshot, and so without a way to roll back
    #[arg(long)]
    no_snapshot: bool,
    /// Delete the instances of removed services, instead of stopping them
    #[arg(long)]
    remove_orphans: bool,
    /// Cluster member for a new stack
    #[arg(long, value_name = "member")]
    target: Option<String>,
    #[command(flatten)]
    waiting: WaitOptions,
}

/// The inputs of the steps.
struct Up<'a> {
    arguments: &'a Arguments,
    stack: &'a Stack,
    found: &'a Found,
    site: &'a Site,
    plan: &'a Plan,
    images: Images,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let loaded = choice.load(ctx)?;
    site::check(&loaded)?;

    let mut stack = choice.stack(ctx, &loaded.stack.name).await?;
    stack.is_dry = arguments.dry_run;
    stack.client.require(extensions::PROJECT_BOUNDARY, "lxc compose up").await?;

    let found = Found::read(&stack).await?;
    let site = site::survey(&stack, &found, &arguments.settings).await?;
    let plan = Plan::new(&loaded, &site)?;
    site::check_names(&stack, &found, &site, &plan).await?;
    warn(ctx, &plan.warnings)?;

    stack.create_project().await?;
    let images = images::fetch(ctx, &stack, &plan, Pull::Missing).await?;

    let up = Up {
        arguments: &arguments,
        stack: &stack,
        found: &found,
        site: &site,
        plan: &plan,
        images,
    };
    up.prepare().await?;
    up.update(&loaded).await?;
    up.start().await
}

impl Up<'_> {
    /// Creates the objects that the instances need. An address that is in use fails before any service changes.
    async fn prepare(&self) -> anyhow::Result<()> {
        let Self { stack, site, .. } = self;
        if self.found.group.is_none() {
            let name = names::project(&stack.name);
            let config = stack.marked(&name, Plan::group());
            let request = PlacementGroupsPost { name, config, description: stack.description() };
            let url = stack.url(paths::PLACEMENT_GROUPS);
            stack
                .create(format_args!("create placement group {}", request.name), &url, &request)
                .await?;
        }

        if site.network == network::own_name(stack) {
            network::create(stack).await?;
        }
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

    /// Makes the instances, their volumes and their ports match the plan.
    async fn update(&self, loaded: &Loaded) -> anyhow::Result<()> {
        let Self { stack, found, plan, .. } = self;
        let is_orphan = |one: &&InstanceFull| {
            let is_planned = plan.instances.iter().any(|planned| planned.name == one.instance.name);
            !is_planned && !loaded.disabled.iter().any(|name| name == service(one))
        };
        let orphans = Vec::from_iter(found.instances.iter().filter(is_orphan));

        let rebuilds = plan.instances.iter().any(|planned| self.change(planned) >= Change::Rebuild);
        let takes_snapshot = rebuilds && !self.arguments.no_snapshot && !self.is_resumed();
        if takes_snapshot {
            let name = snapshots::take(stack, &found.instances).await?;
            stack.record(SNAPSHOT, &name).await?;
            stack.record(UPDATING, &clock::now().to_string()).await?;
        }

        // These steps need room, so they precede the first stop.
        self.create().await?;
        if let Err(error) = self.check_rebuilds().await {
            // The services keep writing, so the next attempt needs a new snapshot, unless that would contain new ones.
            let adds = plan.instances.iter().any(|planned| self.change(planned) == Change::Create);
            if takes_snapshot && !adds {
                // A full disk can also prevent this record.
                let _ = stack.record(UPDATING, "").await;
            }
            return Err(error);
        }
        if rebuilds {
            stack.record(UNPROVEN, "true").await?;
        }

        // Orphans stop first, because other services may need their ports.
        power::stop(stack, orphans.clone()).await?;
        for orphan in orphans {
            match self.arguments.remove_orphans {
                true => stack.delete_instance(orphan).await?,
                false => stack.retire(orphan).await?,
            }
        }

        power::stop(stack, self.interrupted()).await?;
        for planned in &plan.instances {
            self.bring_up_to_date(planned).await?;
        }

        network::publish(stack).await?;
        network::release(stack, &self.site.network, self.site.address).await?;
        stack.record(UPDATING, "").await?;
        volumes::prune(stack, plan).await
    }

    /// Returns whether the command continues a recent update. A second snapshot would record the middle of that one.
    fn is_resumed(&self) -> bool {
        let recorded = self.found.group.as_ref().and_then(|group| group.config.get(UPDATING));
        let begun = recorded.and_then(|time| time.parse::<Timestamp>().ok());
        let is_recent = |time: Timestamp| clock::now().duration_since(time) < RESUMPTION;

        // The user may have deleted the snapshot to make room.
        let taken = self.found.group.as_ref().and_then(|group| group.config.get(SNAPSHOT));
        let all = snapshots::list(&self.found.instances);
        let exists = |name: &String| all.values().any(|snapshot| snapshot.name == name);
        begun.is_some_and(is_recent) && taken.is_none_or(exists)
    }

    /// Lets the member try all rebuilds and the changes that follow them, while the services still run.
    async fn check_rebuilds(&self) -> anyhow::Result<()> {
        let Self { stack, found, plan, .. } = self;
        let rebuilt =
            plan.instances.iter().filter(|instance| self.change(instance) == Change::Rebuild);
        let rebuilds = Vec::from_iter(rebuilt.filter_map(|planned| {
            let present = found.instance(&planned.name)?.instance.clone();
            Some(PlannedRebuild {
                name: planned.name.clone(),
                source: images::source(self.images.get(&planned.image)),
                instance: Some(changes::apply(planned, present.into())),
            })
        }));
        let Some(first) = rebuilds.first().filter(|_| !stack.is_dry) else { return Ok(()) };

        let url = stack.url(&paths::instance_rebuild_check(&first.name));
        let request = InstanceRebuildCheckPost { rebuilds };
        let checked = Box::pin(stack.client.run(Method::POST, &url, &request)).await;
        checked.map(drop).context("The update would fail, so no service was stopped")
    }

    async fn start(&self) -> anyhow::Result<()> {
        let Self { stack, plan, .. } = self;
        if !stack.is_dry {
            let names = Vec::from_iter(plan.instances.iter().map(|planned| planned.name.as_str()));
            power::start(stack, &names, &self.arguments.waiting).await?;
            stack.record(UNPROVEN, "").await?;

            let place =
                self.site.address.map(|address| format!(" at {address}")).unwrap_or_default();
            return Ok(stack.ui.note(format_args!(
                "Stack {} is up{place} in project {}",
                stack.name,
                stack.client.project()
            ))?);
        }

        let interrupted = self.interrupted();
        let is_up = |one: &InstanceFull| {
            !interrupted.contains(&one)
                && (Phase::of(one).is_running() || Phase::of(one) == Phase::Completed)
        };
        for planned in plan
            .instances
            .iter()
            .filter(|planned| !self.found.instance(&planned.name).is_some_and(is_up))
        {
            stack.change(format_args!("start {}", planned.service), async { Ok(()) }).await?;
        }
        Ok(())
    }

    fn change(&self, planned: &plan::Instance) -> Change {
        match self.found.instance(&planned.name) {
            None => Change::Create,
            Some(_) if self.arguments.force_recreate => Change::Rebuild,
            Some(one) => changes::compare(planned, &one.instance, self.images.get(&planned.image)),
        }
    }

    /// Returns the instances that are rebuilt, and those that restart with them.
    fn interrupted(&self) -> Vec<&InstanceFull> {
        let all = &self.plan.instances;
        let is_rebuilt = |name: &String| {
            all.iter().any(|one| one.name == *name && self.change(one) == Change::Rebuild)
        };
        let is_interrupted = |one: &&plan::Instance| {
            is_rebuilt(&one.name)
                || one.dependencies.iter().any(|(name, how)| how.restart.0 && is_rebuilt(name))
        };
        all.iter()
            .filter(is_interrupted)
            .filter_map(|planned| self.found.instance(&planned.name))
            .collect()
    }

    /// Creates the missing volumes and instances.
    async fn create(&self) -> anyhow::Result<()> {
        let Self { stack, found, site, plan, .. } = self;
        let mut missing =
            plan.instances.iter().filter(|planned| self.change(planned) == Change::Create);

        // The cluster chooses the member for the first instance, which gets its volumes when they exist there.
        let pioneer = if found.instances.is_empty() { missing.next() } else { None };
        if let Some(planned) = pioneer {
            let mut bare = planned.clone();
            for (name, pool, volume) in device::volumes(&planned.devices) {
                if found.volume(pool, volume).is_none() {
                    bare.devices.remove(name);
                }
            }

            let present = plan
                .volumes
                .keys()
                .find_map(|name| member(&found.volume(&site.pool, name)?.location));
            self.create_instance(&bare, present.or(self.arguments.target.as_deref())).await?;
        }

        let location =
            stack.instances().await?.pop().map(|one| one.instance.location).unwrap_or_default();
        for (name, volume) in &plan.volumes {
            match (found.volume(&site.pool, name), volume.role == Role::External) {
                (None, false) => {
                    volumes::create(stack, &site.pool, member(&location), name, volume).await?;
                }
                (Some(present), true) if stack.owns(name, &present.config) => {
                    volumes::release(stack, present).await?;
                }
                _ => {}
            }
        }

        if let Some(planned) = pioneer.filter(|_| !stack.is_dry) {
            stack.edit(&planned.name, |instance| changes::apply(planned, instance)).await?;
        }
        for planned in missing {
            self.create_instance(planned, None).await?;
        }
        Ok(())
    }

    async fn create_instance(
        &self,
        planned: &plan::Instance,
        target: Option<&str>,
    ) -> anyhow::Result<()> {
        let empty =
            InstancePut { profiles: Some(vec![DEFAULT.to_owned()]), ..InstancePut::default() };
        let request = InstancesPost {
            instance: changes::apply(planned, empty),
            name: planned.name.clone(),
            source: images::source(self.images.get(&planned.image)),
            ..InstancesPost::default()
        };

        let url = self.stack.client.in_project(paths::INSTANCES, &context::target(target));
        let create = self.stack.client.run(Method::POST, &url, &request);
        self.stack.change(format_args!("create {}", planned.service), create).await.map(drop)
    }

    async fn bring_up_to_date(&self, planned: &plan::Instance) -> anyhow::Result<()> {
        let stack = self.stack;
        let edit = stack.edit(&planned.name, |instance| changes::apply(planned, instance));

        match self.change(planned) {
            Change::None | Change::Create => None,
            Change::Adjust => {
                stack.change(format_args!("adjust {}", planned.service), edit).await?
            }
            // Until its keys change too, a repeated command still finds the instance outdated.
            Change::Rebuild => {
                let request =
                    InstanceRebuildPost { source: images::source(self.images.get(&planned.image)) };
                let url = stack.url(&paths::instance_rebuild(&planned.name));
                let rebuild = Box::pin(async {
                    stack.client.run(Method::POST, &url, &request).await?;
                    edit.await
                });
                stack.change(format_args!("rebuild {}", planned.service), rebuild).await?
            }
        };
        Ok(())
    }
}
