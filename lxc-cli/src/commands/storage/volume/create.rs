//! `lxc storage volume create`

use shared_api::paths;
use shared_api::volumes::{CUSTOM, FILESYSTEM, VolumesPost};

use crate::context::{self, Context};
use crate::pairs;

/// Create custom storage volumes
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the storage pool
    #[arg(value_name = "[remote:]pool")]
    pool: String,
    /// Name of the new volume
    #[arg(value_name = "name")]
    name: String,
    /// Configuration of the new volume
    #[arg(value_name = "key=value")]
    config: Vec<String>,
    /// Cluster member to create the volume on
    #[arg(long, value_name = "member")]
    target: Option<String>,
    /// Content type; containers can only use `filesystem`
    #[arg(long = "type", value_name = "type", default_value = FILESYSTEM)]
    kind: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { pool, name, config, target, kind } = arguments;
    let (client, pool) = ctx.object(&pool, "pool")?;
    let request = VolumesPost {
        config: pairs::parse(&config, |pair| format!("Bad key=value pair: [{pair}]"))?,
        name: name.strip_prefix("custom/").unwrap_or(&name).to_owned(),
        kind: CUSTOM.to_owned(),
        content_type: kind,
        ..VolumesPost::default()
    };
    let path = format!("{}/{CUSTOM}", paths::storage_volumes(pool));
    let path = client.in_project(&path, &context::target(target.as_deref()));
    client.create(&path, &request).await?;
    Ok(ctx.ui.note(format_args!("Storage volume {name} created"))?)
}
