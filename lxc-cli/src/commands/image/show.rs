//! `lxc image show`

use shared_api::images::ImagePut;
use shared_api::yaml;

use super::catalog;
use crate::context::Context;

/// Show image properties
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Alias or fingerprint of the image
    #[arg(value_name = "[remote:]image")]
    image: String,
    #[command(flatten)]
    kind: super::ImageType,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let image = catalog::find(ctx, &arguments.image, arguments.kind.requested()).await?;
    Ok(ctx.ui.data(yaml::to_string(&ImagePut::from(image)))?)
}
