//! `lxc cluster backup`

use std::path::PathBuf;

use anyhow::ensure;
use shared_api::server::Server;
use shared_api::{extensions, paths};

use crate::commands::exports::save_file;
use crate::context::Context;

/// Save the cluster database to a file
#[derive(clap::Args)]
#[command(
    after_help = "The file contains the configuration of the cluster and its private keys, so keep it secret. It does not \
    contain the data of instances and storage volumes (lxc export, lxc storage volume export).\n\nOn a host whose daemon \
    does not run, \"lxd cluster restore\" creates the cluster again from the file."
)]
pub(crate) struct Arguments {
    /// Name of the new file, or - for standard output
    #[arg(value_name = "file")]
    target: PathBuf,
    /// Remote to back up instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { target, remote } = arguments;
    // An existing file could be readable by others.
    ensure!(!target.exists(), "{} already exists", target.display());
    let client = ctx.server(remote.as_deref())?;
    super::check_clustered(&client).await?;
    let server: Server = client.get(paths::API).await?;
    ensure!(server.supports(extensions::CLUSTER_BACKUP), "The server cannot back up its database");
    save_file(ctx, client.download(paths::CLUSTER_BACKUP).await?, &target).await
}
