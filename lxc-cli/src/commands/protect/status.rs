//! `lxc protect status`

use anyhow::ensure;
use shared_api::health::{Answer, Level, Survival};
use shared_api::paths;
use shared_api::protection::{Failover, Moment, Protection, describe_loss};

use crate::clock;
use crate::context::Context;
use crate::error::{self, Exit};
use crate::table::{self, Column, OutputArguments};

/// Show the age of snapshots, replicas and backups, and name unprotected instances
#[derive(clap::Args)]
#[command(after_help = "States of the failover:\n  \
    AUTOMATIC      The instance would fail over automatically, and stops if its member loses the quorum\n  \
    SUSPENDED      It keeps running without a quorum, because of \"lxc protect suspend\"\n  \
    MANUAL         It would fail over with \"lxc protect failover\"\n  \
    IN PROGRESS    Its member is down, and the cluster is failing it over\n  \
    WAITS FOR YOU  Its member is down, and it needs \"lxc protect failover\"\n  \
    NOT READY      It would not survive the loss of its member now\n  \
    NOT CHECKED    A member does not answer in time, or the instance has raw keys\n  \
    IMPOSSIBLE     It depends on its host, or the cluster has fewer than three members\n  \
    OFF            It has no replicas\n\n\
    Exit codes, as for monitoring plugins:\n  \
    0  Everything is protected\n  \
    1  An instance is unprotected, its failover is impossible, suspended or cannot be checked, or its address would fail\n  \
    2  An instance is down or not ready, or a replica, backup, restore test or prune has a problem\n  \
    3  The status could not be read")]
pub(crate) struct Arguments {
    /// Name of the instance, or remote whose instances and volumes to show
    #[arg(value_name = "[remote:]instance")]
    instance: Option<String>,
    /// Show the instances and volumes of all projects
    #[arg(long)]
    all_projects: bool,
    /// Show whether each instance survives a mistake, the loss of its host, and the loss of the cluster
    #[arg(long)]
    survival: bool,
    #[command(flatten)]
    output: OutputArguments,
}

/// The exit codes of monitoring plugins.
const WARNING: Exit = Exit(1);
const CRITICAL: Exit = Exit(2);
const UNKNOWN: Exit = Exit(3);

const COLUMNS: [Column<Protection>; 11] = [
    ('e', "PROJECT", |object| object.project.clone()),
    ('n', "NAME", Protection::label),
    ('L', "LOCATION", |object| object.location.clone()),
    ('P', "POLICY", |object| object.policy.clone()),
    ('S', "SNAPSHOT", |object| age(object.last_snapshot)),
    ('b', "BACKUP", |object| age(object.last_backup)),
    ('t', "TESTED", |object| age(object.last_test)),
    ('s', "FAILOVER", |object| super::state(object).to_owned()),
    ('r', "REPLICAS", |object| super::replicas(object).join("\n")),
    ('f', "LAST FAILOVER", |object| {
        object.last_failover.as_ref().map(failover).unwrap_or_default()
    }),
    ('p', "PROBLEMS", |object| super::problems(object).join("\n")),
];

const SURVIVAL: [Column<Protection>; 6] = [
    ('e', "PROJECT", |object| object.project.clone()),
    ('n', "NAME", Protection::label),
    ('m', "MISTAKE", |object| survives(object, |all| all.mistake)),
    ('h', "LOSS OF HOST", |object| survives(object, |all| all.loss_of_host)),
    ('c', "LOSS OF CLUSTER", |object| survives(object, |all| all.loss_of_cluster)),
    ('p', "PROBLEMS", |object| super::problems(object).join("\n")),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let all = read(ctx, &arguments).await.map_err(|error| {
        error::exit_code(Err(error), &ctx.ui);
        UNKNOWN
    })?;
    let columns = if arguments.survival { &SURVIVAL[..] } else { &COLUMNS[..] };
    let columns = &columns[usize::from(!arguments.all_projects)..];
    ctx.ui.data(table::render(arguments.output.format, &all, |all| table::cells(columns, all))?)?;

    if all.iter().any(|object| object.unprotected) {
        ctx.ui.remark(
            "Unprotected instances have no scheduled snapshots, no replicas, and no scheduled backups yet.\n\
             To attach a policy: lxc config set INSTANCE protect.policy=POLICY",
        )?;
    }

    for object in all.iter().filter(|object| !object.unprotected && !object.host_paths.is_empty()) {
        ctx.ui.remark(format_args!(
            "The snapshots, replicas and backups of {} do not include its host paths: {}",
            object.name,
            object.host_paths.join(", ")
        ))?;
    }

    if let Some(until) = all.iter().find_map(|object| object.suspended_until).map(clock::minute) {
        ctx.ui.remark(format_args!("Automatic failovers are suspended until {until}"))?;
    }

    match all.iter().map(|object| object.assessment.level).max() {
        Some(Level::Critical) => Err(CRITICAL.into()),
        Some(Level::Limited | Level::Unprotected) => Err(WARNING.into()),
        Some(Level::Protected | Level::NoCopy) | None => Ok(()),
    }
}

async fn read(ctx: &Context, arguments: &Arguments) -> anyhow::Result<Vec<Protection>> {
    let resource = ctx.resource(arguments.instance.as_deref().unwrap_or_default())?;
    let client = ctx.client(&resource)?;
    let name = resource.name.as_str();
    super::check_supported(&client).await?;
    let mut query = Vec::from_iter((!name.is_empty()).then_some(("instance", name)));
    let path = if arguments.all_projects {
        query.push(("all-projects", "true"));
        paths::with_query(paths::PROTECTION, &query)
    } else {
        client.in_project(paths::PROTECTION, &query)
    };
    let all: Vec<Protection> = client.get(&path).await?;
    // A check with a mistyped name must not pass.
    ensure!(name.is_empty() || !all.is_empty(), "Instance not found");
    Ok(all)
}

fn survives(object: &Protection, event: fn(Survival) -> Answer) -> String {
    let answer = match object.assessment.survives.map(event) {
        None => "",
        Some(Answer::Yes) => "YES",
        Some(Answer::No) => "NO",
        Some(Answer::NotChecked) => "NOT CHECKED",
    };
    answer.to_owned()
}

fn age(moment: Option<Moment>) -> String {
    moment.map(|moment| clock::duration(moment.age)).unwrap_or_default()
}

fn failover(Failover { date, from, loss, loss_if_off, lacks, .. }: &Failover) -> String {
    let loss = describe_loss(*loss, *loss_if_off);
    let mut text = format!("{} from {from}\nLoss: {loss}", clock::minute(*date));
    text.extend(lacks.iter().map(|volume| format!("\nDetached: {volume}")));
    text
}
