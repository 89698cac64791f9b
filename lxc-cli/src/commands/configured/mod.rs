//! Objects with a configuration: instances, networks, profiles, projects and storage pools. They have the commands
//! `edit`, `get`, `set`, `show` and `unset` in common; those of instances are in `config`, because they are also about
//! the server.

pub(crate) mod create;
mod edit;
mod get;
pub(crate) mod incomplete;
mod set;
pub(crate) mod show;
mod unset;

use std::io;

use anyhow::ensure;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared_api::config::Map;

use crate::client::{Client, Tagged};
use crate::context::{self, Context};
use crate::editor::{self, Edited};
use crate::pairs;
use crate::property::{self, Property};
use crate::ui::Ui;

pub(crate) trait Configured: DeserializeOwned + Serialize {
    /// The noun for help texts, such as `storage pool`.
    const KIND: &'static str;
    /// The value name of arguments that name such an object.
    const ARGUMENT: &'static str;
    /// The help of these arguments.
    const HELP: &'static str;
    /// The comment above the configuration in the editor.
    const COMMENT: &'static str;
    /// The arguments that select a part: [`Target`] for objects with keys of single members, or else [`NoTarget`].
    type Target: Args + Default + Into<Option<String>>;
    /// The writable part of the object.
    type Put: Serialize + DeserializeOwned + From<Self>;

    fn path(name: &str, target: &Self::Target) -> String;
    fn config(&mut self) -> &mut Map;

    /// Fails if the object can only be shown.
    fn check_changeable(&self) -> anyhow::Result<()> {
        Ok(())
    }

    /// Reports the consequences of a change that the server has accepted. `before` is the former configuration.
    async fn report(
        _ui: Ui,
        _client: &Client,
        _name: &str,
        _before: &Map,
        _after: &Self::Put,
    ) -> io::Result<()> {
        Ok(())
    }

    /// Returns the noun for errors and arguments, such as `pool`.
    fn noun() -> &'static str {
        Self::ARGUMENT.trim_start_matches("[remote:]")
    }
}

/// The commands that change the configuration, and `get`.
#[derive(Subcommand)]
pub(crate) enum Verb<Of: Configured> {
    Edit(edit::Arguments<Of>),
    Get(get::Arguments<Of>),
    Set(set::Arguments<Of>),
    Unset(unset::Arguments<Of>),
}

impl<Of: Configured> Verb<Of> {
    pub(crate) fn subject(&self) -> &NamedObject<Of> {
        match self {
            Self::Edit(arguments) => &arguments.subject,
            Self::Get(arguments) => &arguments.subject,
            Self::Set(arguments) => &arguments.subject,
            Self::Unset(arguments) => &arguments.subject,
        }
    }
}

pub(crate) async fn run<Of: Configured>(ctx: &Context, verb: Verb<Of>) -> anyhow::Result<()> {
    match verb {
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Get(arguments) => get::run(ctx, arguments).await,
        Verb::Set(arguments) => set::run(ctx, arguments).await,
        Verb::Unset(arguments) => unset::run(ctx, arguments).await,
    }
}

/// The object that a command is about.
#[derive(Args)]
pub(crate) struct NamedObject<Of: Configured> {
    #[arg(value_name = Of::ARGUMENT, help = Of::HELP)]
    name: String,
    #[command(flatten)]
    pub(crate) target: Of::Target,
}

#[derive(Args, Default)]
pub(crate) struct Target {
    /// Cluster member whose configuration to use instead of the shared one
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

#[derive(Args, Default)]
pub(crate) struct NoTarget {}

impl From<Target> for Option<String> {
    fn from(target: Target) -> Self {
        target.target
    }
}

impl From<NoTarget> for Option<String> {
    fn from(_: NoTarget) -> Self {
        None
    }
}

impl<Of: Configured> NamedObject<Of> {
    /// Returns a client of the server that has the object.
    pub(crate) fn client(&self, ctx: &Context) -> anyhow::Result<Client> {
        ctx.client(&ctx.resource(&self.name)?)
    }

    /// Returns the client, the name and the path of the object.
    pub(crate) fn locate(self, ctx: &Context) -> anyhow::Result<(Client, String, String)> {
        locate::<Of>(ctx, &self.name, self.target)
    }

    async fn read(self, ctx: &Context) -> anyhow::Result<Of> {
        let (client, _, path) = self.locate(ctx)?;
        client.get(&path).await
    }

    /// Changes the object, provided that it does not change at the same time.
    pub(crate) async fn change(
        self,
        ctx: &Context,
        change: impl FnOnce(&mut Of) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (client, name, path) = self.locate(ctx)?;
        change_located(ctx.ui, client, name, path, change).await.map(drop)
    }

    /// Sets these keys and keeps the others. An empty value unsets its key.
    async fn set(self, ctx: &Context, changes: Map, property: Property) -> anyhow::Result<()> {
        if property.is_on {
            let (client, _, path) = self.locate(ctx)?;
            return property::set::<Of::Put>(&client, &path, changes).await;
        }
        let set = |object: &mut Of| {
            pairs::apply(object.config(), changes);
            Ok(())
        };
        self.change(ctx, set).await
    }
}

/// Reads the object that an argument `[remote:]name` stands for.
pub(crate) async fn read<Of: Configured>(ctx: &Context, argument: &str) -> anyhow::Result<Of> {
    let (client, _, path) = locate::<Of>(ctx, argument, Of::Target::default())?;
    client.get(&path).await
}

/// Changes an object, provided that it does not change at the same time, and returns its name.
pub(crate) async fn change<Of: Configured>(
    ctx: &Context,
    argument: &str,
    change: impl FnOnce(&mut Of) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let (client, name, path) = locate::<Of>(ctx, argument, Of::Target::default())?;
    change_located(ctx.ui, client, name, path, change).await
}

/// Opens an object in the user's editor, or reads its new configuration from stdin.
pub(crate) async fn edit_located<Of: Configured>(
    ctx: &Context,
    client: Client,
    name: String,
    path: String,
    shown: impl Fn(&Of) -> String,
) -> anyhow::Result<()> {
    let Edited { before, after } = editor::change_and_compare(ctx, &client, &path, shown).await?;
    let before = before.map(|mut object| object.config().clone()).unwrap_or_default();
    Ok(Of::report(ctx.ui, &client, &name, &before, &after).await?)
}

async fn change_located<Of: Configured>(
    ui: Ui,
    client: Client,
    name: String,
    path: String,
    change: impl FnOnce(&mut Of) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let Tagged { mut value, etag } = client.get_tagged::<Of>(&path).await?;
    value.check_changeable()?;
    let before = value.config().clone();
    change(&mut value)?;
    let after = Of::Put::from(value);
    client.put(&path, &etag, &after).await?;
    Of::report(ui, &client, &name, &before, &after).await?;
    Ok(name)
}

fn locate<Of: Configured>(
    ctx: &Context,
    argument: &str,
    target: Of::Target,
) -> anyhow::Result<(Client, String, String)> {
    let (client, name) = ctx.object(argument, Of::noun())?;
    ensure!(!name.contains('/'), "Invalid {} name", Of::noun());
    let path = Of::path(&name, &target);
    let member: Option<String> = target.into();
    let path = client.in_project(&path, &context::target(member.as_deref()));
    Ok((client, name, path))
}
