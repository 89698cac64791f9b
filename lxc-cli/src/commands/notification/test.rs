//! `lxc notification target test`

use serde_json::json;
use shared_api::notifications::Target;
use shared_api::paths;

use crate::commands::configured::NamedObject;
use crate::context::{self, Context};

/// Send a test message to a notification target
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<Target>,
    /// Cluster member that sends the message, instead of the one that receives the request
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name, _) = arguments.subject.locate(ctx)?;
    super::check_supported(&client).await?;

    let path = paths::of_target(paths::NOTIFICATION_TARGET_TEST, &name);
    let url = paths::with_query(&path, &context::target(arguments.target.as_deref()));
    client.create(&url, &json!({})).await?;
    Ok(ctx.ui.note(format_args!("Notification target {name} has accepted the test"))?)
}
