//! `lxc cluster remove`

use anyhow::bail;
use shared_api::paths;

use crate::context::Context;

/// Remove a member from the cluster
#[derive(clap::Args)]
#[command(
    visible_alias = "rm",
    after_help = "The member becomes a standalone server, without the storage pools, networks and profiles of \
    the cluster. A member that does not respond can only be removed with --force. When it returns, run \
    \"lxc cluster disable\" on it to clear its copy of the cluster's configuration."
)]
pub(crate) struct Arguments {
    /// Name of the cluster member
    #[arg(value_name = "[remote:]member")]
    member: String,
    /// Remove the member even if it does not respond
    #[arg(short, long)]
    force: bool,
    /// Do not ask for confirmation of --force
    #[arg(long)]
    yes: bool,
}

const WARNING: &str = "\
A member that is removed while it is offline keeps its copy of the cluster's
configuration until someone clears it. Instances and volumes that only exist on
this member are lost to the cluster.

If the member is running or can be started, remove it without --force instead.
It then becomes a standalone server automatically.
";

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.member, "cluster member")?;
    let mut path = paths::cluster_member(&name);
    if arguments.force {
        if !arguments.yes {
            confirm(ctx, &name).await?;
        }
        path = paths::with_query(&path, &[("force", "1")]);
    }
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Member {name} removed"))?)
}

pub(super) async fn confirm(ctx: &Context, name: &str) -> anyhow::Result<()> {
    let question =
        format!("{WARNING}\nAre you really sure you want to force removing {name}? (yes/no): ");
    if !ctx.ui.confirm(&question).await? {
        bail!("User aborted delete operation");
    }
    Ok(())
}
