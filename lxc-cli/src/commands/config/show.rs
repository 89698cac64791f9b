//! `lxc config show`

use shared_api::config::{Values, secrets};
use shared_api::instances::{Instance, InstancePut, InstanceSnapshot};
use shared_api::server::ServerPut;
use shared_api::{paths, yaml};

use super::ConfigOwner;
use crate::context::Context;

/// Show instance or server configurations
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: ConfigOwner,
    /// Include the configuration of the instance's profiles
    #[arg(short, long)]
    expanded: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, expanded } = arguments;
    let text = match subject.instance(ctx)? {
        Some(argument) => instance(ctx, argument, expanded).await?,
        None => server(subject.config(ctx).await?),
    };
    Ok(ctx.ui.data(text)?)
}

/// Returns the configuration of a server without its secrets.
pub(super) fn server(mut config: Values) -> String {
    secrets::hide_all(&mut config);
    yaml::to_string(&ServerPut { config })
}

/// Returns the configuration of an instance or snapshot.
async fn instance(ctx: &Context, argument: &str, expanded: bool) -> anyhow::Result<String> {
    let (client, name) = ctx.object(argument, "instance")?;
    if let Some((instance, snapshot)) = name.split_once('/') {
        let path = client.in_project(&paths::instance_snapshot(instance, snapshot), &[]);
        let mut snapshot: InstanceSnapshot = client.get(&path).await?;
        if expanded {
            snapshot.config.clone_from(&snapshot.expanded_config);
            snapshot.devices.clone_from(&snapshot.expanded_devices);
        }
        return Ok(yaml::to_string(&snapshot));
    }
    let path = client.in_project(&paths::instance(name), &[]);
    let mut instance: Instance = client.get(&path).await?;
    if expanded {
        instance.config = std::mem::take(&mut instance.expanded_config);
        instance.devices = std::mem::take(&mut instance.expanded_devices);
    }
    Ok(yaml::to_string(&InstancePut::from(instance)))
}
