//! `lxc config get`

use serde_json::Value;
use shared_api::instances::Instance;

use super::ConfigOwner;
use crate::commands::configured;
use crate::context::Context;
use crate::property::{self, Property};

/// Get values for instance or server configuration keys
#[derive(clap::Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: ConfigOwner,
    /// Configuration key
    #[arg(value_name = "key")]
    key: String,
    /// Include the configuration of the instance's profiles
    #[arg(short, long)]
    expanded: bool,
    #[command(flatten)]
    property: Property,
}

/// Prints an empty line if the key is not set.
pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, key, expanded, property } = arguments;
    if property.is_on {
        let (client, path) = subject.locate(ctx)?;
        return property::print(ctx, &client, &path, &key).await;
    }
    let value = match subject.instance(ctx)? {
        Some(argument) => {
            let instance: Instance = configured::read(ctx, argument).await?;
            let config = if expanded { instance.expanded_config } else { instance.config };
            config.get(&key).cloned().unwrap_or_default()
        }
        None => match subject.config(ctx).await?.get(&key) {
            Some(Value::String(text)) => text.clone(),
            Some(value) => value.to_string(),
            None => String::new(),
        },
    };
    Ok(ctx.ui.data(format_args!("{value}\n"))?)
}
