//! `lxc backup target credentials`

use anyhow::ensure;
use shared_api::backups::{Secrets, Target, TargetPut};
use shared_api::paths;

use super::check;
use super::secrets::{Files, Purpose};
use crate::client::Tagged;
use crate::commands::backup::repository::TargetName;
use crate::context::Context;

/// Replace the stored password or keys of a backup target
///
/// Options replace single secrets. Without options, the command asks for all, and an empty answer keeps a secret. The
/// repository must already accept a new password ("restic key add").
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
    #[command(flatten)]
    files: Files,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let repository = arguments.target.connect(ctx).await?;
    let url = repository.url(paths::BACKUP_TARGET, &[]);
    let Tagged { value: target, etag } = repository.client.get_tagged::<Target>(&url).await?;
    ensure!(!target.url.is_empty(), "Only administrators can change backup targets");
    let secrets = arguments.files.read(ctx.ui, &target.url.parse()?, Purpose::Replace).await?;
    ensure!(secrets != Secrets::default(), "No secret was given, so nothing was changed");
    repository.client.put(&url, &etag, &TargetPut { secrets, ..target.into() }).await?;
    ctx.ui.note(format_args!("Credentials of backup target {} replaced", repository.name))?;
    check::warn(&repository).await
}
