//! The commands, with a folder for each noun and a file for each verb.

pub(crate) mod alias;
pub(crate) mod auth;
pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod compose;
pub(crate) mod config;
mod configured;
mod device;
mod exports;
pub(crate) mod file;
pub(crate) mod image;
pub(crate) mod info;
pub(crate) mod ingress;
pub(crate) mod instance;
pub(crate) mod manpage;
pub(crate) mod monitor;
pub(crate) mod network;
pub(crate) mod notification;
pub(crate) mod operation;
pub(crate) mod placement_group;
pub(crate) mod profile;
pub(crate) mod project;
pub(crate) mod protect;
pub(crate) mod query;
pub(crate) mod remote;
pub(crate) mod replicator;
mod resources;
pub(crate) mod storage;
mod tokens;
pub(crate) mod version;
pub(crate) mod warning;
pub(crate) mod webui;

use serde_yaml::Value;

use crate::cli::Command;
use crate::context::Context;

pub(crate) async fn run(ctx: &Context, command: Command) -> anyhow::Result<()> {
    match command {
        Command::Alias(group) => alias::run(ctx, group).await,
        Command::Auth(group) => auth::run(ctx, group).await,
        Command::Backup(group) => backup::run(ctx, group).await,
        Command::Cluster(group) => cluster::run(ctx, group).await,
        Command::Compose(group) => Box::pin(compose::run(ctx, group)).await,
        Command::Config(group) => config::run(ctx, group).await,
        Command::Console(arguments) => instance::console::run(ctx, arguments).await,
        Command::Copy(arguments) => instance::copy::run(ctx, arguments).await,
        Command::Delete(arguments) => instance::delete::run(ctx, arguments).await,
        Command::Exec(arguments) => instance::exec::run(ctx, arguments).await,
        Command::Export(arguments) => instance::export::run(ctx, arguments).await,
        Command::File(group) => file::run(ctx, group).await,
        Command::Image(group) => image::run(ctx, group).await,
        Command::Import(arguments) => instance::import::run(ctx, arguments).await,
        Command::Info(arguments) => info::run(ctx, arguments).await,
        Command::Ingress(group) => ingress::run(ctx, group).await,
        Command::Init(arguments) => instance::init::run(ctx, arguments).await,
        Command::Launch(arguments) => instance::launch::run(ctx, arguments).await,
        Command::List(arguments) => instance::list::run(ctx, arguments).await,
        Command::Logs(arguments) => instance::logs::run(ctx, arguments).await,
        Command::Manpage(arguments) => manpage::run(&arguments),
        Command::Monitor(arguments) => monitor::run(ctx, arguments).await,
        Command::Move(arguments) => instance::r#move::run(ctx, arguments).await,
        Command::Network(group) => network::run(ctx, group).await,
        Command::Notification(group) => notification::run(ctx, group).await,
        Command::Operation(group) => operation::run(ctx, group).await,
        Command::Pause(arguments) => instance::pause::run(ctx, arguments).await,
        Command::PlacementGroup(group) => placement_group::run(ctx, group).await,
        Command::Profile(group) => profile::run(ctx, group).await,
        Command::Project(group) => project::run(ctx, group).await,
        Command::Protect(group) => protect::run(ctx, group).await,
        Command::Publish(arguments) => instance::publish::run(ctx, arguments).await,
        Command::Query(arguments) => query::run(ctx, arguments).await,
        Command::Remote(group) => remote::run(ctx, group).await,
        Command::Rename(arguments) => instance::rename::run(ctx, arguments).await,
        Command::Replicator(group) => replicator::run(ctx, group).await,
        Command::Restart(arguments) => instance::restart::run(ctx, arguments).await,
        Command::Rebuild(arguments) => instance::rebuild::run(ctx, arguments).await,
        Command::Restore(arguments) => instance::restore::run(ctx, arguments).await,
        Command::Shell(arguments) => instance::exec::run_shell(ctx, arguments).await,
        Command::Snapshot(arguments) => instance::snapshot::run(ctx, arguments).await,
        Command::Start(arguments) => instance::start::run(ctx, arguments).await,
        Command::Stop(arguments) => instance::stop::run(ctx, arguments).await,
        Command::Storage(group) => storage::run(ctx, group).await,
        Command::Version(arguments) => version::run(ctx, arguments).await,
        Command::Warning(group) => warning::run(ctx, group).await,
        Command::Webui(arguments) => webui::run(ctx, arguments).await,
    }
}

/// Returns a value with lower-case names of all fields. LXD prints fields without a tag like that in YAML.
fn lower_case(value: Value) -> Value {
    match value {
        Value::Mapping(fields) => {
            let lower =
                |key: Value| key.as_str().map_or(Value::Null, |key| key.to_lowercase().into());
            let fields = fields.into_iter().map(|(key, value)| (lower(key), lower_case(value)));
            Value::Mapping(fields.collect())
        }
        Value::Sequence(items) => Value::Sequence(items.into_iter().map(lower_case).collect()),
        value => value,
    }
}

/// Returns the cell `USED BY` of a list.
fn used_by(urls: Option<&Vec<String>>) -> String {
    urls.map_or(0, Vec::len).to_string()
}
