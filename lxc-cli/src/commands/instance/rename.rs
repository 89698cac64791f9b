//! `lxc rename`

use anyhow::bail;
use reqwest::Method;
use shared_api::instances::{InstancePost, InstanceSnapshotPost};
use shared_api::paths;

use crate::context::Context;

/// Rename instances and snapshots
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the instance or snapshot
    #[arg(value_name = "[remote:]instance[/snapshot]")]
    name: String,
    /// New name of the instance or snapshot
    #[arg(value_name = "instance[/snapshot]")]
    new_name: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    rename(ctx, &arguments.name, &arguments.new_name).await
}

/// Renames an instance or snapshot.
pub(super) async fn rename(ctx: &Context, name: &str, new_name: &str) -> anyhow::Result<()> {
    let source = ctx.resource(name)?;
    let new_name = match new_name.split_once(':') {
        Some((remote, _)) if remote != source.remote => {
            bail!("Can't specify a different remote for rename");
        }
        Some((_, name)) => name,
        None => new_name,
    };
    let client = ctx.client(&source)?;
    let name = source.name_of("instance")?;
    let (path, new_name) = match name.split_once('/') {
        None => (paths::instance(name), new_name),
        Some((instance, snapshot)) => {
            let (parent, new_name) = new_name.split_once('/').unwrap_or((new_name, ""));
            if parent != instance {
                bail!("Invalid new snapshot name, parent must be the same as source");
            }
            if new_name.is_empty() {
                bail!("Invalid new snapshot name");
            }
            (paths::instance_snapshot(instance, snapshot), new_name)
        }
    };
    let path = client.in_project(&path, &[]);
    let name = new_name.to_owned();
    let renamed = match source.name.contains('/') {
        true => {
            let request = InstanceSnapshotPost { name, ..InstanceSnapshotPost::default() };
            client.run(Method::POST, &path, &request).await
        }
        false => {
            let request = InstancePost { name, ..InstancePost::default() };
            client.run(Method::POST, &path, &request).await
        }
    };
    renamed.map(drop)
}
