//! `lxc cluster maintain`

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use jiff::{SignedDuration, Timestamp};
use shared_api::cluster::{Cluster, Health, Member, MemberState};
use shared_api::paths;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use super::{change, check_clustered, take_action};
use crate::client::{Client, is_unavailable};
use crate::clock;
use crate::context::Context;
use crate::error::ErrorWithHint;
use crate::remote::Resource;

/// Evacuate, maintain and restore cluster members one after another
#[derive(clap::Args)]
#[command(
    arg_required_else_help = true,
    after_help = "Evacuates a member, runs the command or reboots its host, waits until the member is healthy, restores it, \
    and continues with the next one. Stops at the first problem. Solve it and repeat the same command within a day: it \
    continues with the member at which it stopped, and runs the command for that member again. If the command reboots \
    a host, it has to wait for the end of that.\n\n\
    Examples:\n  \
    lxc cluster maintain --run 'ssh root@$MEMBER apt upgrade -y'\n  \
    lxc cluster maintain --reboot node2 node3"
)]
pub(crate) struct Arguments {
    /// Names of the cluster members, instead of all
    #[arg(value_name = "[remote:]member")]
    members: Vec<String>,
    /// Shell command to run on this machine for each evacuated member, whose name is in $MEMBER
    #[arg(long, value_name = "command", required_unless_present = "reboot")]
    run: Option<String>,
    /// Reboot the host of each evacuated member
    #[arg(long, conflicts_with = "run")]
    reboot: bool,
}

/// The key of a member that is finished, with the time and the work. All members lose it at the end.
const FINISHED: &str = "user.maintenance";
/// The work in that key once the reboot of the member has been requested.
const REBOOTING: &str = "rebooting";
/// Age of that key up to which the member is not maintained again.
const FINISHED_MAX: SignedDuration = SignedDuration::from_hours(24);
/// Time that a member has to become healthy, sufficient for servers that start slowly.
const HEALTHY_MAX: Duration = Duration::from_secs(15 * 60);
/// Interval between requests for the state of a member.
const INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (remote, names) = names(ctx, &arguments.members)?;
    let client = ctx.client(&Resource { remote: remote.clone(), name: String::new() })?;
    check_clustered(&client).await?;
    let mut members = members(&client, &names).await?;
    let command = arguments.run.as_deref();
    if command.is_none() && ctx.remote(&remote)?.address.starts_with("unix:") {
        let own = client.get::<Cluster>(paths::CLUSTER).await?.server_name;
        members.sort_by_key(|member| member.server_name == own);
        if members
            .last()
            .is_some_and(|last| last.server_name == own && recorded(last, REBOOTING).is_none())
        {
            ctx.ui.note(format_args!(
                "{own} reboots last, which ends this command. Repeat it afterwards to restore {own}"
            ))?;
        }
    }
    let work = command.map_or("reboot".to_owned(), |command| format!("run {command}"));
    let set_key = async |name: &str, value: String| {
        change(ctx, &format!("{remote}:{name}"), [(FINISHED.to_owned(), value)].into()).await
    };
    for member in &members {
        let name = &member.server_name;
        if recorded(member, &work).is_some() {
            ctx.ui.note(format_args!("{name} was finished before"))?;
            continue;
        }
        maintain(ctx, &client, member, command, &set_key).await.with_context(|| ErrorWithHint {
            text: format!("The maintenance stopped at {name}"),
            hint: format!("Solve the problem and repeat the command to continue with {name}"),
        })?;
        set_key(name, format!("{} {work}", clock::now())).await?;
    }
    for member in &members {
        set_key(&member.server_name, String::new()).await?;
    }
    Ok(())
}

/// Returns the remote and the names in these arguments. Without names, all members are meant.
fn names(ctx: &Context, arguments: &[String]) -> anyhow::Result<(String, Vec<String>)> {
    let remote = ctx.resource(arguments.first().map_or("", String::as_str))?.remote;
    let mut names = Vec::new();
    for argument in arguments {
        let member = ctx.resource(argument)?;
        ensure!(member.remote == remote, "The members belong to different remotes");
        names.extend(Some(member.name).filter(|name| !name.is_empty()));
    }
    Ok((remote, names))
}

/// Returns the members with these names, or all.
async fn members(client: &Client, names: &[String]) -> anyhow::Result<Vec<Member>> {
    let path = paths::with_query(paths::CLUSTER_MEMBERS, &[("recursion", "1")]);
    let mut all: Vec<Member> = client.get(&path).await?;
    for name in names {
        let exists = all.iter().any(|member| member.server_name == *name);
        ensure!(exists, "Cluster member \"{name}\" not found");
    }
    all.retain(|member| names.is_empty() || names.contains(&member.server_name));
    Ok(all)
}

/// Returns the time at which an earlier, interrupted command has done this work for a member.
fn recorded(member: &Member, work: &str) -> Option<Timestamp> {
    let (time, done) = member.config.get(FINISHED)?.split_once(' ')?;
    let time = time.parse().ok().filter(|_| done == work);
    time.filter(|time| clock::now().duration_since(*time) < FINISHED_MAX)
}

/// Maintains one member, by a command or by a reboot.
async fn maintain(
    ctx: &Context,
    client: &Client,
    member: &Member,
    command: Option<&str>,
    set_key: impl AsyncFn(&str, String) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let name = &member.server_name;
    ctx.ui.note(format_args!("Evacuating {name}"))?;
    take_action(client, name, "evacuate").await?;
    let before = client.get::<MemberState>(&paths::cluster_member_state(name)).await?.health;
    let mut restarted_after = None;
    match command {
        Some(command) => {
            ctx.ui.note(format_args!("Running the command for {name}"))?;
            run_command(command, name).await?;
        }
        None if recorded(member, REBOOTING).is_some_and(|time| before.started > time) => {
            ctx.ui.note(format_args!("{name} has already rebooted"))?;
        }
        None => {
            ctx.ui.note(format_args!("Rebooting {name}"))?;
            set_key(name, format!("{} {REBOOTING}", before.time)).await?;
            take_action(client, name, "reboot").await?;
            restarted_after = Some(before.time);
        }
    }
    wait_until_healthy(client, name, &before, restarted_after).await?;
    ctx.ui.note(format_args!("Restoring {name}"))?;
    restore(client, name).await
}

/// Restores a member, to which the others may not be connected yet.
async fn restore(client: &Client, name: &str) -> anyhow::Result<()> {
    let started = Instant::now();
    loop {
        match take_action(client, name, "restore").await {
            Err(error) if is_unavailable(&error) && started.elapsed() < HEALTHY_MAX => {
                sleep(INTERVAL).await;
            }
            restored => return restored,
        }
    }
}

async fn run_command(command: &str, member: &str) -> anyhow::Result<()> {
    #[expect(clippy::disallowed_methods, reason = "the one place that runs commands for members")]
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env("MEMBER", member).kill_on_drop(true);
    let status = shell.status().await.context("Failed to start the shell")?;
    ensure!(status.success(), "The command failed ({status})");
    Ok(())
}

/// Waits until a member responds and is connected to the others, except for those to which it was not connected before.
async fn wait_until_healthy(
    client: &Client,
    name: &str,
    before: &Health,
    restarted_after: Option<Timestamp>,
) -> anyhow::Result<()> {
    let path = paths::cluster_member_state(name);
    let mut problem = String::new();
    let healthy = async {
        loop {
            problem = match client.get::<MemberState>(&path).await {
                Err(error) => error.to_string(),
                Ok(MemberState { health, .. }) => {
                    let mut lost = health.disconnected;
                    lost.retain(|other| !before.disconnected.contains(other));
                    let has_restarted = restarted_after.is_none_or(|time| health.started > time);
                    match lost.first() {
                        _ if !has_restarted => "It has not rebooted".to_owned(),
                        Some(other) => format!("It is not connected to {other}"),
                        None => return,
                    }
                }
            };
            sleep(INTERVAL).await;
        }
    };
    if timeout(HEALTHY_MAX, healthy).await.is_err() {
        let minutes = HEALTHY_MAX.as_secs() / 60;
        bail!("The member is still not healthy after {minutes} minutes: {problem}");
    }
    Ok(())
}
