//! `lxc storage volume move`

use reqwest::Method;
use shared_api::volumes::{Volume, VolumePost, VolumeSource};

use super::copy::{Destination, locate};
use super::transfer;
use crate::client::migration::Mode;
use crate::context::Context;

/// Move storage volumes to other pools, cluster members, projects and remotes
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Storage pool and name of the volume
    #[arg(value_name = "[remote:]pool/volume")]
    source: String,
    /// New storage pool and name, on the same remote by default
    #[arg(value_name = "[remote:]pool/volume")]
    new: String,
    /// Cluster member to move the volume to
    #[arg(long, value_name = "member")]
    destination_target: Option<String>,
    /// Connection to another remote, instead of the first one that works
    #[arg(long, value_name = "mode")]
    mode: Option<Mode>,
    /// Cluster member with the volume, if several have one of this name
    #[arg(long, value_name = "member")]
    target: Option<String>,
    /// Project to move the volume to
    #[arg(long, value_name = "project")]
    target_project: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let mut source = locate(ctx, &arguments.source, arguments.target)?;
    let new = Destination::parse(ctx, &arguments.source, &arguments.new)?;
    let project = arguments.target_project.as_deref();
    let member = arguments.destination_target.as_deref();
    if let Some(new) = new.on_other_remote(ctx, project, member)? {
        transfer::relocate(&source, &new, arguments.mode).await?;
        return Ok(ctx.ui.note("Storage volume moved successfully!")?);
    }
    let Destination { pool, name, .. } = new;
    let project = arguments.target_project.unwrap_or_default();
    let mut request = VolumePost { name, pool, project, ..VolumePost::default() };
    if let Some(member) = arguments.destination_target {
        let found: Volume = source.client.get(&source.path()).await?;
        request.source = VolumeSource { location: found.location, ..VolumeSource::default() };
        source.target = Some(member);
    }
    source.client.run(Method::POST, &source.path(), &request).await?;
    Ok(ctx.ui.note("Storage volume moved successfully!")?)
}
