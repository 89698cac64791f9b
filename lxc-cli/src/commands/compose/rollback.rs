//! `lxc compose rollback`

use anyhow::{Context as _, ensure};
use reqwest::Method;
use shared_api::config::stack::RETIRED;
use shared_api::instances::{InstanceFull, InstancePut, InstanceSnapshot, WHOLE_GROUP};
use shared_api::paths;

use super::power::{self, Grace, WaitOptions};
use super::snapshots::{self, Snapshot};
use super::stack::{MIXED, Stack, UNPROVEN, UPDATING, is_one_off, is_retired, name, service};
use super::up::{self, Return, Version};
use super::{Choice, copies, lock, one_offs};
use crate::clock;
use crate::context::Context;
use crate::error::ErrorWithHint;

/// Return to the state before an update
///
/// All instances and volumes return to one snapshot, so all data since then is lost, unless you add --code-only. Services
/// that were added later stay stopped. The files stay as they are, and the next lxc compose up applies them again.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Name of the snapshot, such as before-update-2, instead of the latest one
    #[arg(value_name = "snapshot")]
    snapshot: Option<String>,
    /// Only return to the former images, settings and read-only files, and keep all data
    #[arg(long)]
    code_only: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    waiting: WaitOptions,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let stack = choice.existing(ctx).await?;
    lock::hold(&stack, roll_back(ctx, &stack, &arguments)).await
}

async fn roll_back(ctx: &Context, stack: &Stack, arguments: &Arguments) -> anyhow::Result<()> {
    let mut instances = stack.instances().await?;
    instances.retain(|instance| !is_one_off(instance));
    let snapshot = choose(&instances, arguments.snapshot.as_deref())?;
    if arguments.snapshot.is_none() {
        require_healthy(stack, &instances, &snapshot).await?;
    }
    let mut removed = added_since(stack, &instances, &snapshot)?;

    // The copies have no data, so their code is all that returns.
    let mut back = Return { versions: Vec::new(), is_partial: false, waiting: &arguments.waiting };
    let mut returning = Vec::new();
    for full in &instances {
        let is_separate = arguments.code_only || snapshot.others.contains(&name(full));
        match part(full, &snapshot).filter(|_| is_separate) {
            Some(part) if part.config.contains_key(RETIRED) => removed.push(full),
            Some(part) => {
                back.versions
                    .push(Version::former(stack, full, &part.config, &part.devices).await?);
                returning.push(name(full));
            }
            None => {}
        }
    }

    if arguments.code_only {
        back.check(stack).await?;
        stack.record(UNPROVEN, MIXED).await?;
        power::stop(stack, removed.clone(), Grace::default()).await?;
        for instance in removed {
            stack.retire(instance).await?;
        }
    } else {
        Box::pin(restore(ctx, stack, arguments, &instances, &snapshot, removed)).await?;
    }

    let restored = stack.instances().await?;
    let others = restored.iter().filter(|full| {
        let is_service = !is_retired(full) && !is_one_off(full) && !returning.contains(&name(full));
        is_service
            && !copies::is_stand_in(full)
            && (!copies::is_copy(full) || copies::is_lost(full))
    });
    back.versions.extend(others.map(Version::present));

    let conclude = async || {
        stack.record(UPDATING, "").await?;
        stack.record(UNPROVEN, "true").await
    };
    let returned = Box::pin(back.run(stack, &conclude)).await;
    if returned.as_ref().is_err_and(anyhow::Error::is::<power::Failed>) {
        conclude().await?;
    }
    returned?;

    stack.record(UNPROVEN, "").await?;
    let subject = if arguments.code_only { "The code of stack" } else { "Stack" };
    Ok(ctx.ui.note(format_args!("{subject} {} has returned to {}", stack.name, snapshot.name))?)
}

/// Stops all instances, retires the `removed` ones, and restores the group with its data.
async fn restore(
    ctx: &Context,
    stack: &Stack,
    arguments: &Arguments,
    instances: &[InstanceFull],
    Snapshot { name, time, instance, .. }: &Snapshot<'_>,
    removed: Vec<&InstanceFull>,
) -> anyhow::Result<()> {
    let url = instance.map(|instance| stack.url(&paths::instance(instance)));
    let request = InstancePut {
        restore: (*name).to_owned(),
        restore_disk_volumes_mode: WHOLE_GROUP.to_owned(),
        ..InstancePut::default()
    };
    if let Some(url) = &url {
        let trial = InstancePut { restore_dry_run: true, ..request.clone() };
        let checked = Box::pin(stack.client.run(Method::PUT, url, &trial)).await;
        checked.context("The rollback would fail, so no service was stopped")?;
    }

    if !arguments.force {
        let time = clock::minute(*time);
        let question = format!("Return to {name}, and discard all data since {time}? (yes/no): ");
        ensure!(ctx.ui.confirm(&question).await?, "User aborted the rollback");
    }

    stack.record(UNPROVEN, MIXED).await?;
    stack.report(format_args!("Returning to {name}")).await?;

    // The restored services may need the names and ports of the added ones.
    one_offs::remove(stack, is_one_off).await?;
    let reachable = instances.iter().filter(|instance| !copies::is_lost(instance));
    power::stop(stack, reachable.collect(), Grace::default()).await?;
    for instance in removed {
        stack.retire(instance).await?;
    }

    let Some(url) = url else { return Ok(()) };
    let restore = stack.client.run(Method::PUT, &url, &request);
    stack.change(format_args!("restore {name}"), restore).await?;
    up::restore_records(stack, *time).await
}

/// Returns an instance's part of a snapshot. The server finds those of the group by their time, which survives a rename.
fn part<'a>(full: &'a InstanceFull, snapshot: &Snapshot<'_>) -> Option<&'a InstanceSnapshot> {
    let is_separate = snapshot.others.contains(&name(full));
    full.snapshots.iter().flatten().find(|part| match is_separate {
        true => part.name == snapshot.name,
        false => part.created_at == snapshot.time,
    })
}

fn choose<'a>(instances: &'a [InstanceFull], wanted: Option<&str>) -> anyhow::Result<Snapshot<'a>> {
    let all = snapshots::list(instances);
    let names = Vec::from_iter(all.values().map(|snapshot| snapshot.name)).join(", ");
    ensure!(!all.is_empty(), "The stack has no snapshot, because only an update takes one");

    let found = all.into_values().rfind(|snapshot| wanted.is_none_or(|name| name == snapshot.name));
    found.with_context(|| format!("The stack only has these snapshots: {names}"))
}

/// Fails if the last healthy snapshot is older than the `latest` one. Either choice can lose data that the user wants.
async fn require_healthy(
    stack: &Stack,
    instances: &[InstanceFull],
    latest: &Snapshot<'_>,
) -> anyhow::Result<()> {
    let recorded = snapshots::last_healthy(stack).await?;
    let is_better = |snapshot: &Snapshot<'_>| {
        Some(snapshot.name) == recorded.as_deref() && snapshot.name != latest.name
    };
    let Some(Snapshot { name, time, .. }) =
        snapshots::list(instances).into_values().find(is_better)
    else {
        return Ok(());
    };

    Err(ErrorWithHint {
        text: format!("The stack had already failed at its latest snapshot, {}", latest.name),
        hint: format!(
            "Name a snapshot. Return to the last healthy state, from {}, with: lxc compose rollback {name}",
            clock::minute(time)
        ),
    }
    .into())
}

/// Returns the instances of the services that are newer than a snapshot. Fails if an older one lacks it.
fn added_since<'a>(
    stack: &Stack,
    instances: &'a [InstanceFull],
    snapshot: &Snapshot<'_>,
) -> anyhow::Result<Vec<&'a InstanceFull>> {
    // A further copy and a stand-in are deleted instead, when their service has returned.
    let is_covered = |full: &InstanceFull| {
        let is_kin = |other: &&InstanceFull| {
            name(other) == name(full) || copies::is_apart(full) && service(other) == service(full)
        };
        copies::is_lost(full)
            || instances.iter().filter(is_kin).any(|kin| part(kin, snapshot).is_some())
    };
    let lacking = Vec::from_iter(instances.iter().filter(|instance| !is_covered(instance)));

    let Snapshot { name, time, instance, .. } = snapshot;
    let Some(older) = lacking.iter().find(|instance| instance.instance.created_at < *time) else {
        return Ok(lacking);
    };
    let instance = instance.unwrap_or("INSTANCE");
    let project = stack.client.project();
    Err(ErrorWithHint {
        text: format!("The service {} no longer has its part of {name}", service(older)),
        hint: format!(
            "Name another snapshot, or only restore the other services with: \
             lxc restore {instance} {name} --disk-volumes {WHOLE_GROUP} --project {project}"
        ),
    }
    .into())
}
