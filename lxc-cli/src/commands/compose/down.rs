//! `lxc compose down`

use std::io::{self, IsTerminal};

use anyhow::ensure;
use shared_api::paths;
use shared_api::projects::Project;

use super::site::Found;
use super::stack::Stack;
use super::{Choice, images, network, power};
use crate::context::Context;

/// Stop the services, and release their address
///
/// The instances stay, because they hold the data of their images' volumes and the snapshots of the stack.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Delete the stack with all its instances, volumes and snapshots; asks first in a terminal
    #[arg(long)]
    volumes: bool,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let stack = choice.existing(ctx).await?;
    if arguments.volumes && io::stdin().is_terminal() {
        let question = format!("Delete stack {} with all its data? (yes/no): ", stack.name);
        ensure!(ctx.ui.confirm(&question).await?, "User aborted delete operation");
    }

    let found = Found::read(&stack).await?;
    network::release(&stack, &network::of(&stack, &found.instances), None).await?;
    power::stop(&stack, found.instances.iter().collect()).await?;

    if arguments.volumes {
        return delete(&stack, &found, &external(ctx, choice)).await;
    }
    Ok(ctx.ui.note(format_args!("Stack {} is down, and keeps its data", stack.name))?)
}

/// Returns the names of the external volumes in the files, which the command does not need otherwise.
fn external(ctx: &Context, choice: &Choice) -> Vec<String> {
    let volumes =
        choice.load(ctx).into_iter().flat_map(|loaded| loaded.stack.volumes.into_values());
    volumes.filter(|volume| volume.external.0).map(|volume| volume.name).collect()
}

async fn delete(stack: &Stack, found: &Found, external: &[String]) -> anyhow::Result<()> {
    for one in &found.instances {
        stack.delete_instance(one).await?;
    }
    for volume in found.own_volumes(stack).filter(|volume| !external.contains(&volume.name)) {
        stack.delete_volume(volume).await?;
    }
    if let Some(group) = found.group.as_ref().filter(|group| stack.owns(&group.name, &group.config))
    {
        let url = stack.url(&paths::placement_group(&group.name));
        stack
            .change(
                format_args!("delete placement group {}", group.name),
                stack.client.delete(&url),
            )
            .await?;
    }
    network::delete(stack).await?;
    images::delete(stack).await?;

    let name = stack.client.project();
    let url = paths::project(name);
    match stack.read::<Project>(&url).await?.filter(|_| stack.owns_project()) {
        Some(project) if project.used_by.is_empty() => {
            stack.change(format_args!("delete project {name}"), stack.client.delete(&url)).await?;
        }
        Some(_) => stack
            .ui
            .remark(format_args!("The project {name} stays, because it contains other objects"))?,
        None => {}
    }
    Ok(())
}
