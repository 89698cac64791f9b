//! `lxc placement-group list`

use shared_api::config::placement::{POLICY, RIGOR};
use shared_api::config::{Effective, setting};
use shared_api::paths;
use shared_api::placement::PlacementGroup;

use crate::commands::used_by;
use crate::context::Context;
use crate::table::{self, Column, ListArguments};

/// List placement groups
#[derive(clap::Args)]
#[command(visible_alias = "ls")]
pub(crate) struct Arguments {
    #[command(flatten)]
    list: ListArguments,
    /// List the placement groups of all projects
    #[arg(long)]
    all_projects: bool,
    /// Columns to show: e (project), n (name), d (description), p (policy), r (rigor), s (scope), u (used by)
    #[arg(short, long, value_name = "columns")]
    columns: Option<String>,
}

const COLUMNS: [Column<PlacementGroup>; 7] = [
    ('e', "PROJECT", |group| group.project.clone()),
    ('n', "NAME", |group| group.name.clone()),
    ('d', "DESCRIPTION", |group| group.description.clone()),
    ('p', "POLICY", |group| value(group, POLICY)),
    ('r', "RIGOR", |group| value(group, RIGOR)),
    ('s', "SCOPE", |group| value(group, setting::placement::SCOPE.name)),
    ('u', "USED BY", |group| used_by(Some(&group.used_by))),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { list, all_projects, columns } = arguments;
    let columns = match columns {
        Some(letters) => table::choose(&COLUMNS, &letters)?,
        None => COLUMNS[usize::from(!all_projects)..].to_vec(),
    };

    let client = ctx.server(list.remote.as_deref())?;
    let path = if all_projects {
        paths::with_query(paths::PLACEMENT_GROUPS, &[("recursion", "1"), ("all-projects", "true")])
    } else {
        client.in_project(paths::PLACEMENT_GROUPS, &[("recursion", "1")])
    };
    let groups: Vec<PlacementGroup> = client.get(&path).await?;

    let text = table::render(list.output.format, &groups, |all| table::cells(&columns, all))?;
    Ok(ctx.ui.data(text)?)
}

fn value(group: &PlacementGroup, key: &str) -> String {
    Effective::placement(&group.config).get(key).to_owned()
}
