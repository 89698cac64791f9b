//! `lxc storage volume set` and `lxc storage volume unset`

use anyhow::bail;
use shared_api::config::Map;
use shared_api::volumes::{Volume, VolumePut, VolumeSnapshotPut};

use super::SubjectOrSnapshot;
use crate::client::Tagged;
use crate::context::Context;
use crate::pairs;
use crate::property::{self, Property};

/// Set storage volume configuration keys
#[derive(clap::Args)]
#[command(
    after_help = "For backward compatibility, a single key may also be given as <key> <value>."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: SubjectOrSnapshot,
    /// Configuration keys with their new values; an empty value unsets its key
    #[arg(value_name = "key=value", required = true)]
    pairs: Vec<String>,
    #[command(flatten)]
    property: Property,
}

/// Unset storage volume configuration keys
#[derive(clap::Args)]
pub(crate) struct UnsetArguments {
    #[command(flatten)]
    subject: SubjectOrSnapshot,
    /// Configuration key
    #[arg(value_name = "key")]
    key: String,
    #[command(flatten)]
    property: Property,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let changes = pairs::read_set(ctx.ui, &arguments.pairs).await?;
    set(ctx, arguments.subject, changes, arguments.property).await
}

pub(crate) async fn run_unset(ctx: &Context, arguments: UnsetArguments) -> anyhow::Result<()> {
    set(ctx, arguments.subject, Map::from([(arguments.key, String::new())]), arguments.property)
        .await
}

async fn set(
    ctx: &Context,
    subject: SubjectOrSnapshot,
    changes: Map,
    property: Property,
) -> anyhow::Result<()> {
    let found = subject.locate(ctx)?;
    let client = &found.client;
    let path = found.path();
    if property.is_on {
        return match found.snapshot {
            Some(_) => property::set::<VolumeSnapshotPut>(client, &path, changes).await,
            None => property::set::<VolumePut>(client, &path, changes).await,
        };
    }
    if found.snapshot.is_some() {
        bail!("Snapshots are read-only and can't have their configuration changed");
    }
    let Tagged { mut value, etag } = client.get_tagged::<Volume>(&path).await?;
    pairs::apply(&mut value.config, changes);
    client.put(&path, &etag, &VolumePut::from(value)).await
}
