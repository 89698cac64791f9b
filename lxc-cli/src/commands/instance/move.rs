//! `lxc move`

use anyhow::{bail, ensure};
use reqwest::Method;
use shared_api::config::Devices;
use shared_api::instances::{Instance, InstancePost, InstancePut, InstanceSource, InstancesPost};
use shared_api::operations::StatusCode;
use shared_api::{extensions, paths};

use super::overrides::{Overrides, override_devices};
use super::rename::rename;
use super::transfer::Transfer;
use crate::client::Client;
use crate::client::migration::Mode;
use crate::context::{self, Context};
use crate::pairs;
use crate::remote::Resource;

/// Move instances to other cluster members, storage pools, projects and remotes, or rename them
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Name of the instance or snapshot
    #[arg(value_name = "[remote:]instance[/snapshot]")]
    name: String,
    /// New name of the instance or snapshot
    #[arg(value_name = "[remote:][instance[/snapshot]]")]
    new_name: Option<String>,
    /// Accept changes of files during the copy, which this server never needs
    #[arg(long)]
    allow_inconsistent: bool,
    /// Configuration key to set in the moved instance (repeatable)
    #[arg(short, long, value_name = "key=value")]
    config: Vec<String>,
    /// Option of a device to set in the moved instance (repeatable)
    #[arg(short, long, value_name = "device,key=value")]
    device: Vec<String>,
    /// Move the instance without its snapshots, which are deleted
    #[arg(long)]
    instance_only: bool,
    /// Connection to another remote, instead of the first one that works
    #[arg(long, value_name = "mode")]
    mode: Option<Mode>,
    /// Remove all profiles from the moved instance
    #[arg(long)]
    no_profiles: bool,
    /// Profile that replaces those of the instance (repeatable)
    #[arg(short, long, value_name = "profile")]
    profile: Vec<String>,
    /// Restart a running instance at its new place; without this, only virtual machines can move while they run
    #[arg(long)]
    stateless: bool,
    /// Storage pool to move the instance to
    #[arg(short, long, value_name = "pool")]
    storage: Option<String>,
    /// Cluster member to move the instance to
    #[arg(long, value_name = "member")]
    target: Option<String>,
    /// Project to move the instance to
    #[arg(long, value_name = "project")]
    target_project: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { name, new_name, .. } = &arguments;
    let source = ctx.resource(name)?;
    let new = ctx.destination(&source, new_name.as_deref().unwrap_or_default())?;
    if new.remote != source.remote {
        return to_other_remote(ctx, &source, &new, arguments).await;
    }
    let places = [&arguments.target, &arguments.storage, &arguments.target_project];
    let stays = places.iter().all(|place| place.is_none());
    if stays && new_name.is_none() {
        bail!("You must specify a new name, a storage pool, a project or a cluster member");
    }
    if let Some(new_name) = new_name.as_ref().filter(|_| stays && !arguments.has_overrides()) {
        return rename(ctx, name, new_name).await;
    }
    let name = source.name_of("instance")?;
    ensure!(!name.contains('/'), "Snapshots can only be moved with their instance");
    let client = ctx.client(&source)?;
    let request = InstancePost {
        name: if new.name.is_empty() { name } else { &new.name }.to_owned(),
        migration: true,
        live: Some(!arguments.stateless),
        instance_only: arguments.instance_only,
        container_only: arguments.instance_only,
        pool: arguments.storage.clone().unwrap_or_default(),
        project: arguments.target_project.clone().unwrap_or_default(),
        allow_inconsistent: arguments.allow_inconsistent,
        ..arguments.overrides(ctx.client(&source)?, name).await?
    };
    let target = context::target(arguments.target.as_deref());
    let path = client.in_project(&paths::instance(name), &target);
    client.run(Method::POST, &path, &request).await.map(drop)
}

async fn to_other_remote(
    ctx: &Context,
    source: &Resource,
    new: &Resource,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let name = source.name_of("instance")?;
    ensure!(!name.contains('/'), "Snapshots can only be moved with their instance");
    let Arguments { config, device, no_profiles, profile, storage, instance_only, mode, .. } =
        arguments;
    let client = ctx.client(source)?;
    let target = ctx.client(new)?.with_project(arguments.target_project);
    let found: Instance = client.get(&client.in_project(&paths::instance(name), &[])).await?;
    ensure!(
        found.status_code == StatusCode::Stopped || arguments.stateless,
        "The instance is running; stop it, or pass --stateless to restart it at its new place"
    );
    let original = InstancePut::from(found.clone());
    let overrides = Overrides { config, device, ephemeral: false, no_profiles, profile, storage };
    let request = InstancesPost {
        instance: overrides.apply(&target, None, original.clone()).await?,
        name: if new.name.is_empty() { name } else { &new.name }.to_owned(),
        source: InstanceSource { instance_only, ..InstanceSource::default() },
        kind: found.kind.clone(),
        ..InstancesPost::default()
    };
    let member = arguments.target.as_deref();
    let options = &overrides.device;
    let transfer = Transfer {
        source: &client,
        name,
        original,
        target: &target,
        member,
        request,
        options,
        mode,
    };
    transfer.relocate(&ctx.ui, &found).await
}

impl Arguments {
    fn has_overrides(&self) -> bool {
        self.no_profiles
            || [&self.config, &self.device, &self.profile].iter().any(|all| !all.is_empty())
    }

    /// Returns a request with the new keys, devices and profiles of an instance.
    async fn overrides(&self, client: Client, name: &str) -> anyhow::Result<InstancePost> {
        if !self.has_overrides() {
            return Ok(InstancePost::default());
        }
        ensure!(
            client.supports(extensions::MOVE_CONFIG).await?,
            "The server cannot change an instance while it moves"
        );
        let config = pairs::parse(&self.config, |pair| format!("Bad key=value pair: {pair}"))?;
        let profiles = (self.no_profiles || !self.profile.is_empty()).then(|| self.profile.clone());
        let mut devices = Devices::new();
        if !self.device.is_empty() {
            let present: Instance =
                client.get(&client.in_project(&paths::instance(name), &[])).await?;
            let used = profiles.clone().unwrap_or(present.profiles);
            devices = present.devices;
            let client = client.with_project(self.target_project.clone());
            override_devices(&client, &self.device, Some(used), &mut devices).await?;
        }
        Ok(InstancePost { config, devices, profiles, ..InstancePost::default() })
    }
}
