//! `lxc notification target create`

use std::io::{self, IsTerminal};

use anyhow::ensure;
use shared_api::config::notification::SECRETS;
use shared_api::notifications::{Kind, TargetPut, TargetsPost};
use shared_api::paths;

use crate::context::Context;
use crate::ui::Ui;
use crate::{editor, pairs};

/// Create a notification target
///
/// The type smtp needs the keys server and to, and the other types need url. The value - is read from standard input or
/// asked for, which keeps a secret out of the process list. Without such a value, "< FILE" reads the description and
/// configuration as YAML.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  lxc notification target create ops smtp server=mail.example.com to=ops@example.com username=lxd password=-
  lxc notification target create chat webhook url=- severity=high")]
pub(crate) struct Arguments {
    /// Name of the new target
    #[arg(value_name = "[remote:]name")]
    name: String,
    /// Type of the receiver
    #[arg(value_name = "type", value_parser = Kind::ALL.map(Kind::name))]
    kind: String,
    /// Configuration keys
    #[arg(value_name = "key=value")]
    config: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.name, "target")?;
    // The error does not repeat the argument, which may be a secret.
    let mut pairs =
        pairs::parse(&arguments.config, |_| "Keys must have the form key=value".to_owned())?;
    super::check_supported(&client).await?;

    let missing = Vec::from_iter(pairs.iter_mut().filter(|(_, value)| *value == "-"));
    ensure!(
        missing.len() <= 1 || io::stdin().is_terminal(),
        "Only one value can be read from standard input; pass several as a YAML file"
    );
    for (key, value) in missing {
        *value = read_value(ctx.ui, key).await?;
    }

    let TargetPut { description, mut config } = editor::read_redirected(ctx).await?;
    config.extend(pairs);
    let request = TargetsPost { name, kind: arguments.kind, description, config };
    client.create(paths::NOTIFICATION_TARGETS, &request).await?;
    Ok(ctx.ui.note(format_args!("Notification target {} created", request.name))?)
}

async fn read_value(ui: Ui, key: &str) -> anyhow::Result<String> {
    let text = match SECRETS.contains(&key) && io::stdin().is_terminal() {
        true => ui.ask_secret(&format!("Enter the {key}: ")).await?,
        false => ui.input().await?,
    };

    let value = text.trim_end_matches(['\r', '\n']);
    ensure!(!value.is_empty(), "The value of \"{key}\" is empty");
    Ok(value.to_owned())
}
