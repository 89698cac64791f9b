//! `lxc storage volume copy`

use anyhow::Context as _;
use reqwest::Method;
use shared_api::paths;
use shared_api::volumes::{CUSTOM, Volume, VolumeSnapshot, VolumeSource, VolumesPost};

use super::{Located, transfer};
use crate::client::migration::Mode;
use crate::client::{Client, is_missing};
use crate::context::{self, Context};
use crate::remote::Resource;

/// Copy storage volumes and snapshots
#[derive(clap::Args)]
#[command(visible_alias = "cp")]
pub(crate) struct Arguments {
    /// Storage pool and name of the volume or snapshot
    #[arg(value_name = "[remote:]pool/volume[/snapshot]")]
    source: String,
    /// Storage pool and name of the copy, which is on the same remote by default
    #[arg(value_name = "[remote:]pool/volume")]
    copy: String,
    /// Cluster member to create the copy on
    #[arg(long, value_name = "member")]
    destination_target: Option<String>,
    /// Connection to another remote, instead of the first one that works
    #[arg(long, value_name = "mode")]
    mode: Option<Mode>,
    /// Bring an existing copy up to date, with its snapshots
    #[arg(long)]
    refresh: bool,
    /// Cluster member with the original, if several have one of this name
    #[arg(long, value_name = "member")]
    target: Option<String>,
    /// Project of the copy
    #[arg(long, value_name = "project")]
    target_project: Option<String>,
    /// Copy the volume without its snapshots
    #[arg(long)]
    volume_only: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let source = locate(ctx, &arguments.source, arguments.target)?;
    let new = Destination::parse(ctx, &arguments.source, &arguments.copy)?;
    let project = arguments.target_project.as_deref();
    let member = arguments.destination_target.as_deref();
    let mut request = describe(&source, &new.name).await?;
    (request.source.volume_only, request.source.refresh) =
        (arguments.volume_only, arguments.refresh);
    if let Some(mut new) = new.on_other_remote(ctx, project, member)? {
        if arguments.refresh && member.is_none() {
            // A standalone server has the location `none`.
            new.target = find(&new.client, &new.path()).await?.filter(|member| member != "none");
        }
        transfer::copy(&source, &new, &request, arguments.mode).await?;
        return Ok(ctx.ui.note("Storage volume copied successfully!")?);
    }
    let client = &source.client;
    let pool = new.pool;
    request.source.project = project.map_or("", |_| client.project()).to_owned();
    let mut member = arguments.destination_target;
    if member.is_none() && arguments.refresh {
        let path = paths::storage_volume(&pool, CUSTOM, &request.name);
        member = find(client, &client.in_other_project(&path, project, &[])).await?;
    }
    let member = member.unwrap_or_else(|| request.source.location.clone());
    let path = format!("{}/{CUSTOM}", paths::storage_volumes(pool));
    let path = client.in_other_project(&path, project, &context::target(Some(&member)));
    client.run(Method::POST, &path, &request).await?;
    Ok(ctx.ui.note("Storage volume copied successfully!")?)
}

/// Returns the request for a copy of a volume or snapshot.
pub(super) async fn describe(source: &Located, name: &str) -> anyhow::Result<VolumesPost> {
    let client = &source.client;
    let mut volume = source.volume.clone();
    let path = source.at(&paths::storage_volume(&source.pool, CUSTOM, &volume));
    let found: Volume = client.get(&path).await?;
    let mut config = found.config;
    let mut description = found.description;
    if let Some(snapshot) = &source.snapshot {
        let found: VolumeSnapshot = client.get(&source.path()).await?;
        (config, description) = (found.config, found.description);
        volume = format!("{volume}/{snapshot}");
    }
    let original = VolumeSource {
        name: volume,
        kind: "copy".to_owned(),
        pool: source.pool.clone(),
        location: found.location,
        ..VolumeSource::default()
    };
    let name = name.to_owned();
    let kind = CUSTOM.to_owned();
    let content_type = found.content_type;
    Ok(VolumesPost { config, description, name, kind, source: original, content_type })
}

/// Returns the member with a volume, or `None` if the volume does not exist.
pub(super) async fn find(client: &Client, path: &str) -> anyhow::Result<Option<String>> {
    match client.get::<Volume>(path).await {
        Ok(copy) => Ok(Some(copy.location)),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Parses the argument `[remote:]pool/volume[/snapshot]`.
pub(super) fn locate(
    ctx: &Context,
    argument: &str,
    target: Option<String>,
) -> anyhow::Result<Located> {
    let split = argument.split_once('/');
    let (pool, volume) = split.context("No storage pool for source volume specified")?;
    Located::new(ctx, pool, &format!("{CUSTOM}/{volume}"), target)
}

/// The place of a new volume.
pub(super) struct Destination {
    pub(super) pool: String,
    pub(super) name: String,
    /// The remote, unless it is that of the original.
    other: Option<Resource>,
}

impl Destination {
    /// Parses the argument `[remote:]pool/volume`.
    pub(super) fn parse(ctx: &Context, source: &str, argument: &str) -> anyhow::Result<Self> {
        let source = ctx.resource(source)?;
        let new = ctx.destination(&source, argument)?;
        let split = new.name.split_once('/');
        let (pool, name) = split.context("No storage pool for target volume specified")?;
        let pool = pool.to_owned();
        let name = name.to_owned();
        Ok(Self { pool, name, other: Some(new).filter(|new| new.remote != source.remote) })
    }

    /// Returns the place if it is on another remote than the original.
    pub(super) fn on_other_remote(
        &self,
        ctx: &Context,
        project: Option<&str>,
        member: Option<&str>,
    ) -> anyhow::Result<Option<Located>> {
        let Some(other) = &self.other else { return Ok(None) };
        Ok(Some(Located {
            client: ctx.client(other)?.with_project(project.map(str::to_owned)),
            pool: self.pool.clone(),
            kind: CUSTOM.to_owned(),
            volume: self.name.clone(),
            snapshot: None,
            target: member.map(str::to_owned),
        }))
    }
}
