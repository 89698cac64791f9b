//! `show` for configured objects, such as `lxc network show`.

use shared_api::yaml;

use super::{Configured, NamedObject};
use crate::context::Context;

#[derive(clap::Args)]
#[command(about = format!("Show {} configurations", Of::KIND))]
pub(crate) struct Arguments<Of: Configured> {
    #[command(flatten)]
    pub(crate) subject: NamedObject<Of>,
}

pub(crate) async fn run<Of: Configured>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    Ok(ctx.ui.data(yaml::to_string(&arguments.subject.read(ctx).await?))?)
}
