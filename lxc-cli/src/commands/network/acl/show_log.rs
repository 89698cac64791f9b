//! `lxc network acl show-log`

use shared_api::paths;

use crate::context::Context;

/// Show network ACL log
///
/// Prints a line of JSON for each packet that a rule with `state=logged` has matched in an OVN network.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the ACL
    #[arg(value_name = "[remote:]ACL")]
    acl: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.acl, "network ACL")?;
    let log = client.download(&client.in_project(&paths::network_acl_log(name), &[])).await?;
    Ok(ctx.ui.document(&log.bytes().await?)?)
}
