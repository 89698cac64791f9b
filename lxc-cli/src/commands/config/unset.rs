//! `lxc config unset`

use anyhow::ensure;
use shared_api::config::Map;
use shared_api::instances::Instance;

use super::ConfigOwner;
use crate::commands::configured;
use crate::context::Context;
use crate::property::Property;

/// Unset instance or server configuration keys
#[derive(clap::Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: ConfigOwner,
    /// Configuration key
    #[arg(value_name = "key")]
    key: String,
    #[command(flatten)]
    property: Property,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, key, property } = arguments;
    if property.is_on {
        return subject.set_properties(ctx, Map::from([(key, String::new())])).await;
    }
    let Some(argument) = subject.instance(ctx)? else {
        return subject.change(ctx, Map::from([(key, String::new())])).await;
    };
    let unset = |instance: &mut Instance| {
        let old = instance.config.remove(&key);
        ensure!(old.is_some(), "Can't unset key '{key}', it's not currently set");
        Ok(())
    };
    configured::change(ctx, argument, unset).await.map(drop)
}
