//! `lxc compose down`

use std::io::{self, IsTerminal};

use anyhow::ensure;
use compose::names;
use shared_api::instances::InstanceFull;
use shared_api::paths;
use shared_api::projects::Project;
use shared_api::volumes::Volume;

use super::power::{self, Grace};
use super::site::Found;
use super::stack::{Stack, UNPROVEN, UPDATING, is_one_off, together};
use super::{Choice, copies, images, lock, network, one_offs, routes, snapshots};
use crate::context::Context;

/// Stop the services, and release their address and routes
///
/// The instances stay, because they hold the data of their images' volumes and the snapshots of the stack. In a terminal,
/// the options that delete data ask first.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Delete the stack with all its data, including the volumes that stand for local directories and files
    #[arg(long)]
    all: bool,
    /// Accepted for compatibility with Docker; the instances of removed services are always included
    #[arg(long)]
    remove_orphans: bool,
    /// Delete the instances, snapshots and volumes, except for those that stand for local directories and files
    #[arg(short, long)]
    volumes: bool,
    /// Replaces the global option, whose letter this command needs.
    #[arg(long, hide = true)]
    verbose: bool,
    #[command(flatten)]
    grace: Grace,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    Arguments { all, volumes, grace, .. }: Arguments,
) -> anyhow::Result<()> {
    let stack = choice.existing(ctx).await?;
    let deletes = all || volumes;
    if deletes && io::stdin().is_terminal() {
        let data = if all { "all its data" } else { "its named volumes" };
        let question = format!("Delete stack {} with {data}? (yes/no): ", stack.name);
        ensure!(ctx.ui.confirm(&question).await?, "User aborted delete operation");
    }

    let is_deleted = lock::hold(&stack, async {
        let instances = stack.instances().await?;
        network::release(&stack, &network::of(&stack, &instances), None).await?;

        // The routes go first, because a stand-in may have an access rule that the other instances lack.
        routes::remove(&stack, !deletes).await?;
        let is_due = |full: &&InstanceFull| !(copies::is_stand_in(full) && copies::is_lost(full));
        power::stop(&stack, instances.iter().filter(is_due).collect(), grace).await?;
        for stand_in in instances.iter().filter(|full| copies::is_stand_in(full)) {
            copies::delete(&stack, stand_in).await?;
        }
        if instances.iter().any(is_one_off) {
            one_offs::remove(&stack, is_one_off).await?;
        }

        if !deletes {
            ctx.ui.note(format_args!("Stack {} is down, and keeps its data", stack.name))?;
            return Ok(false);
        }
        delete(&stack, &external(ctx, choice), all).await
    });
    if is_deleted.await? { delete_project(&stack).await } else { Ok(()) }
}

/// Returns the names of the external volumes in the files, which the command does not need otherwise.
fn external(ctx: &Context, choice: &Choice) -> Vec<String> {
    let volumes =
        choice.load(ctx).into_iter().flat_map(|loaded| loaded.stack.volumes.into_values());
    volumes.filter(|volume| volume.external.0).map(|volume| volume.name).collect()
}

/// Deletes the objects in the project. Returns `false` if the stack stays for the data of its local paths.
async fn delete(stack: &Stack, external: &[String], includes_local: bool) -> anyhow::Result<bool> {
    let found = Found::read(stack).await?;
    let own = found.own_volumes(stack).filter(|volume| !external.contains(&volume.name));
    let (kept, deleted): (Vec<_>, Vec<_>) =
        own.partition(|volume| !includes_local && is_local(volume));

    if !kept.is_empty() {
        // The next command only finds the volumes of files with the same salt.
        if let Some(salt) =
            found.instances.first().and_then(|instance| instance.instance.config.get(names::SALT))
        {
            stack.record(names::SALT, salt).await?;
        }
        // The parts of the snapshots would otherwise stay in the kept volumes.
        for snapshot in snapshots::list(&found.instances).values() {
            snapshots::delete(stack, snapshot).await?;
        }
    }
    together(found.instances.iter().map(|instance| stack.delete_instance(instance))).await?;
    together(deleted.into_iter().map(|volume| stack.delete_volume(volume))).await?;
    copies::delete_groups(stack).await?;
    super::build::delete_cache(stack).await?;
    network::delete(stack).await?;

    if !kept.is_empty() {
        for key in [UNPROVEN, UPDATING, snapshots::HEALTHY] {
            stack.record(key, "").await?;
        }
        let names = Vec::from_iter(kept.iter().map(|volume| volume.name.as_str())).join(", ");
        stack.ui.remark(format_args!(
            "These volumes stand for local paths, and stay unless you add --all: {names}"
        ))?;
        return Ok(false);
    }

    // The group has the lock, so it comes last.
    images::delete(stack).await?;
    if let Some(group) = stack.own_group().await? {
        let url = stack.url(&paths::placement_group(&group.name));
        let action = format!("delete placement group {}", group.name);
        stack.change(action, stack.client.delete(&url)).await?;
    }
    Ok(true)
}

/// Returns whether a volume has the data that Docker would keep in a bind mount.
fn is_local(volume: &Volume) -> bool {
    [names::DIRECTORY, names::FILE].iter().any(|key| volume.config.contains_key(*key))
}

async fn delete_project(stack: &Stack) -> anyhow::Result<()> {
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
