//! `lxc config set`

use shared_api::instances::Instance;

use super::ConfigOwner;
use crate::commands::configured;
use crate::context::Context;
use crate::pairs;
use crate::property::Property;

/// Set instance or server configuration keys
#[derive(clap::Args)]
#[command(
    allow_missing_positional = true,
    after_help = "For backward compatibility, a single configuration key may still be set with:\n  \
        lxc config set [<remote>:][<instance>] <key> <value>\n\nExamples:\n  \
        lxc config set [<remote>:]<instance> limits.cpu=2\n      \
        Will set a CPU limit of \"2\" for the instance.\n\n  \
        lxc config set core.https_address=[::]:8443\n      \
        Will have LXD listen on IPv4 and IPv6 port 8443.\n\n  \
        lxc config set core.trust_password=blah\n      \
        Will set the server's trust password to blah."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: ConfigOwner,
    /// Configuration keys with their new values; an empty value unsets its key
    #[arg(value_name = "key=value", required = true)]
    pairs: Vec<String>,
    #[command(flatten)]
    property: Property,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { mut subject, mut pairs, property } = arguments;
    // The first argument is parsed as the subject, even if it is a pair or a key.
    if let Some(first) = subject.name.take_if(|first| is_key(first, &pairs)) {
        pairs.insert(0, first);
    }
    let changes = pairs::read_set(ctx.ui, &pairs).await?;
    if property.is_on {
        return subject.set_properties(ctx, changes).await;
    }
    match subject.instance(ctx)? {
        Some(argument) => {
            let set = |instance: &mut Instance| {
                pairs::apply(&mut instance.config, changes);
                Ok(())
            };
            configured::change(ctx, argument, set).await.map(drop)
        }
        None => subject.change(ctx, changes).await,
    }
}

/// Returns whether the first argument is a key of the server, or a pair. Names of instances contain no dots.
fn is_key(first: &str, rest: &[String]) -> bool {
    let is_followed_by_value = matches!(rest, [value] if !value.contains('='));
    first.contains('=') || !first.contains(':') && (first.contains('.') || is_followed_by_value)
}
