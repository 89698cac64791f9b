//! `edit` for configured objects, such as `lxc network edit`.

use shared_api::yaml;

use super::{Configured, NamedObject};
use crate::context::Context;

#[derive(clap::Args)]
#[command(
    about = format!("Edit {} configurations as YAML", Of::KIND),
    after_help = "If standard input is not a terminal, the new configuration is read from it."
)]
pub(crate) struct Arguments<Of: Configured> {
    #[command(flatten)]
    pub(super) subject: NamedObject<Of>,
}

pub(crate) async fn run<Of: Configured>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let shown = |object: &Of| format!("{}{}", Of::COMMENT, yaml::to_string(object));
    let (client, name, path) = arguments.subject.locate(ctx)?;
    super::edit_located(ctx, client, name, path, shown).await
}
