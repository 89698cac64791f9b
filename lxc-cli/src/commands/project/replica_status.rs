//! `lxc project replica-status`

use anyhow::{Context as _, ensure};
use shared_api::paths;
use shared_api::projects::ProjectState;
use shared_api::sites::{Replication, StandbyCopy};

use crate::client::Client;
use crate::clock;
use crate::commands::backup::time;
use crate::context::Context;
use crate::table::{self, Format, OutputArguments, Rows};

/// Show the copies of a project at its standby site
///
/// Works at both sites. The exit status is 1 if there is a problem.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the project
    #[arg(value_name = "[remote:]project")]
    name: String,
    #[command(flatten)]
    output: OutputArguments,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.name, "project")?;
    let problems = print(ctx, &client, &name, arguments.output.format).await?.all_problems();
    ensure!(problems.is_empty(), "The replication has problems:\n{}", problems.join("\n"));
    Ok(())
}

/// Prints the replication of a project, and returns it.
pub(crate) async fn print(
    ctx: &Context,
    client: &Client,
    project: &str,
    format: Format,
) -> anyhow::Result<Replication> {
    let state = require(client, project).await?;
    if format == Format::Table {
        let drill = state.last_drill.as_ref().map_or("none".to_owned(), |drill| {
            let result = if drill.error.is_empty() { "passed" } else { "failed" };
            format!("{result} at {}", time::show(drill.date))
        });
        let Replication { mode, link, .. } = &state;
        ctx.ui.data(format!("Mode: {mode}\nLink: {link}\nLast drill: {drill}\n"))?;
    }

    let columns = vec!["NAME", "TYPE", "AGE OF COPY", "AT PROMOTION", "PROBLEM"];
    let rows = Rows { columns, rows: state.copies.iter().map(row).collect() };
    ctx.ui.data(table::render_object(format, &state, rows)?)?;
    Ok(state)
}

/// Returns the replication of a project, if it has a replica mode.
pub(super) async fn read(client: &Client, project: &str) -> anyhow::Result<Option<Replication>> {
    let state = client.get_tagged::<ProjectState>(&paths::project_state(project)).await?;
    Ok(state.value.replication)
}

/// Returns the replication of a project that must have a replica mode.
pub(super) async fn require(client: &Client, project: &str) -> anyhow::Result<Replication> {
    read(client, project).await?.with_context(|| format!("Project \"{project}\" is not replicated"))
}

fn row(copy: &StandbyCopy) -> Vec<String> {
    let fate = match copy {
        StandbyCopy { deleted: true, .. } => "original deleted",
        StandbyCopy { starts: true, .. } => "starts",
        _ => "",
    };
    vec![
        copy.name.clone(),
        if copy.is_volume { "volume" } else { "instance" }.to_owned(),
        copy.current.map_or("none".to_owned(), |moment| clock::duration(moment.age)),
        fate.to_owned(),
        copy.problem.clone(),
    ]
}
