//! `lxc storage create`

use shared_api::config::pool::is_member_key;
use shared_api::paths;
use shared_api::storage::{PoolPut, PoolsPost};

use crate::commands::configured::create::Members;
use crate::context::Context;
use crate::{editor, pairs};

/// Create storage pools
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new storage pool
    #[arg(value_name = "[remote:]name")]
    pool: String,
    /// Storage driver: `btrfs`, `ceph`, `cephfs`, `dir`, `lvm` or `zfs`
    #[arg(value_name = "driver")]
    driver: String,
    /// Configuration of the new storage pool
    #[arg(value_name = "key=value")]
    config: Vec<String>,
    #[command(flatten)]
    members: Members,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let pool = ctx.resource(&arguments.pool)?;
    let client = ctx.client(&pool)?;
    let PoolPut { mut config, description } = editor::read_redirected(ctx).await?;
    config.extend(pairs::parse(&arguments.config, |pair| format!("Bad key=value pair: [{pair}]"))?);
    let request = |config| PoolsPost {
        config,
        name: pool.name.clone(),
        driver: arguments.driver.clone(),
        description: description.clone(),
        ..PoolsPost::default()
    };
    let paths = [paths::STORAGE_POOLS, &paths::storage_pool(&pool.name)];
    arguments.members.create(&client, paths, config, is_member_key, request).await?;
    Ok(match arguments.members.target {
        Some(member) => {
            ctx.ui.note(format_args!("Storage pool {} pending on member {member}", pool.name))
        }
        None => ctx.ui.note(format_args!("Storage pool {} created", pool.name)),
    }?)
}
