//! `lxc backup restore`

mod download;
mod everything;
mod unpack;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use shared_api::backups::{FilesPost, RestorePost, Selector, Subject};
use shared_api::paths;

use super::repository::{Repository, TargetName};
use super::selection::{self, Moment};
use crate::context::{self, Context};

/// Restore an instance, a volume, files or everything from a backup
///
/// Without --at and --id, the newest backup is used.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  lxc backup restore offsite web web2 --at 2026-12-01
      Restore the last backup of that day as a new instance.
  lxc backup restore offsite --volume default/data --replace
      Replace the contents of a volume.
  lxc backup restore offsite web --file /etc/hosts .
      Write a file of the backup to the current directory.
  lxc backup restore offsite --all --dry-run
      Show the steps that rebuild a lost cluster.")]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
    /// Name of the instance; left out with --volume
    #[arg(value_name = "instance")]
    instance: Option<String>,
    /// New name. With --file, the destination on this machine, or - for standard output
    #[arg(value_name = "name")]
    name: Option<String>,
    /// Restore a custom volume
    #[arg(long, value_name = "pool/volume", value_parser = selection::volume)]
    volume: Option<Subject>,
    #[command(flatten)]
    moment: Moment,
    #[command(flatten)]
    placement: Placement,
    /// Only download this file or directory, without owners and special files. Standard output receives a directory
    /// as a tarball
    #[arg(long, value_name = "path", conflicts_with = "Placement")]
    file: Option<String>,
    /// Download the cluster database to a new file, for "lxd cluster restore"
    #[arg(long, value_name = "file", conflicts_with_all = ["instance", "volume", "file", "Placement"])]
    database: Option<PathBuf>,
    /// Restore everything that is missing: projects, storage pools, networks, profiles, volumes and instances
    #[arg(long, conflicts_with_all = ["instance", "volume", "file", "database", "Placement", "at", "id"])]
    all: bool,
    /// With --all, only print the steps
    #[arg(long)]
    dry_run: bool,
    /// With --all, also restore trusted certificates, identities and single sign-on, even if they were revoked since
    #[arg(long)]
    identities: bool,
}

/// The options for a restored instance or volume.
#[derive(clap::Args)]
struct Placement {
    /// Storage pool for all data, instead of the pools in the backup
    #[arg(short, long, value_name = "pool")]
    storage: Option<String>,
    /// Cluster member to restore to
    #[arg(long = "target", value_name = "member")]
    member: Option<String>,
    /// Project to restore to, instead of that of the backup
    #[arg(long, value_name = "project")]
    target_project: Option<String>,
    /// Replace the data and the configuration of an existing instance or volume
    #[arg(long)]
    replace: bool,
    /// Start the instance afterwards
    #[arg(long, conflicts_with = "volume")]
    start: bool,
    /// Attach existing volumes as they are, instead of restoring those in the backup
    #[arg(long, conflicts_with = "volume")]
    reuse_volumes: bool,
    /// Also restore the other instances of its group, from the same moment
    #[arg(long, conflicts_with_all = ["volume", "name"])]
    group: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { target, moment, dry_run, identities, .. } = arguments;
    if arguments.all {
        let repository = target.connect(ctx).await?;
        let mut query = Vec::from_iter(moment.cluster.as_deref().map(|id| ("cluster", id)));
        query.extend(identities.then_some(("identities", "1")));
        let plan = everything::plan(&repository, &query).await?;
        return match dry_run {
            true => everything::print(ctx.ui, &plan),
            false => everything::apply(&repository, &plan).await,
        };
    }
    ensure!(!dry_run, "--dry-run only applies to --all");
    ensure!(!identities, "--identities only applies to --all");
    if let Some(destination) = arguments.database {
        let repository = target.connect(ctx).await?;
        let source = moment.select(&repository.client, selection::database());
        return download::database(ctx, &repository, source, &destination).await;
    }
    let (subject, name) = selection::split(arguments.volume, arguments.instance, arguments.name)?;
    let repository = target.connect(ctx).await?;
    let source = moment.select(&repository.client, subject);
    let Some(path) = arguments.file else {
        return arguments.placement.restore(&repository, source, name).await;
    };
    let destination = name.filter(|name| !name.is_empty());
    let destination =
        destination.context("Add a destination for --file: a path, or - for standard output")?;
    let request = FilesPost { source, path, recursive: false };
    download::files(ctx, &repository, &request, Path::new(&destination)).await
}

impl Placement {
    async fn restore(
        self,
        repository: &Repository,
        source: Selector,
        name: Option<String>,
    ) -> anyhow::Result<()> {
        let Self { storage, member, target_project, replace, start, reuse_volumes, group } = self;

        let path = paths::of_target(paths::TARGET_RESTORE, &repository.name);
        let query = context::target(member.as_deref());
        let url = repository.client.in_other_project(&path, target_project.as_deref(), &query);
        let subject = format!("{}{}", if group { "the group of " } else { "" }, source.subject);
        let renamed = name.as_ref().map(|name| format!(" as \"{name}\"")).unwrap_or_default();
        let request = RestorePost {
            source,
            name: name.unwrap_or_default(),
            pool: storage.unwrap_or_default(),
            replace,
            start,
            reuse_volumes,
            group,
            ..RestorePost::default()
        };
        repository.run(&format!("Restoring {subject}"), &url, &request).await?;
        Ok(repository.ui.note(format_args!("Restored {subject}{renamed}"))?)
    }
}
