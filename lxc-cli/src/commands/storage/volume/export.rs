//! `lxc storage volume export`

use std::path::PathBuf;

use anyhow::ensure;
use reqwest::Response;
use shared_api::volumes::CUSTOM;

use super::{Located, VolumeArgument};
use crate::commands::exports::{self, Backup, FILE, Format, save_file};
use crate::context::Context;

/// Export custom storage volumes as backup tarballs
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: VolumeArgument,
    /// Name of the new file, or - for standard output
    #[arg(value_name = "file", default_value = FILE)]
    file: PathBuf,
    #[command(flatten)]
    format: Format,
    /// Export the volume without its snapshots
    #[arg(long)]
    volume_only: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, file, format, volume_only } = arguments;
    let found = subject.locate(ctx)?;
    ensure!(
        found.kind == CUSTOM,
        "Only \"custom\" volumes can be exported; use lxc export for instances"
    );

    let backup = Backup { has_snapshots: !volume_only, ..found.backup(format) };
    backup.receive(async |answer: Response| save_file(ctx, answer, &file).await).await
}

impl Located {
    /// Returns a backup of the volume with its snapshots.
    pub(super) fn backup(&self, format: Format) -> Backup<'_> {
        let member = self.target.as_deref();
        let subject = exports::Exported::Volume { pool: &self.pool, name: &self.volume, member };
        Backup { client: &self.client, subject, has_snapshots: true, disk_volumes: "", format }
    }
}
