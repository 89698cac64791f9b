//! `lxc cluster doctor`

use clap::ValueEnum;
use shared_api::health::{Code, Finding, TunnelReport};
use shared_api::{extensions, paths};

use crate::context::Context;
use crate::error::Exit;
use crate::{json, manual};

/// Find the problems of the cluster and their solutions
#[derive(clap::Args)]
#[command(
    after_help = "Checks the members, their connections, clocks, versions, disks and tasks, the majority and replication of the \
    database, the certificate, replicas, failovers, backups, and all warnings that are not acknowledged. It sends test packets through the tunnels of the networks. It also checks a standalone server. The exit code is 1 if there are problems. \
    On a host whose daemon does not run, use \"lxd cluster doctor\"."
)]
pub(crate) struct Arguments {
    /// Remote to query instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
    /// Format of the output
    #[arg(short, long, value_enum, value_name = "format", default_value = "text")]
    format: Format,
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Text,
    Json,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let client = ctx.server(arguments.remote.as_deref())?;
    client.require(extensions::PROTECTION, "the doctor").await?;

    // The server would otherwise reuse an earlier measurement. A failure does not prevent the other checks.
    let tunnels = client.get(paths::CLUSTER_TUNNELS).await;
    let tunnels = tunnels.unwrap_or_else(|error| TunnelReport::failed(&error.to_string()));
    for subject in &tunnels.unchecked {
        ctx.ui.diagnose(format_args!("Not checked: {subject}\n"))?;
    }
    if let Some(traffic) = &tunnels.cleartext {
        ctx.ui.diagnose(format_args!("Not encrypted: {traffic}\n"))?;
    }

    let mut findings: Vec<Finding> = client.get(paths::CLUSTER_DOCTOR).await?;
    findings.retain(|finding| finding.code != Code::NotChecked);
    match arguments.format {
        Format::Json => ctx.ui.data(json::line(&findings)?)?,
        Format::Text if findings.is_empty() => ctx.ui.note("No problems found")?,
        Format::Text => {
            findings.iter().try_for_each(|finding| ctx.ui.data(finding))?;
            ctx.ui.remark(manual::explanations(&client, &findings).await?)?;
        }
    }
    if findings.is_empty() { Ok(()) } else { Err(Exit(1).into()) }
}
