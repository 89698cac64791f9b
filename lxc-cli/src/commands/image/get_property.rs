//! `lxc image get-property`

use anyhow::Context as _;

use super::catalog;
use crate::context::Context;

/// Get image properties
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Alias or fingerprint of the image
    #[arg(value_name = "[remote:]image")]
    image: String,
    /// Name of the property
    #[arg(value_name = "property")]
    property: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let image = catalog::find(ctx, &arguments.image, None).await?;
    let value = image.properties.get(&arguments.property).context("Property not found")?;
    Ok(ctx.ui.data(format_args!("{value}\n"))?)
}
