//! The return of services to the images, settings and local files that they had before. Their data stays as it is.

use compose::model::{Condition, Dependency};
use compose::names;
use compose::plan::{self, Pull, Route};
use compose::scalars::Flag;
use shared_api::config::device::get;
use shared_api::config::stack::DEVICES;
use shared_api::config::{Devices, Map, dependencies, placement, protect, separation};
use shared_api::images::Image;
use shared_api::instances::InstanceFull;

use super::changes::{self, Change, KEYS, RESTARTS_WITH};
use super::rollout::{self, Check, Rollout};
use super::stages::Step;
use crate::commands::compose::power::{Grace, Phase, WaitOptions};
use crate::commands::compose::site::Found;
use crate::commands::compose::stack::{Stack, name, service};
use crate::commands::compose::{copies, images, routes};
use crate::error::ErrorWithHint;

/// A version of an instance.
pub(in crate::commands::compose) struct Version {
    planned: plan::Instance,
    /// `None` if the instance keeps its present version.
    image: Option<Image>,
}

/// A return of instances to their versions.
pub(in crate::commands::compose) struct Return<'a> {
    pub(in crate::commands::compose) versions: Vec<Version>,
    /// Whether the other services and copies stay as they are.
    pub(in crate::commands::compose) is_partial: bool,
    pub(in crate::commands::compose) waiting: &'a WaitOptions,
}

impl Version {
    /// Returns the version that an instance has.
    pub(in crate::commands::compose) fn present(full: &InstanceFull) -> Self {
        Self { planned: planned(full, &full.instance.config, &full.instance.devices), image: None }
    }

    /// Returns the version of an instance with these former settings. Fails if its image is missing.
    pub(in crate::commands::compose) async fn former(
        stack: &Stack,
        full: &InstanceFull,
        config: &Map,
        devices: &Devices,
    ) -> anyhow::Result<Self> {
        let planned = planned(full, config, devices);
        let digest = get(config, "image.oci.digest").unwrap_or_default();
        let Some(image) = images::with_digest(stack, digest).await? else {
            return Err(ErrorWithHint {
                text: format!("The former image of {} is no longer stored", service(full)),
                hint: format!(
                    "Name it in the files, and run lxc compose up. It was {} with the digest {digest}.",
                    planned.image
                ),
            }
            .into());
        };
        Ok(Self { planned, image: Some(image) })
    }

    /// Returns the work that gives an instance this version. `all` are the instances of the stack.
    pub(super) fn change(&self, present: &InstanceFull, all: &[InstanceFull]) -> Change {
        let image = self.image.as_ref().filter(|_| !has_done_its_work(present, all));
        image.map_or(Change::None, |image| {
            changes::compare(&self.planned, &present.instance, get(&image.properties, "oci.digest"))
        })
    }
}

impl Return<'_> {
    /// Checks that the members could rebuild the instances.
    pub(in crate::commands::compose) async fn check(&self, stack: &Stack) -> anyhow::Result<()> {
        let found = Found::read(stack).await?;
        self.rollout(stack, &found, &self.steps(&found), &[]).check(Check::All).await
    }

    /// Changes and starts the instances, in the same ways as an update.
    pub(in crate::commands::compose) async fn run(
        mut self,
        stack: &Stack,
        conclude: impl AsyncFn() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let found = Found::read(stack).await?;
        for Version { planned, .. } in self.versions.iter_mut().filter(|_| self.is_partial) {
            // The other services keep their rules, which need both sides.
            let present = found.instance(&planned.name).map(|full| &full.instance.config);
            planned.config.remove(separation::BLOCKED);
            let blocked = present.and_then(|config| config.get_key_value(separation::BLOCKED));
            planned.config.extend(blocked.map(|(key, list)| (key.clone(), list.clone())));
        }

        let steps = self.steps(&found);
        let planned = rollout::changed(&steps);
        routes::protect(stack, &planned).await?;
        Box::pin(self.rollout(stack, &found, &steps, &planned).run(conclude)).await
    }

    fn rollout<'a>(
        &'a self,
        stack: &'a Stack,
        found: &'a Found,
        steps: &'a [Step<'a>],
        planned: &'a [plan::Instance],
    ) -> Rollout<'a> {
        Rollout {
            stack,
            found,
            steps,
            planned,
            files: None,
            is_partial: self.is_partial,
            keeps_copies: self.is_partial,
            grace: Grace::default(),
            waiting: self.waiting,
        }
    }

    /// Returns the steps, each after those that it depends on.
    fn steps<'a>(&'a self, found: &'a Found) -> Vec<Step<'a>> {
        let mut rest = Vec::from_iter(self.versions.iter().filter_map(|version| {
            let Version { planned, image } = version;
            let present = found.instance(&planned.name)?;
            let change = version.change(present, &found.instances);
            Some(Step {
                planned,
                present: Some(present),
                image: image.as_ref(),
                change,
                destination: None,
            })
        }));
        rest.sort_by_key(|step| (&step.planned.service, copies::number(&step.planned.config)));

        let mut sorted = Vec::new();
        while !rest.is_empty() {
            let waiting = Vec::from_iter(rest.iter().map(|step| step.planned.name.as_str()));
            let count = sorted.len();
            sorted.extend(rest.extract_if(.., |step| {
                !step.planned.dependencies.keys().any(|other| waiting.contains(&other.as_str()))
            }));

            // The versions of different files can form a cycle.
            if sorted.len() == count {
                sorted.append(&mut rest);
            }
        }
        sorted
    }
}

/// Returns whether an instance is a completed job that others wait for. A former migration must not run on newer data.
fn has_done_its_work(job: &InstanceFull, all: &[InstanceFull]) -> bool {
    let mut needed = all.iter().flat_map(|full| dependencies::of(&full.instance.config));
    Phase::of(job) == Phase::Completed
        && needed.any(|awaited| {
            awaited.name == name(job) && awaited.condition == dependencies::Condition::Completed
        })
}

/// Returns the settings that have come from the files. The instance keeps its protection and its place.
fn planned(full: &InstanceFull, config: &Map, devices: &Devices) -> plan::Instance {
    let of_files = |config: &Map| {
        let keys = changes::recorded(config, KEYS);
        Map::from_iter(config.clone().into_iter().filter(|(key, _)| keys.contains(key)))
    };
    let stays = |key: &str| {
        [placement::GROUP, names::COPY].contains(&key) || protect::is_protection_key(key)
    };
    let mut own = of_files(config);
    own.retain(|key, _| !stays(key));
    own.extend(of_files(&full.instance.config).into_iter().filter(|(key, _)| stays(key)));

    let names = changes::recorded(config, DEVICES);
    let leading = changes::recorded(config, RESTARTS_WITH);
    let dependency = |dependencies::Dependency { name, condition }| {
        let condition = match condition {
            dependencies::Condition::Started => Condition::Started,
            dependencies::Condition::Healthy => Condition::Healthy,
            dependencies::Condition::Completed => Condition::Completed,
        };
        let restart = Flag(leading.contains(&name));
        (name, Dependency { condition, required: Flag(true), restart })
    };

    plan::Instance {
        name: name(full).to_owned(),
        service: service(full).to_owned(),
        image: images::named_in(config).unwrap_or_default(),
        pull: Pull::Never,
        build: None,
        architecture: None,
        routes: Route::recorded(&own),
        config: own,
        devices: devices.clone().into_iter().filter(|(name, _)| names.contains(name)).collect(),
        dependencies: dependencies::of(config).into_iter().map(dependency).collect(),
    }
}
