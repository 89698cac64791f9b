//! `lxc auth group permission remove`

use anyhow::ensure;
use shared_api::auth::AuthGroupPut;
use shared_api::paths;

use super::selection::{HELP, Selection};
use crate::client::Tagged;
use crate::commands::auth;
use crate::context::Context;

/// Remove a permission from a group
#[derive(clap::Args)]
#[command(visible_alias = "rm", after_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, group) = auth::object(ctx, &arguments.selection.group, "group").await?;
    let selected = arguments.selection.resolve(&client).await?;
    let path = paths::auth_group(&group);
    let Tagged { mut value, etag } = client.get_tagged::<AuthGroupPut>(&path).await?;

    let count = value.permissions.len();
    value.permissions.retain(|permission| !selected.matches(permission));
    ensure!(value.permissions.len() < count, "Group {group:?} does not have {selected}");
    client.put(&path, &etag, &value).await
}
