//! `lxc storage volume …`

mod attach;
mod copy;
mod create;
mod delete;
mod detach;
mod edit;
mod export;
mod get;
mod import;
mod info;
mod list;
mod r#move;
mod rename;
mod restore;
mod set;
mod show;
mod snapshot;
mod transfer;

use anyhow::bail;
use clap::{Args, Subcommand};
use shared_api::instances::Instance;
use shared_api::paths;
use shared_api::profiles::Profile;
use shared_api::volumes::CUSTOM;

use crate::client::Client;
use crate::context::{self, Context};

/// Manage storage volumes
///
/// Unless a name begins with a type, such as `container/`, the commands are about custom volumes, which users create.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Attach(attach::Arguments<Instance>),
    AttachProfile(attach::Arguments<Profile>),
    Copy(copy::Arguments),
    Create(create::Arguments),
    Delete(delete::Arguments),
    Detach(detach::Arguments<Instance>),
    DetachProfile(detach::Arguments<Profile>),
    Edit(edit::Arguments),
    Export(export::Arguments),
    Get(get::Arguments),
    Import(import::Arguments),
    Info(info::Arguments),
    List(list::Arguments),
    Move(r#move::Arguments),
    Rename(rename::Arguments),
    Restore(restore::Arguments),
    Set(set::Arguments),
    Show(show::Arguments),
    Snapshot(snapshot::Arguments),
    Unset(set::UnsetArguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Attach(arguments) => attach::run(ctx, arguments).await,
        Verb::AttachProfile(arguments) => attach::run_for_profile(ctx, arguments).await,
        Verb::Copy(arguments) => copy::run(ctx, arguments).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Detach(arguments) => detach::run(ctx, arguments).await,
        Verb::DetachProfile(arguments) => detach::run(ctx, arguments).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Export(arguments) => export::run(ctx, arguments).await,
        Verb::Get(arguments) => get::run(ctx, arguments).await,
        Verb::Import(arguments) => import::run(ctx, arguments).await,
        Verb::Info(arguments) => info::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Move(arguments) => r#move::run(ctx, arguments).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::Restore(arguments) => restore::run(ctx, arguments).await,
        Verb::Set(arguments) => set::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
        Verb::Snapshot(arguments) => snapshot::run(ctx, arguments).await,
        Verb::Unset(arguments) => set::run_unset(ctx, arguments).await,
    }
}

/// The volume that a command is about.
#[derive(Args)]
struct VolumeArgument {
    /// Name of the storage pool
    #[arg(value_name = "[remote:]pool")]
    pool: String,
    /// Name of the volume
    #[arg(value_name = "volume")]
    volume: String,
    #[command(flatten)]
    member: Member,
}

/// The volume or snapshot that a command is about.
#[derive(Args)]
struct SubjectOrSnapshot {
    /// Name of the storage pool
    #[arg(value_name = "[remote:]pool")]
    pool: String,
    /// Name of the volume or snapshot
    #[arg(value_name = "volume[/snapshot]")]
    volume: String,
    #[command(flatten)]
    member: Member,
}

#[derive(Args)]
struct Member {
    /// Cluster member with the volume, if several have one of this name
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

/// A volume or snapshot on a server.
struct Located {
    client: Client,
    pool: String,
    /// `custom`, or another type that the argument names.
    kind: String,
    volume: String,
    snapshot: Option<String>,
    target: Option<String>,
}

impl VolumeArgument {
    fn locate(self, ctx: &Context) -> anyhow::Result<Located> {
        let found = Located::new(ctx, &self.pool, &self.volume, self.member.target)?;
        if found.snapshot.is_some() {
            bail!("Invalid volume name");
        }
        Ok(found)
    }
}

impl SubjectOrSnapshot {
    fn locate(self, ctx: &Context) -> anyhow::Result<Located> {
        Located::new(ctx, &self.pool, &self.volume, self.member.target)
    }
}

impl Located {
    /// Parses the arguments `[remote:]pool` and `[type/]volume[/snapshot]`.
    fn new(
        ctx: &Context,
        pool: &str,
        volume: &str,
        target: Option<String>,
    ) -> anyhow::Result<Self> {
        let (client, pool) = ctx.object(pool, "pool")?;
        let (kind, name) = match volume.split_once('/') {
            Some((kind @ ("custom" | "container" | "image" | "virtual-machine"), name)) => {
                (kind, name)
            }
            _ => (CUSTOM, volume),
        };
        let (volume, snapshot) = match name.split_once('/') {
            Some((volume, snapshot)) => (volume, Some(snapshot.to_owned())),
            None => (name, None),
        };
        let kind = kind.to_owned();
        let volume = volume.to_owned();
        Ok(Self { client, pool, kind, volume, snapshot, target })
    }

    /// Returns the path of the volume or snapshot.
    fn path(&self) -> String {
        self.at(&match &self.snapshot {
            Some(snapshot) => {
                paths::storage_volume_snapshot(&self.pool, &self.kind, &self.volume, snapshot)
            }
            None => paths::storage_volume(&self.pool, &self.kind, &self.volume),
        })
    }

    /// Adds the project and the member to a path.
    fn at(&self, path: &str) -> String {
        self.client.in_project(path, &context::target(self.target.as_deref()))
    }
}
