//! `lxc backup target list`

use shared_api::backups::Target;
use shared_api::paths;

use crate::commands::backup::repository::check_supported;
use crate::commands::used_by;
use crate::context::Context;
use crate::table::{self, ListArguments, Rows};

pub(crate) async fn run(ctx: &Context, arguments: ListArguments) -> anyhow::Result<()> {
    let client = ctx.server(arguments.remote.as_deref())?;
    check_supported(&client).await?;
    let url = paths::with_query(paths::BACKUP_TARGETS, &[("recursion", "1")]);
    let targets: Vec<Target> = client.get(&url).await?;
    Ok(ctx.ui.data(table::render(arguments.output.format, &targets, rows)?)?)
}

fn rows(targets: &[Target]) -> Rows {
    let row = |target: &Target| {
        let Target { name, url, description, .. } = target.clone();
        vec![name, url, description, used_by(Some(&target.used_by))]
    };
    let columns = vec!["NAME", "URL", "DESCRIPTION", "USED BY"];
    Rows { columns, rows: targets.iter().map(row).collect() }
}
