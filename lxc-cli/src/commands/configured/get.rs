//! `get` for configured objects, such as `lxc network get`.

use super::{Configured, NamedObject};
use crate::context::Context;
use crate::property::{self, Property};

#[derive(clap::Args)]
#[command(about = format!("Get values for {} configuration keys", Of::KIND))]
pub(crate) struct Arguments<Of: Configured> {
    #[command(flatten)]
    pub(super) subject: NamedObject<Of>,
    /// Configuration key
    #[arg(value_name = "key")]
    key: String,
    #[command(flatten)]
    property: Property,
}

/// Prints an empty line if the key is not set.
pub(crate) async fn run<Of: Configured>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    if arguments.property.is_on {
        let (client, _, path) = arguments.subject.locate(ctx)?;
        return property::print(ctx, &client, &path, &arguments.key).await;
    }
    let mut object = arguments.subject.read(ctx).await?;
    let value = object.config().get(&arguments.key).map_or("", String::as_str);
    Ok(ctx.ui.data(format_args!("{value}\n"))?)
}
