//! `lxc move`

use anyhow::{bail, ensure};
use reqwest::Method;
use shared_api::instances::InstancePost;
use shared_api::paths;

use super::rename::rename;
use crate::context::{self, Context};

/// Move instances to other cluster members and storage pools, or rename them
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Name of the instance or snapshot
    #[arg(value_name = "[remote:]instance[/snapshot]")]
    name: String,
    /// New name of the instance or snapshot
    #[arg(value_name = "instance[/snapshot]")]
    new_name: Option<String>,
    /// Move the instance without its snapshots, which are deleted
    #[arg(long)]
    instance_only: bool,
    /// Move a running instance, which restarts at its new place after its data was copied
    #[arg(long)]
    stateless: bool,
    /// Storage pool to move the instance to
    #[arg(short, long, value_name = "pool")]
    storage: Option<String>,
    /// Cluster member to move the instance to
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { name, new_name, .. } = &arguments;
    if arguments.target.is_none() && arguments.storage.is_none() {
        let Some(new_name) = new_name else {
            bail!("You must specify a new name, a storage pool or a cluster member");
        };
        return rename(ctx, name, new_name).await;
    }
    let source = ctx.resource(name)?;
    let name = source.name_of("instance")?;
    ensure!(!name.contains('/'), "Snapshots can only be moved with their instance");
    let new_name = match new_name.as_deref().map(|new_name| (new_name.split_once(':'), new_name)) {
        Some((Some((remote, new_name)), _)) => {
            ensure!(remote == source.remote, "Instances can only be moved within a remote");
            new_name
        }
        Some((None, new_name)) => new_name,
        None => name,
    };
    let request = InstancePost {
        name: if new_name.is_empty() { name } else { new_name }.to_owned(),
        migration: true,
        live: !arguments.stateless,
        instance_only: arguments.instance_only,
        container_only: arguments.instance_only,
        pool: arguments.storage.unwrap_or_default(),
        ..InstancePost::default()
    };
    let client = ctx.client(&source)?;
    let target = context::target(arguments.target.as_deref());
    let path = client.in_project(&paths::instance(name), &target);
    client.run(Method::POST, &path, &request).await.map(drop)
}
