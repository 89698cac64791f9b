//! `lxc compose …`, which sends ordinary requests for the plan of the crate `compose`.

mod build;
mod config;
mod copies;
mod cp;
mod down;
mod exec;
mod images;
mod kill;
mod listeners;
mod lock;
mod logs;
mod ls;
pub(crate) mod network;
mod one_offs;
mod origin;
mod outdated;
mod paths;
mod power;
mod ps;
mod pull;
mod restart;
mod rollback;
mod routes;
mod run;
mod schedules;
mod shared_networks;
mod site;
mod snapshots;
mod stack;
mod start;
mod stats;
mod stop;
mod top;
mod up;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use compose::{Loaded, Options};
use futures::FutureExt;

use crate::client::Client;
use crate::context::Context;
pub(crate) use images::ALIAS_PREFIX as IMAGE_ALIAS_PREFIX;
use stack::Stack;

/// Run applications from Compose files
///
/// The services of a Compose file, called a stack, become instances in a project with the name of the stack. They share
/// a network, run on one member, and fail over together. With --project, the stack uses that existing project instead.
///
/// The options below go before the command.
#[derive(Args)]
#[command(after_help = "Examples:\n  lxc compose up --address 192.0.2.50 --policy standard\n\n  \
    lxc compose -f compose.yaml -f production.yaml up")]
pub(crate) struct Group {
    #[command(flatten)]
    choice: Choice,
    #[command(subcommand)]
    verb: Verb,
}

/// The options that select a stack.
#[derive(Args)]
struct Choice {
    /// File of variables, instead of .env (repeatable)
    #[arg(long, value_name = "file")]
    env_file: Vec<PathBuf>,
    /// Compose file, instead of compose.yaml or docker-compose.yml and its override (repeatable)
    #[arg(short, long, value_name = "file")]
    file: Vec<PathBuf>,
    /// Also run the services of this Compose profile (repeatable)
    #[arg(long, value_name = "profile")]
    profile: Vec<String>,
    /// Directory for relative paths, instead of that of the first file
    #[arg(long, value_name = "directory")]
    project_directory: Option<PathBuf>,
    /// Name of the stack, instead of the name in the file or that of its directory
    #[arg(short = 'p', long, value_name = "name")]
    project_name: Option<String>,
    /// Remote that runs the stack, instead of the default one
    #[arg(long, value_name = "remote")]
    remote: Option<String>,
}

#[derive(Subcommand)]
enum Verb {
    Build(build::Arguments),
    Config(config::Arguments),
    Cp(cp::Arguments),
    Down(down::Arguments),
    Exec(exec::Arguments),
    Kill(kill::Arguments),
    Logs(logs::Arguments),
    Ls(ls::Arguments),
    Outdated(outdated::Arguments),
    Ps(ps::Arguments),
    Pull(pull::Arguments),
    Restart(restart::Arguments),
    Rollback(rollback::Arguments),
    Run(run::Arguments),
    Start(start::Arguments),
    Stats(stats::Arguments),
    Stop(stop::Arguments),
    Top(top::Arguments),
    Up(up::Arguments),
}

pub(crate) async fn run(ctx: &Context, Group { choice, verb }: Group) -> anyhow::Result<()> {
    let choice = &choice;
    let command = match verb {
        Verb::Build(arguments) => build::run(ctx, choice, arguments).boxed_local(),
        Verb::Config(arguments) => return config::run(ctx, choice, &arguments),
        Verb::Cp(arguments) => cp::run(ctx, choice, arguments).boxed_local(),
        Verb::Down(arguments) => down::run(ctx, choice, arguments).boxed_local(),
        Verb::Exec(arguments) => exec::run(ctx, choice, arguments).boxed_local(),
        Verb::Kill(arguments) => kill::run(ctx, choice, arguments).boxed_local(),
        Verb::Logs(arguments) => logs::run(ctx, choice, arguments).boxed_local(),
        Verb::Ls(arguments) => ls::run(ctx, choice, arguments).boxed_local(),
        Verb::Outdated(arguments) => outdated::run(ctx, choice, arguments).boxed_local(),
        Verb::Ps(arguments) => ps::run(ctx, choice, arguments).boxed_local(),
        Verb::Pull(arguments) => pull::run(ctx, choice, arguments).boxed_local(),
        Verb::Restart(arguments) => restart::run(ctx, choice, arguments).boxed_local(),
        Verb::Rollback(arguments) => rollback::run(ctx, choice, arguments).boxed_local(),
        Verb::Run(arguments) => run::run(ctx, choice, arguments).boxed_local(),
        Verb::Start(arguments) => start::run(ctx, choice, arguments).boxed_local(),
        Verb::Stats(arguments) => stats::run(ctx, choice, arguments).boxed_local(),
        Verb::Stop(arguments) => stop::run(ctx, choice, arguments).boxed_local(),
        Verb::Top(arguments) => top::run(ctx, choice, arguments).boxed_local(),
        Verb::Up(arguments) => up::run(ctx, choice, arguments).boxed_local(),
    };
    command.await
}

impl Choice {
    fn load(&self, ctx: &Context) -> anyhow::Result<Loaded> {
        self.load_for(ctx, &[])
    }

    /// Reads the files for a command that names services, which enable their profiles.
    fn load_for(&self, ctx: &Context, services: &[String]) -> anyhow::Result<Loaded> {
        let loaded = compose::load(&Options { services: services.to_vec(), ..self.options(ctx)? })?;
        match services.iter().find(|name| !loaded.stack.services.contains_key(*name)) {
            Some(name) => anyhow::bail!("The files have no service \"{name}\""),
            None => Ok(loaded),
        }
    }

    /// Returns a stack whose project exists. Only the name is read from the files.
    async fn existing(&self, ctx: &Context) -> anyhow::Result<Stack> {
        let (name, directory) = compose::stack_name(&self.options(ctx)?)?;
        let stack = self.stack(ctx, &name).await?;
        anyhow::ensure!(
            stack.project.is_some(),
            "The stack \"{name}\" does not exist; create it with lxc compose up"
        );

        if let Some(directory) = directory {
            origin::check(&stack, &directory).await?;
        }
        Ok(stack)
    }

    async fn stack(&self, ctx: &Context, name: &str) -> anyhow::Result<Stack> {
        Stack::find(ctx, self.client(ctx)?, name).await
    }

    fn client(&self, ctx: &Context) -> anyhow::Result<Client> {
        let remote =
            self.remote.as_ref().map(|remote| format!("{}:", remote.trim_end_matches(':')));
        ctx.server(remote.as_deref())
    }

    fn options(&self, ctx: &Context) -> anyhow::Result<Options> {
        Ok(Options {
            working_directory: std::env::current_dir()
                .context("Failed to find the current directory")?,
            variables: ctx.environment.variables.clone(),
            files: self.file.clone(),
            env_files: self.env_file.clone(),
            directory: self.project_directory.clone(),
            name: self.project_name.clone(),
            profiles: self.profile.clone(),
            services: Vec::new(),
        })
    }
}

fn warn(ctx: &Context, warnings: &[String]) -> std::io::Result<()> {
    warnings.iter().try_for_each(|warning| ctx.ui.diagnose(format_args!("Warning: {warning}\n")))
}
