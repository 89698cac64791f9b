//! `lxc backup …`

mod create;
mod delete;
mod files;
mod list;
mod prune;
mod repository;
mod restore;
mod selection;
mod targets;
mod test;
pub(super) mod time;

use clap::{Args, Subcommand};
use shared_api::size::Size;

use crate::context::Context;

/// Back up instances and volumes to restic repositories, and restore them
#[derive(Args)]
#[command(after_help = "Examples:
  lxc backup target add offsite sftp:backup@host:/lxd
  lxc backup create offsite web
  lxc backup restore offsite web web2

The keys backups.target, backups.schedule and backups.keep schedule backups:
  lxc config set web backups.target=offsite backups.schedule=@daily backups.keep=daily=14")]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Create(create::Arguments),
    Delete(delete::Arguments),
    Files(files::Arguments),
    List(list::Arguments),
    Prune(prune::Arguments),
    Restore(restore::Arguments),
    Target(targets::Group),
    Test(test::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Files(arguments) => files::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Prune(arguments) => prune::run(ctx, arguments).await,
        Verb::Restore(arguments) => restore::run(ctx, arguments).await,
        Verb::Target(group) => targets::run(ctx, group).await,
        Verb::Test(arguments) => test::run(ctx, arguments).await,
    }
}

/// Returns the beginning of a backup's id, as restic shows it.
pub(crate) fn short_id(id: &str) -> &str {
    id.get(..8).unwrap_or(id)
}

/// Returns the cell for a number of bytes.
fn size(bytes: u64) -> String {
    Size::from_bytes(bytes).unwrap_or(Size::MAX).human()
}
