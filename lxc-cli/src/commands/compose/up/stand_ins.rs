//! The temporary instance that serves while that of its service is rebuilt.
//!
//! A stand-in only gets the names and routes of its service once it is healthy. From then on, it stays until another
//! instance serves, so a repeated command continues with it.

use anyhow::Context as _;
use compose::{names, plan};
use reqwest::Method;
use shared_api::config::device::{self, get};
use shared_api::config::{Effective, Map, separation, setting};
use shared_api::instances::{InstanceFull, InstancePut, InstancesPost};
use shared_api::networks::Network;
use shared_api::paths;
use shared_api::volumes::{CUSTOM, VolumeSource, VolumesPost};

use super::changes::{self, Change};
use super::rollout::Rollout;
use super::selection;
use super::stages::Step;
use crate::client::is_forbidden;
use crate::commands::compose::power::{Failed, Phase};
use crate::commands::compose::stack::{member, name, service};
use crate::commands::compose::{copies, images, routes, shared_networks};
use crate::context;

/// The value of [`names::STAND_IN`] from the moment at which a stand-in may get requests.
const SERVING: &str = "serving";

/// The failure of a stand-in, after which the instance of its service is unchanged.
#[derive(Debug, thiserror::Error)]
#[error("The new version of {0} has failed, so the service is unchanged")]
pub(super) struct Rejected(String);

impl Rollout<'_> {
    /// Lets a stand-in with the new code serve, renews the instance of the service, and deletes the stand-in.
    pub(super) async fn replace_with_stand_in(
        &self,
        step: &Step<'_>,
        restarts: bool,
    ) -> anyhow::Result<()> {
        let stack = self.stack;
        let subject = step.label();
        stack.report(format_args!("Starting the new version of {subject}")).await?;
        let own = Box::pin(self.provide_stand_in(step)).await?;

        // The stand-in of an interrupted update may have other code.
        self.dismiss_stand_ins(step, |other| name(other) != own).await?;

        stack.report(format_args!("Switching to the new version of {subject}")).await?;
        self.renew(step, restarts).await?;

        stack.report(format_args!("Finishing the update of {subject}")).await?;
        if stack.is_dry {
            return stack.announce(format_args!("stop and delete {own}")).await;
        }
        self.dismiss_stand_ins(step, |_| true).await
    }

    /// Returns the name of a stand-in that serves with the new code.
    async fn provide_stand_in(&self, step: &Step<'_>) -> anyhow::Result<String> {
        let stack = self.stack;
        let serves = |full: &InstanceFull| {
            get(&full.instance.config, names::STAND_IN) == Some(SERVING)
                && Phase::of(full).is_running()
        };
        self.dismiss_stand_ins(step, |full| !serves(full)).await?;

        let original = step.with_own_settings();
        let networks = shared_networks::visible(stack).await?;
        let serving = |name: &str| serving(&original, &stack.name, name, &networks);
        let digest = step.image.and_then(|image| get(&image.properties, "oci.digest"));
        let is_current = |full: &&InstanceFull| {
            changes::compare(&serving(name(full)), &full.instance, digest) < Change::Rebuild
        };

        let all = stack.instances().await?;
        let ready = all.iter().filter(|full| serves(full) && Phase::of(full) == Phase::Ready);
        let former = ready.filter(|full| service(full) == original.service).find(is_current);
        let own = former.map_or_else(|| unused_name(&original, &all), |full| name(full).to_owned());
        if former.is_none() {
            let mut hidden = original.stand_in(&stack.name, &own);
            hidden.config.remove(names::ROUTES);
            if let Err(error) = Box::pin(self.try_stand_in(step, &hidden)).await {
                // The first error names the cause, and the next update deletes a remaining stand-in.
                let _ = self.dismiss_stand_ins(step, |full| name(full) == own).await;
                let is_failed = error.is::<Failed>();
                return Err(if is_failed {
                    error.context(Rejected(original.service))
                } else {
                    error
                });
            }
        }

        let join = async {
            stack.edit(&own, |put| changes::apply(&serving(&own), put)).await?;
            anyhow::Ok(stack.instances().await?)
        };
        if let Some(all) = stack.change(format_args!("send requests to {own}"), join).await? {
            selection::separate(stack, &[&own]).await?;
            routes::apply_during(stack, &all, self.planned).await?;
        }
        Ok(own)
    }

    /// Creates a stand-in, and waits until it could serve.
    async fn try_stand_in(&self, step: &Step<'_>, planned: &plan::Instance) -> anyhow::Result<()> {
        let stack = self.stack;
        let present = step.present.map(|full| &full.instance);
        let location = match step.planned.files().zip(planned.files()) {
            Some((source, _)) => self.copy_files(source, planned).await?,
            None => present.map(|instance| instance.location.clone()).unwrap_or_default(),
        };

        let profiles = present.map(|instance| instance.profiles.clone());
        let request = InstancesPost {
            instance: changes::apply(planned, InstancePut { profiles, ..InstancePut::default() }),
            name: planned.name.clone(),
            source: images::source(step.image),
            ..InstancesPost::default()
        };
        let post = async |target: Option<&str>| {
            let url = stack.client.in_project(paths::INSTANCES, &context::target(target));
            stack.client.run(Method::POST, &url, &request).await
        };
        let create = async {
            match post(member(&location)).await {
                // A restricted project leaves the choice to the cluster.
                Err(error) if is_forbidden(&error) => post(None).await,
                created => created,
            }
        };
        if stack.change(format_args!("create {}", planned.name), create).await?.is_none() {
            return stack.announce(format_args!("start {}", planned.name)).await;
        }

        if separation::blocked(&planned.config).next().is_some() {
            selection::separate(stack, &[&planned.name]).await?;
        }
        self.start_of(planned).run(stack).await
    }

    /// Gives a stand-in a copy of the volume with its service's files, and returns the location of both.
    async fn copy_files(&self, source: &str, planned: &plan::Instance) -> anyhow::Result<String> {
        let stack = self.stack;
        copies::delete_files(stack, &planned.name).await?;

        let mut disks = device::volumes(&planned.devices);
        let Some((_, pool, name)) = disks.find(|(.., name)| Some(*name) == planned.files()) else {
            return Ok(String::new());
        };
        let copy = async {
            let mut all = stack.volumes().await?.into_iter();
            let original = all.find(|volume| volume.pool == pool && volume.name == source);
            let original = original.with_context(|| format!("The volume {source} is missing"))?;

            let config = Map::from([(names::REPLACEABLE.to_owned(), "true".to_owned())]);
            let request = VolumesPost {
                name: name.to_owned(),
                description: stack.description(),
                config: stack.marked(name, config),
                source: VolumeSource {
                    name: original.name,
                    kind: "copy".to_owned(),
                    pool: original.pool,
                    volume_only: true,
                    ..VolumeSource::default()
                },
                ..VolumesPost::default()
            };
            let path = format!("{}/{CUSTOM}", paths::storage_volumes(pool));
            let url = stack.client.in_project(&path, &context::target(member(&original.location)));
            stack.client.run(Method::POST, &url, &request).await.map(|_| original.location)
        };
        Ok(stack.change(format_args!("create volume {name}"), copy).await?.unwrap_or_default())
    }

    async fn dismiss_stand_ins(
        &self,
        step: &Step<'_>,
        is_meant: impl Fn(&InstanceFull) -> bool,
    ) -> anyhow::Result<()> {
        // A dry run would name them several times, so it leaves them to the end.
        let all = if self.stack.is_dry { Vec::new() } else { self.stack.instances().await? };
        for full in all.iter().filter(|full| copies::is_stand_in(full) && !copies::is_lost(full)) {
            if service(full) == step.planned.service && is_meant(full) {
                copies::dismiss(self.stack, full, self.planned, self.grace).await?;
            }
        }
        Ok(())
    }
}

/// Returns a stand-in with the names and routes of its service.
fn serving(original: &plan::Instance, stack: &str, name: &str, all: &[Network]) -> plan::Instance {
    let has_aliases = |network: &Network| {
        let mode = Effective::network(&network.config).text(setting::network::DNS_MODE);
        network.kind == "bridge" && mode == "managed"
    };

    let mut new = original.stand_in(stack, name);
    new.share_names(original, |name| {
        all.iter().any(|other| other.name == name && has_aliases(other))
    });
    new.config.insert(names::STAND_IN.to_owned(), SERVING.to_owned());
    new
}

/// Returns `web-next`, or a numbered name if an earlier stand-in still has that.
fn unused_name(original: &plan::Instance, all: &[InstanceFull]) -> String {
    let suffixes = std::iter::once(String::new()).chain((2..).map(|number| format!("-{number}")));
    let mut names =
        suffixes.map(|suffix| names::instance(&format!("{}-next{suffix}", original.name)));
    names
        .find(|own| !all.iter().any(|other| name(other).eq_ignore_ascii_case(own)))
        .expect("there are more names than instances")
}
