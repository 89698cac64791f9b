//! `lxc project …`

mod create;
mod delete;
mod get_current;
mod info;
mod list;
mod rename;
mod replica_mode;
pub(super) mod replica_status;
mod switch;

use std::io;

use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::paths;
use shared_api::projects::{Project, ProjectPut};

use super::configured::{self, Configured, NoTarget};
use super::protect::notice::{self, Changed};
use crate::client::Client;
use crate::context::Context;
use crate::ui::Ui;

/// Manage projects
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<Project>),
    Create(create::Arguments),
    Delete(delete::Arguments),
    GetCurrent(get_current::Arguments),
    Info(info::Arguments),
    /// List projects
    #[command(visible_alias = "ls")]
    List(list::Arguments),
    Rename(rename::Arguments),
    #[command(flatten)]
    ReplicaMode(replica_mode::Verb),
    ReplicaStatus(replica_status::Arguments),
    Show(configured::show::Arguments<Project>),
    Switch(switch::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::GetCurrent(arguments) => get_current::run(ctx, &arguments),
        Verb::Info(arguments) => info::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::ReplicaMode(verb) => replica_mode::run(ctx, verb).await,
        Verb::ReplicaStatus(arguments) => replica_status::run(ctx, arguments).await,
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
        Verb::Switch(arguments) => switch::run(ctx, arguments).await,
    }
}

/// Changes the project that commands on a remote use. An empty name stands for `default`.
fn switch_to(ctx: &Context, remote: &str, project: &str) -> anyhow::Result<()> {
    let settings = ctx.settings()?;
    let Some(mut entry) = settings.remote(remote) else { return Ok(()) };
    project.clone_into(&mut entry.project);
    settings.change(|file| {
        file.set(remote, &entry);
        Ok(())
    })
}

/// Returns whether commands on the remote use this project.
fn is_current(ctx: &Context, remote: &str, project: &str) -> anyhow::Result<bool> {
    Ok(ctx.settings()?.remote(remote).is_some_and(|remote| remote.project == project))
}

impl Configured for Project {
    const KIND: &'static str = "project";
    const ARGUMENT: &'static str = "[remote:]project";
    const HELP: &'static str = "Name of the project";
    const COMMENT: &'static str = "### This is a YAML representation of the project.
### Any line starting with a '# will be ignored.
###
### A project consists of a set of features and a description.
###
### An example would look like:
### config:
###   features.images: \"true\"
###   features.profiles: \"true\"
### description: My own project
###
### Note that the name is shown but cannot be changed

";
    type Target = NoTarget;
    type Put = ProjectPut;

    fn path(name: &str, _: &NoTarget) -> String {
        paths::project(name)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }

    async fn report(
        ui: Ui,
        client: &Client,
        name: &str,
        before: &Map,
        after: &ProjectPut,
    ) -> io::Result<()> {
        notice::print(ui, client, Changed::Project(name), before, &after.config).await
    }
}
