//! `unset` for configured objects, such as `lxc network unset`.

use shared_api::config::Map;

use super::{Configured, NamedObject};
use crate::context::Context;
use crate::property::Property;

#[derive(clap::Args)]
#[command(about = format!("Unset {} configuration keys", Of::KIND))]
pub(crate) struct Arguments<Of: Configured> {
    #[command(flatten)]
    pub(super) subject: NamedObject<Of>,
    /// Configuration key
    #[arg(value_name = "key")]
    key: String,
    #[command(flatten)]
    property: Property,
}

pub(crate) async fn run<Of: Configured>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let changes = Map::from([(arguments.key, String::new())]);
    arguments.subject.set(ctx, changes, arguments.property).await
}
