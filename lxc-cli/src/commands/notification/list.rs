//! `lxc notification target list`

use shared_api::notifications::{Status, Target};
use shared_api::paths;

use crate::context::Context;
use crate::table::{self, ListArguments, Rows};

pub(crate) async fn run(ctx: &Context, arguments: ListArguments) -> anyhow::Result<()> {
    let client = ctx.server(arguments.remote.as_deref())?;
    super::check_supported(&client).await?;

    let url = paths::with_query(paths::NOTIFICATION_TARGETS, &[("recursion", "1")]);
    let targets: Vec<Target> = client.get(&url).await?;
    Ok(ctx.ui.data(table::render(arguments.output.format, &targets, rows)?)?)
}

fn rows(targets: &[Target]) -> Rows {
    let row = |target: &Target| {
        let Target { name, kind, destination, status, queued, error, .. } = target.clone();
        let status = match status {
            Status::Untested => "UNTESTED",
            Status::Working => "WORKING",
            Status::Failing => "FAILING",
        };
        vec![name, kind, destination, status.to_owned(), queued.to_string(), error]
    };

    let columns = vec!["NAME", "TYPE", "DESTINATION", "STATUS", "QUEUED", "ERROR"];
    Rows { columns, rows: targets.iter().map(row).collect() }
}
