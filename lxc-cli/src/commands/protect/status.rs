//! `lxc protect status`

use anyhow::ensure;
use shared_api::paths;
use shared_api::protection::{Failover, Moment, Protection, describe_loss};

use crate::clock;
use crate::context::Context;
use crate::error::{self, Exit};
use crate::table::{self, Column, OutputArguments};

/// Show the age of snapshots, replicas and backups, and name unprotected instances
#[derive(clap::Args)]
#[command(after_help = "States of the failover:\n  \
    AUTOMATIC    The instance would fail over automatically, and stops if its member loses the quorum\n  \
    SUSPENDED    It keeps running without a quorum, because of \"lxc protect suspend\"\n  \
    MANUAL       It would fail over with \"lxc protect failover\"\n  \
    NOT READY    It would not survive the loss of its member now\n  \
    NOT CHECKED  A member is busy or runs an earlier release\n  \
    IMPOSSIBLE   It depends on its host, or the cluster has fewer than three members\n  \
    OFF          It has no replicas\n\n\
    Exit codes, as for monitoring plugins:\n  \
    0  Everything is protected\n  \
    1  An instance is unprotected, its failover is impossible or suspended, or its forward depends on one member\n  \
    2  An instance is down or not ready, or a replica, backup, restore test or prune has a problem\n  \
    3  The status could not be read")]
pub(crate) struct Arguments {
    /// Name of the instance, or remote whose instances and volumes to show
    #[arg(value_name = "[remote:]instance")]
    instance: Option<String>,
    /// Show the instances and volumes of all projects
    #[arg(long)]
    all_projects: bool,
    #[command(flatten)]
    output: OutputArguments,
}

/// The exit codes of monitoring plugins.
const WARNING: Exit = Exit(1);
const CRITICAL: Exit = Exit(2);
const UNKNOWN: Exit = Exit(3);

const COLUMNS: [Column<Protection>; 11] = [
    ('e', "PROJECT", |one| one.project.clone()),
    ('n', "NAME", Protection::label),
    ('L', "LOCATION", |one| one.location.clone()),
    ('P', "POLICY", |one| one.policy.clone()),
    ('S', "SNAPSHOT", |one| age(one.last_snapshot)),
    ('b', "BACKUP", |one| age(one.last_backup)),
    ('t', "TESTED", |one| age(one.last_test)),
    ('s', "FAILOVER", |one| super::state(one).to_owned()),
    ('r', "REPLICAS", |one| super::replicas(one).join("\n")),
    ('f', "LAST FAILOVER", |one| one.last_failover.as_ref().map(failover).unwrap_or_default()),
    ('p', "PROBLEMS", |one| super::problems(one).join("\n")),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let all = read(ctx, &arguments).await.map_err(|error| {
        error::exit_code(Err(error), &ctx.ui);
        UNKNOWN
    })?;
    let columns = &COLUMNS[usize::from(!arguments.all_projects)..];
    ctx.ui.data(table::render(arguments.output.format, &all, |all| table::cells(columns, all))?)?;
    let has_unprotected = all.iter().any(|one| one.unprotected);
    if has_unprotected {
        ctx.ui.remark(
            "Unprotected instances have no scheduled snapshots, no replicas, and no scheduled backups yet.\n\
             To attach a policy: lxc config set INSTANCE protect.policy=POLICY",
        )?;
    }

    let suspension = all.iter().find_map(|one| one.suspended_until).map(clock::minute);
    if let Some(until) = &suspension {
        ctx.ui.remark(format_args!("Automatic failovers are suspended until {until}"))?;
    }

    if all.iter().any(is_critical) {
        return Err(CRITICAL.into());
    }

    let is_limited =
        |one: &Protection| !one.obstacle.is_empty() || !one.forward_problems.is_empty();
    if has_unprotected || suspension.is_some() || all.iter().any(is_limited) {
        return Err(WARNING.into());
    }
    Ok(())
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

fn is_critical(one: &Protection) -> bool {
    // A server of an earlier release names no problem for this state.
    super::state(one) == "NOT READY"
        || !one.outage.is_empty()
        || !one.problems.is_empty()
        || !one.backup_problems.is_empty()
}

fn age(moment: Option<Moment>) -> String {
    moment.map(|moment| clock::duration(moment.age)).unwrap_or_default()
}

fn failover(Failover { date, from, loss, lacks, .. }: &Failover) -> String {
    let mut text = format!("{} from {from}\nLoss: {}", clock::minute(*date), describe_loss(*loss));
    text.extend(lacks.iter().map(|volume| format!("\nDetached: {volume}")));
    text
}
