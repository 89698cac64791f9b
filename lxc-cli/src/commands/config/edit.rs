//! `lxc config edit`

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_api::config::server::TRUST_PASSWORD;
use shared_api::config::{self, Map};
use shared_api::instances::{Instance, InstancePut, InstanceSnapshot, InstanceSnapshotPut};
use shared_api::server::{Server, ServerPut};
use shared_api::{paths, yaml};

use super::ConfigOwner;
use crate::commands::configured::{self, Configured};
use crate::context::Context;
use crate::editor;

/// Edit instance or server configurations as YAML
///
/// If standard input is not a terminal, the new configuration is read from it.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  lxc config edit <instance> < instance.yaml\n      \
    Update the instance configuration from instance.yaml.")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: ConfigOwner,
}

const SERVER_HELP: &str = "### This is a YAML representation of the configuration.
### Any line starting with a '# will be ignored.
###
### A sample configuration looks like:
### config:
###   core.https_address: '[::]:8443'

";

const SNAPSHOT_HELP: &str = "### This is a YAML representation of the snapshot.
### Any line starting with a '# will be ignored.
###
### Note that only expires_at can be changed

";

/// The keys of a server in YAML, where numbers and booleans need no quotes.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, into = "ServerPut")]
struct ServerKeys {
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
}

impl From<ServerKeys> for ServerPut {
    fn from(keys: ServerKeys) -> Self {
        let typed = |(key, value): (String, String)| match key == TRUST_PASSWORD && value == "true"
        {
            // The server shows a password as `true`. Sending that back keeps it.
            true => (key, Value::Bool(true)),
            false => (key, Value::String(value)),
        };
        Self { config: keys.config.into_iter().map(typed).collect() }
    }
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let subject = arguments.subject;
    let Some(argument) = subject.instance(ctx)? else { return server(ctx, &subject).await };
    let (client, name) = ctx.object(argument, "instance")?;
    if let Some((instance, snapshot)) = name.split_once('/') {
        let path = client.in_project(&paths::instance_snapshot(instance, snapshot), &[]);
        let shown =
            |snapshot: &InstanceSnapshot| format!("{SNAPSHOT_HELP}{}", yaml::to_string(snapshot));
        return editor::change::<_, InstanceSnapshotPut>(ctx, &client, &path, shown).await;
    }
    let path = client.in_project(&paths::instance(&name), &[]);
    let shown = |instance: &Instance| {
        format!("{}{}", Instance::COMMENT, yaml::to_string(&InstancePut::from(instance.clone())))
    };
    configured::edit_located(ctx, client, name, path, shown).await
}

/// Edits the keys of a server.
async fn server(ctx: &Context, subject: &ConfigOwner) -> anyhow::Result<()> {
    let shown = |server: &Server| {
        format!("{SERVER_HELP}{}", super::show::server(server.config.clone().unwrap_or_default()))
    };

    let path = paths::with_query(paths::API, &subject.target());
    editor::change::<_, ServerKeys>(ctx, &subject.client(ctx)?, &path, shown).await
}
