//! `lxc replicator …`

use clap::{Args, Subcommand};
use reqwest::Method;
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::sites::CLUSTER;
use shared_api::sites::{
    NamePost, Replicator, ReplicatorStatePut, ReplicatorsPost, START, SettingsPut,
};
use shared_api::{extensions, paths};

use super::backup::time;
use super::configured::{self, Configured, NoTarget};
use super::project::replica_status;
use crate::context::Context;
use crate::list::{PROJECT, ProjectList, Row};
use crate::table::{Column, OutputArguments};
use crate::{editor, pairs};

/// Manage replicators
///
/// A replicator keeps sending the instances and volumes of its project to a standby at another site.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<Replicator>),
    /// Create a replicator
    ///
    /// The key cluster is required, and names a cluster link. A YAML file on standard input can provide the description
    /// and the configuration.
    Create(Create),
    /// Delete a replicator; the standby keeps its copies
    #[command(visible_alias = "rm")]
    Delete(Named),
    /// Show the copies at the standby, and their problems
    Info {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        output: OutputArguments,
    },
    /// List replicators
    #[command(visible_alias = "ls")]
    List(ProjectList<Replicator>),
    /// Rename a replicator
    #[command(visible_alias = "mv")]
    Rename {
        #[command(flatten)]
        named: Named,
        /// New name of the replicator
        #[arg(value_name = "new-name")]
        new_name: String,
    },
    /// Send all changes now, and wait until the standby has them
    Run {
        #[command(flatten)]
        named: Named,
        /// Rejected, because a demoted site gets its data back automatically
        #[arg(long, hide = true)]
        restore: bool,
    },
    Show(configured::show::Arguments<Replicator>),
}

#[derive(Args)]
struct Named {
    #[arg(value_name = Replicator::ARGUMENT, help = Replicator::HELP)]
    replicator: String,
}

#[derive(Args)]
struct Create {
    /// Name of the new replicator
    #[arg(value_name = "[remote:]name")]
    replicator: String,
    /// Configuration of the new replicator
    #[arg(value_name = "key=value")]
    keys: Vec<String>,
    /// Description of the replicator
    #[arg(short, long, value_name = "text")]
    description: Option<String>,
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    let locate = |named: Named| ctx.object(&named.replicator, Replicator::KIND);
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create(ctx, arguments).await,
        Verb::Delete(named) => {
            let (client, name) = locate(named)?;
            client.delete(&client.in_project(&paths::replicator(&name), &[])).await?;
            Ok(ctx.ui.note(format_args!("Replicator {name} deleted"))?)
        }
        Verb::Info { named, output } => {
            let (client, name) = locate(named)?;
            let found: Replicator =
                client.get(&client.in_project(&paths::replicator(name), &[])).await?;
            replica_status::print(ctx, &client, &found.project, output.format).await.map(drop)
        }
        Verb::List(list) => {
            let client = ctx.server(list.remote.as_deref())?;
            let path = list.url(&client, paths::REPLICATORS, &[("recursion", "1")]);
            let all: Vec<Replicator> = client.get(&path).await?;
            Ok(ctx.ui.data(list.layout().render(&all)?)?)
        }
        Verb::Rename { named, new_name } => {
            let (client, old) = locate(named)?;
            let request = NamePost { name: new_name };
            client.create(&client.in_project(&paths::replicator(&old), &[]), &request).await?;
            Ok(ctx.ui.note(format_args!("Replicator {old} renamed to {}", request.name))?)
        }
        Verb::Run { named, restore } => {
            let (client, name) = locate(named)?;
            let request =
                ReplicatorStatePut { action: if restore { "restore" } else { START }.to_owned() };
            let path = client.in_project(&paths::replicator_state(name), &[]);
            client.run(Method::PUT, &path, &request).await.map(drop)
        }
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

async fn create(ctx: &Context, arguments: Create) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.replicator, Replicator::KIND)?;
    let pairs = pairs::parse(&arguments.keys, |pair| format!("Bad key/value pair: {pair}"))?;
    client.require(extensions::REPLICATORS, "replicators").await?;

    let SettingsPut { description, mut config } = editor::read_new(ctx).await?;
    let description = arguments.description.unwrap_or(description);
    config.extend(pairs);

    let request = ReplicatorsPost { name, description, config };
    client.create(&client.in_project(paths::REPLICATORS, &[]), &request).await?;
    Ok(ctx.ui.note(format_args!("Replicator {} created", request.name))?)
}

impl Row for Replicator {
    const COLUMNS: &'static [Column<Self>] = &[
        (PROJECT, "PROJECT", |own| own.project.clone()),
        ('n', "NAME", |own| own.name.clone()),
        ('d', "DESCRIPTION", |own| own.description.clone()),
        ('c', "CLUSTER", |own| get(&own.config, CLUSTER).unwrap_or_default().to_owned()),
        ('l', "LAST RUN", |own| own.last_run_at.map(time::show).unwrap_or_default()),
        ('s', "STATUS", |own| own.last_run_status.to_uppercase()),
    ];
}

impl Configured for Replicator {
    const KIND: &'static str = "replicator";
    const ARGUMENT: &'static str = "[remote:]replicator";
    const HELP: &'static str = "Name of the replicator";
    const COMMENT: &'static str = "### This is a YAML representation of the replicator.
### Lines that start with '#' are ignored. Only the description and the configuration can be changed.
###
### An example:
### description: To the second office
### config:
###   cluster: b
###   interval: 10s

";
    type Target = NoTarget;
    type Put = SettingsPut;

    fn path(name: &str, _: &NoTarget) -> String {
        paths::replicator(name)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }
}
