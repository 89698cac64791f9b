//! `lxc config …`

mod device;
mod edit;
mod get;
mod metadata;
mod set;
mod show;
mod template;
pub(crate) mod trust;
mod unset;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use serde_json::Value;
use shared_api::config::Map;
use shared_api::instances::{InstancePut, InstanceSnapshotPut};
use shared_api::paths;
use shared_api::server::{Server, ServerPut};

use crate::client::Client;
use crate::context::{self, Context};
use crate::property;

/// Manage instance and server configuration options
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Device(device::Group),
    Edit(edit::Arguments),
    Get(get::Arguments),
    Metadata(metadata::Group),
    // LXD 2 had this name for `lxc profile`.
    #[command(hide = true)]
    Profile(super::profile::Group),
    Set(set::Arguments),
    Show(show::Arguments),
    Template(template::Group),
    Trust(trust::Group),
    Unset(unset::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Device(group) => device::run(ctx, group).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Get(arguments) => get::run(ctx, arguments).await,
        Verb::Metadata(group) => metadata::run(ctx, group).await,
        Verb::Profile(group) => super::profile::run(ctx, group).await,
        Verb::Set(arguments) => set::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
        Verb::Template(group) => template::run(ctx, group).await,
        Verb::Trust(group) => trust::run(ctx, group).await,
        Verb::Unset(arguments) => unset::run(ctx, arguments).await,
    }
}

/// The server or instance that a command is about.
#[derive(Args)]
struct ConfigOwner {
    /// Name of the instance, or remote of the server
    #[arg(value_name = "[remote:]instance")]
    name: Option<String>,
    /// Cluster member to use instead of the one that responds
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

impl ConfigOwner {
    /// Returns the argument if it names an instance, and `None` if the command is about the server.
    fn instance(&self, ctx: &Context) -> anyhow::Result<Option<&str>> {
        let argument = self.name.as_deref().unwrap_or_default();
        if ctx.resource(argument)?.name.is_empty() {
            return Ok(None);
        }
        ensure!(self.target.is_none(), "--target cannot be used with instances");
        Ok(Some(argument))
    }

    /// Returns the client and the path of the instance or snapshot, whose properties a command is about.
    fn locate(&self, ctx: &Context) -> anyhow::Result<(Client, String)> {
        let argument = self.instance(ctx)?.context("--property needs an instance")?;
        let (client, name) = ctx.object(argument, "instance")?;
        let path = match name.split_once('/') {
            Some((instance, snapshot)) => paths::instance_snapshot(instance, snapshot),
            None => paths::instance(&name),
        };
        let path = client.in_project(&path, &[]);
        Ok((client, path))
    }

    /// Sets these fields of the instance or snapshot.
    async fn set_properties(&self, ctx: &Context, changes: Map) -> anyhow::Result<()> {
        let (client, path) = self.locate(ctx)?;
        match self.name.as_ref().is_some_and(|name| name.contains('/')) {
            true => property::set::<InstanceSnapshotPut>(&client, &path, changes).await,
            false => property::set::<InstancePut>(&client, &path, changes).await,
        }
    }

    fn client(&self, ctx: &Context) -> anyhow::Result<Client> {
        ctx.server(self.name.as_deref())
    }

    fn target(&self) -> Vec<(&str, &str)> {
        context::target(self.target.as_deref())
    }

    /// Returns the configuration of the server.
    async fn config(&self, ctx: &Context) -> anyhow::Result<serde_json::Map<String, Value>> {
        let path = paths::with_query(paths::API, &self.target());
        let server: Server = self.client(ctx)?.get(&path).await?;
        Ok(server.config.unwrap_or_default())
    }

    /// Sets these keys of the server and keeps the others. An empty value unsets its key.
    async fn change(&self, ctx: &Context, changes: Map) -> anyhow::Result<()> {
        let path = paths::with_query(paths::API, &self.target());
        let config = changes.into_iter().map(|(key, value)| (key, Value::String(value))).collect();
        self.client(ctx)?.patch(&path, &ServerPut { config }).await
    }
}
