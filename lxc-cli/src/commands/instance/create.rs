//! Creation of instances by `lxc init` and `lxc launch`.

use anyhow::{Context as _, bail};
use reqwest::Method;
use shared_api::config::Map;
use shared_api::instances::{Instance, InstanceKind, InstancePut, InstanceSource, InstancesPost};
use shared_api::operations::Operation;
use shared_api::paths;

use super::overrides::Overrides;
use super::source::{self, Found};
use crate::client::Client;
use crate::commands::protect::notice::{self, Changed};
use crate::context::{self, Context};
use crate::editor;
use crate::remote::Resource;

/// Arguments that describe a new instance.
#[derive(clap::Args)]
#[command(arg_required_else_help = true)]
pub(super) struct NewInstance {
    /// Alias or fingerprint of the image
    #[arg(value_name = "[remote:]image", required_unless_present = "empty")]
    image: Option<String>,
    /// Name of the new instance; the default is a random one
    #[arg(value_name = "[remote:]name")]
    name: Option<String>,
    /// Create an instance without an image
    #[arg(long)]
    empty: bool,
    /// Network of the interface eth0
    #[arg(short, long, value_name = "network")]
    network: Option<String>,
    /// Cluster member to create the instance on
    #[arg(long, value_name = "member")]
    target: Option<String>,
    /// Project of the instance, if it differs from that of the image
    #[arg(long, value_name = "project")]
    target_project: Option<String>,
    #[arg(
        short = 't',
        long = "type",
        value_name = "type",
        help = "Limits as c<CPUs>-m<GiB>, such as c2-m4"
    )]
    instance_type: Option<String>,
    /// Create a virtual machine
    #[arg(long)]
    vm: bool,
    #[command(flatten)]
    overrides: Overrides,
}

/// An instance that was created.
pub(super) struct Created {
    pub(super) client: Client,
    pub(super) remote: String,
    pub(super) name: String,
}

/// Creates an instance. If stdin is not a terminal, a configuration in YAML is read from it.
pub(super) async fn create(ctx: &Context, arguments: &NewInstance) -> anyhow::Result<Created> {
    let (image, name) = match (arguments.empty, &arguments.image, &arguments.name) {
        (true, Some(_), Some(_)) => bail!("--empty cannot be combined with an image name"),
        (true, name, _) => (None, name),
        (false, image, name) => (image.as_ref(), name),
    };
    let image = image.map(|image| ctx.resource(image)).transpose()?;
    if let Some(image) = &image {
        ctx.remote(&image.remote)?;
    }
    let Resource { remote, name } = ctx.resource(name.as_deref().unwrap_or_default())?;
    let client = ctx.client(&Resource { remote: remote.clone(), name: name.clone() })?;
    let client = client.with_project(arguments.target_project.clone());
    let instance: InstancePut = editor::read_new(ctx).await?;
    match name.as_str() {
        "" => ctx.ui.note("Creating the instance")?,
        name => ctx.ui.note(format_args!("Creating {name}"))?,
    }
    let instance =
        arguments.overrides.apply(&client, arguments.network.as_deref(), instance).await?;
    let Found { source, kind } = match &image {
        Some(image) if arguments.target_project.is_some() => {
            source::find_for_project(ctx, image, &client, &remote).await?
        }
        Some(image) => source::find(ctx, image, &client, &remote).await?,
        None => Found {
            source: InstanceSource { kind: "none".to_owned(), ..InstanceSource::default() },
            kind: InstanceKind::Container.to_string(),
        },
    };
    let request = InstancesPost {
        instance,
        name: name.clone(),
        source,
        instance_type: arguments.instance_type.clone().unwrap_or_default(),
        kind: if arguments.vm { InstanceKind::VirtualMachine.to_string() } else { kind },
        ..InstancesPost::default()
    };
    let target = context::target(arguments.target.as_deref());
    let path = client.in_project(paths::INSTANCES, &target);
    let operation = client.run(Method::POST, &path, &request).await;
    let operation = operation.map_err(|error| match &image {
        Some(image) if !request.source.server.is_empty() => {
            source::failed(&error, image, &request.source)
        }
        _ => error,
    })?;
    let name = match name.is_empty() {
        false => name,
        true => {
            let name = created_name(&operation).context("The response contains no name")?;
            ctx.ui.data(format_args!("Instance name is: {name}\n"))?;
            name
        }
    };
    let instance: Instance = client.get(&client.in_project(&paths::instance(&name), &[])).await?;
    check_network(ctx, &instance)?;
    let changed = Changed::Instance(&name);
    notice::print(ctx.ui, &client, changed, &Map::new(), &instance.expanded_config).await?;
    Ok(Created { client, remote, name })
}

/// Returns the name that the server has chosen for the instance.
fn created_name(operation: &Operation) -> Option<String> {
    let urls = operation.resources.as_ref()?.get("instances")?.as_ref()?;
    let path = urls.first()?.split('?').next()?;
    path.rsplit('/').next().map(str::to_owned)
}

/// Warns if the instance has no network interface.
fn check_network(ctx: &Context, instance: &Instance) -> anyhow::Result<()> {
    let is_nic = |device: &Map| device.get("type").is_some_and(|kind| kind == "nic");
    if instance.expanded_devices.values().any(is_nic) {
        return Ok(());
    }
    ctx.ui.remark(
        "\nThe instance you are starting doesn't have any network attached to it.\n  \
         To create a new network, use: lxc network create\n  \
         To attach a network to an instance, use: lxc network attach\n",
    )?;
    Ok(())
}
