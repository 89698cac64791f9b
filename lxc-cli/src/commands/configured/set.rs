//! `set` for configured objects, such as `lxc network set`.

use super::{Configured, NamedObject};
use crate::context::Context;
use crate::pairs;
use crate::property::Property;

#[derive(clap::Args)]
#[command(
    about = format!("Set {} configuration keys", Of::KIND),
    after_help = "For backward compatibility, a single key may also be given as <key> <value>."
)]
pub(crate) struct Arguments<Of: Configured> {
    #[command(flatten)]
    pub(super) subject: NamedObject<Of>,
    /// Configuration keys with their new values; an empty value unsets its key
    #[arg(value_name = "key=value", required = true)]
    pairs: Vec<String>,
    #[command(flatten)]
    property: Property,
}

pub(crate) async fn run<Of: Configured>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let changes = pairs::read_set(ctx.ui, &arguments.pairs).await?;
    arguments.subject.set(ctx, changes, arguments.property).await
}
