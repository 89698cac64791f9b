//! `lxc storage volume rename`

use anyhow::bail;
use reqwest::Method;
use shared_api::volumes::{VolumePartPost, VolumePost};

use super::SubjectOrSnapshot;
use crate::context::Context;

/// Rename custom storage volumes and their snapshots
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: SubjectOrSnapshot,
    /// New name of the volume or snapshot
    #[arg(value_name = "new-name[/snapshot]")]
    new_name: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let old = arguments.subject.volume.clone();
    let new = arguments.new_name;
    let found = arguments.subject.locate(ctx)?;
    let name = match (&found.snapshot, new.split_once('/')) {
        (None, _) => {
            let request = VolumePost { name: new.clone(), ..VolumePost::default() };
            found.client.create(&found.path(), &request).await?;
            new
        }
        (Some(_), Some((volume, name))) if volume == found.volume => {
            let request = VolumePartPost { name: name.to_owned() };
            found.client.run(Method::POST, &found.path(), &request).await?;
            request.name
        }
        _ => bail!("Invalid new snapshot name, parent volume must be the same as source"),
    };
    Ok(ctx.ui.note(format_args!("Renamed storage volume from \"{old}\" to \"{name}\""))?)
}
