//! `lxc backup target add`

use shared_api::backups::{TargetPut, TargetsPost};
use shared_api::paths;

use super::check;
use super::location::Location;
use super::secrets::{Files, Purpose};
use crate::commands::backup::repository::Repository;
use crate::context::Context;
use crate::pairs;

/// Add a backup target, and create its repository unless it exists
///
/// The command asks for the password of the repository and for the keys of its server, unless options name their
/// files. If standard input is not a terminal, it has one line for each: the password, the access key, the secret key.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  lxc backup target add nas /mnt/nas/lxd
  lxc backup target add offsite sftp:backup@host:/lxd --ssh-key-file backup.key
  lxc backup target add cloud s3:https://s3.example.com/bucket limits.upload=10MB
  lxc backup target add rest rest:https://user@host:8000/lxd")]
pub(crate) struct Arguments {
    /// Name of the new target
    #[arg(value_name = "[remote:]name")]
    name: String,
    /// Location of the repository: a directory of the servers, sftp:…, s3:… or rest:…
    #[arg(value_name = "url")]
    url: String,
    /// Configuration of the new target
    #[arg(value_name = "key=value")]
    config: Vec<String>,
    /// Description of the new target
    #[arg(long, value_name = "text")]
    description: Option<String>,
    #[command(flatten)]
    files: Files,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { name, url, config, description, files } = arguments;
    let location: Location = url.parse()?;
    // The error does not repeat the argument, because that may be a password.
    let invalid = "The arguments after the URL must be key=value. Secrets are never arguments";
    let config = pairs::parse(&config, |_| invalid.to_owned())?;
    let repository = Repository::connect(ctx, &name).await?;
    let secrets = files.read(ctx.ui, &location, Purpose::Add).await?;
    let settings = TargetPut { description: description.unwrap_or_default(), config, secrets };
    let request = TargetsPost { name: repository.name.clone(), url: location.url, settings };
    let progress = ctx.ui.progress("Opening the repository");
    repository.client.create(paths::BACKUP_TARGETS, &request).await?;
    drop(progress);
    ctx.ui.note(format_args!("Backup target {} added", request.name))?;
    ctx.ui
        .remark("Keep the password outside the cluster. Without it, no backup can be restored.")?;
    check::warn(&repository).await
}
