//! `backups.before.command`, with which a running instance prepares its files for a backup.

use super::contents::Item;
use super::duties::Occasion;
use super::schedule::{self, Configured};
use super::{command, report};
use base::id::InstanceId;
use futures::FutureExt;
use futures::future::join_all;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_workloads::data::pause;
use lxd_workloads::instances::exec_program;
use shared_api::config::protect::Backups;
use shared_api::instances::InstanceExecPost;
use std::collections::BTreeMap;
use tokio::time::timeout;

/// Runs the commands of the instances among the objects of a backup, all at once. Returns the flaws by instance.
///
/// # Errors
/// A command has failed. In a scheduled backup that a policy binds, that is only a flaw, because a tenant could otherwise
/// end these backups.
pub(super) async fn run(
    ctx: &Context,
    items: &[Item],
    occasion: Occasion,
    progress: &Progress,
) -> Result<BTreeMap<InstanceId, String>> {
    let rows = Vec::from_iter(items.iter().filter_map(|item| match item {
        Item::Instance(row) => Some((**row).clone()),
        Item::Volume(_) | Item::Database => None,
    }));
    let all = ctx.db.read(|tx| schedule::settings(tx, rows.clone(), Vec::new())).await?;
    let is_bound =
        occasion.is_scheduled() && all.iter().any(|configured| !configured.binding.is_empty());

    let mut running = Vec::new();
    let mut commands = Vec::new();
    for Configured { item, backups, .. } in &all {
        let Item::Instance(row) = item else { continue };
        if backups.before_command.is_empty() {
            continue;
        }

        if ctx.runtime().is_running(row.id) {
            report(progress, "Running the command before the backup");
            running.push(row);
            commands.push(execute(ctx, row.id, backups).boxed());
        } else {
            let text = format!("Instance \"{}\" is stopped, so its command has not run", row.name);
            Notes::new(progress).add(text);
        }
    }
    let results = progress.unless_cancelled(join_all(commands)).await?;

    let mut flaws = BTreeMap::new();
    for (row, result) in running.into_iter().zip(results) {
        let Err(reason) = result else { continue };
        let text =
            format!("The command before the backup of \"{}\" has failed: {reason}", row.name);
        if !is_bound {
            return Err(Error::invalid(text));
        }
        flaws.insert(row.id, text);
    }
    Ok(flaws)
}

/// Runs the command like a health check: without a shell, and in an application as the user of its program.
async fn execute(ctx: &Context, id: InstanceId, settings: &Backups) -> Result<(), String> {
    if pause::is_indefinite(ctx, id) {
        return Err("the instance is frozen".to_owned());
    }

    let found =
        ctx.db.read_local(|tx| expand::by_id(tx, id)).await.map_err(|error| error.message)?;
    let request = InstanceExecPost {
        command: settings.before_command.clone(),
        account: Some(String::new()),
        ..InstanceExecPost::default()
    };
    let program = exec_program(ctx, &found, &request);

    let mut output = Vec::new();
    let ended =
        timeout(settings.before_timeout, command::run(ctx, id, &program, &mut output)).await;
    let result = match ended {
        Ok(Ok(exit)) if exit.code == 0 => return Ok(()),
        Ok(Ok(exit)) => {
            exit.failure.map_or_else(|| format!("exit status {}", exit.code), str::to_owned)
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it did not end within {} seconds", settings.before_timeout.as_secs()),
    };
    Err(command::describe(&result, &output))
}
