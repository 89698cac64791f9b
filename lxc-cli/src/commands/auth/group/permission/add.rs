//! `lxc auth group permission add`

use anyhow::ensure;
use shared_api::auth::AuthGroupPut;
use shared_api::paths;

use super::selection::{HELP, Selection};
use crate::client::Tagged;
use crate::commands::auth;
use crate::context::Context;

/// Grant a permission to a group
#[derive(clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, group) = auth::object(ctx, &arguments.selection.group, "group").await?;
    let selected = arguments.selection.resolve(&client).await?;
    let path = paths::auth_group(&group);
    let Tagged { mut value, etag } = client.get_tagged::<AuthGroupPut>(&path).await?;

    let permission = selected.permission();
    ensure!(!value.permissions.contains(&permission), "Group {group:?} already has {selected}");
    value.permissions.push(permission);
    client.put(&path, &etag, &value).await
}
