//! `lxc backup files`

use shared_api::backups::{File, FileKind, FilesPost, Subject};

use super::repository::TargetName;
use super::selection::{self, Moment};
use super::{size, time};
use crate::context::Context;
use crate::table::{self, OutputArguments, Rows};

/// List the files in the backup of an instance or volume
#[derive(clap::Args)]
#[command(after_help = "Examples:
  lxc backup files offsite web /etc
  lxc backup files offsite --volume default/data --recursive --at 2026-12-01")]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
    /// Name of the instance; left out with --volume
    #[arg(value_name = "instance")]
    instance: Option<String>,
    /// Directory or file to list, instead of /
    #[arg(value_name = "path")]
    path: Option<String>,
    /// List the files of a custom volume
    #[arg(long, value_name = "pool/volume", value_parser = selection::volume)]
    volume: Option<Subject>,
    /// Include the contents of subdirectories
    #[arg(short, long)]
    recursive: bool,
    #[command(flatten)]
    moment: Moment,
    #[command(flatten)]
    output: OutputArguments,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { target, instance, path, volume, recursive, moment, output } = arguments;
    let (subject, path) = selection::split(volume, instance, path)?;
    let repository = target.connect(ctx).await?;
    let source = moment.select(&repository.client, subject);
    let request = FilesPost { source, path: path.unwrap_or_else(|| "/".to_owned()), recursive };
    let files = repository.files(&request).await?;
    Ok(ctx.ui.data(table::render(output.format, &files, rows)?)?)
}

fn rows(files: &[File]) -> Rows {
    let row = |file: &File| {
        let (kind, size) = match file.kind {
            FileKind::File => ("file", size(file.size)),
            FileKind::Directory => ("directory", String::new()),
            FileKind::Symlink => ("symlink", String::new()),
            FileKind::Special => ("special", String::new()),
        };
        vec![
            file.path.clone(),
            kind.to_owned(),
            format!("{:04o}", file.mode),
            format!("{}:{}", file.uid, file.gid),
            size,
            time::show(file.modified_at),
        ]
    };
    let columns = vec!["PATH", "TYPE", "MODE", "OWNER", "SIZE", "MODIFIED"];
    Rows { columns, rows: files.iter().map(row).collect() }
}
