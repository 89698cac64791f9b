//! `lxc cluster selftest`
//!
//! The [`checks`] follow a [`Plan`] in a temporary [`project`], and record their outcomes in a [`Journal`]. Only
//! [`view`] presents them.

mod checks;
mod cleanup;
mod guest;
mod journal;
mod plan;
mod project;
mod remedies;
mod report;
mod view;
mod wait;

use std::net::IpAddr;

use anyhow::ensure;
use clap::builder::NonEmptyStringValueParser;
use futures::FutureExt;
use shared_api::cluster::SelftestOutput;
use shared_api::config::Map;
use shared_api::extensions;
use shared_api::projects::DEFAULT;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::client::Client;
use crate::context::Context;
use crate::error::{Exit, Interrupted, with_causes};
use crate::{clock, json};
use checks::Run;
use journal::Journal;
use plan::Plan;
use report::{Check, PlacedCheck, Report, Verdict};
use view::{Format, Steps};

/// Test the members, storage pools and network with temporary instances
#[derive(clap::Args)]
#[command(
    after_help = "Launches an instance on each member and in each storage pool, in a temporary project. The instances \
    resolve and reach each other, are restored from snapshots, move, and start from replicas. A checksum verifies their \
    data after each step. Other instances are not touched. The command also tests a standalone server.\n\n\
    The exit code is 1 if a check has failed, and 2 if checks were skipped."
)]
pub(crate) struct Arguments {
    /// Remote to test instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
    /// Image of the instances; the default is the smallest stored image from an image server, or else images:debian/12
    #[arg(long, value_name = "[remote:]image", value_parser = NonEmptyStringValueParser::new())]
    image: Option<String>,
    /// Test with virtual machines instead of containers
    #[arg(long)]
    vm: bool,
    /// Network of the instances, instead of that in the profile "default"
    #[arg(short, long, value_name = "network", value_parser = NonEmptyStringValueParser::new())]
    network: Option<String>,
    /// Also back up instances to this target, restore them, and delete their backups
    #[arg(long, value_name = "target", value_parser = NonEmptyStringValueParser::new())]
    backup_target: Option<String>,
    /// Also pass this unused address of the hosts' network from member to member
    #[arg(long, value_name = "address")]
    floating_address: Option<IpAddr>,
    /// Format of the report
    #[arg(short, long, value_enum, value_name = "format", default_value = "table")]
    format: Format,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let report = match report(ctx, &arguments).boxed_local().await {
        Err(error) if matches!(arguments.format, Format::Json) && !error.is::<Interrupted>() => {
            let failure = SelftestOutput::Failure { error: with_causes(&error, &ctx.ui) };
            // The error follows on stderr in any case.
            let _ = ctx.ui.data(json::line(&failure)?);
            return Err(error);
        }
        report => report?,
    };

    // A closed pipe counts as a success, so its error must not replace the verdict.
    let printed = ctx.ui.data(view::render(&report, arguments.format)?);
    match report.result {
        Verdict::Passed => Ok(printed?),
        Verdict::Failed => Err(Exit(1).into()),
        Verdict::Incomplete => Err(Exit(2).into()),
        Verdict::Interrupted => Err(Interrupted.into()),
    }
}

async fn report(ctx: &Context, arguments: &Arguments) -> anyhow::Result<Report> {
    ensure!(ctx.project.is_none(), "The self-test creates its own project; leave out --project");

    let server = connect(ctx, arguments, DEFAULT)?;
    server.require(extensions::PROTECTION, "the self-test").await?;
    let plan = Plan::new(ctx, &server, arguments).boxed_local().await?;
    let client = connect(ctx, arguments, &project::new_name())?;

    let stop = CancellationToken::new();
    tokio::select! {
        biased;
        ended = handle_signals(ctx, &stop) => ended,
        report = test(ctx, &client, &plan, &stop).boxed_local() => report,
    }
}

fn connect(ctx: &Context, arguments: &Arguments, project: &str) -> anyhow::Result<Client> {
    let client = ctx.server(arguments.remote.as_deref())?;

    Ok(client.with_project(Some(project.to_owned())).without_progress())
}

/// Runs the checks in the client's project, which only exists meanwhile.
async fn test(
    ctx: &Context,
    client: &Client,
    plan: &Plan,
    stop: &CancellationToken,
) -> anyhow::Result<Report> {
    let started_at = clock::now();
    let steps = Steps::new(ctx.ui);
    let show = |subject: &PlacedCheck| steps.show(subject);
    let journal = Journal::new(&show);
    let run = Run { ctx, client, plan, journal: &journal, uninterrupted: Mutex::default() };
    let stopped = async {
        stop.cancelled().await;
        drop(run.uninterrupted.lock().await);
    };

    project::create(client, plan).await?;
    let is_interrupted = tokio::select! {
        biased;
        () = stopped => true,
        () = project::keep(client) => {
            // The cleanup must follow even if stderr is closed.
            let _ = ctx.ui.diagnose("The project of this self-test was removed\n");
            true
        }
        () = run.all().boxed_local() => false,
    };

    let removal = cleanup::remove(client, client.project());
    journal.check(PlacedCheck::new(Check::Cleanup), removal).await;

    let mut outcomes = journal.into_outcomes();
    remedies::add(client, plan, &mut outcomes).await;

    let result = if is_interrupted { Verdict::Interrupted } else { Verdict::of(&outcomes) };
    Ok(Report::new(ctx, plan, started_at, result, outcomes))
}

/// Requests a stop after the first Ctrl-C or SIGTERM, and fails after the second.
async fn handle_signals(ctx: &Context, stop: &CancellationToken) -> anyhow::Result<Report> {
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    let mut next = async || {
        tokio::select! {
            _ = interrupts.recv() => {}
            _ = terminations.recv() => {}
        }
    };
    ctx.forwards_signals.set(true);

    next().await;
    stop.cancel();
    // Ctrl-C also ends the reader of a pipe, which must not prevent the cleanup.
    let _ =
        ctx.ui.remark("Stopping; press Ctrl-C again to leave the cleanup to the next self-test");

    next().await;
    Err(Interrupted.into())
}

fn map<const N: usize>(pairs: [(&str, &str); N]) -> Map {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}
