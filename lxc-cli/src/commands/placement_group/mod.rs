//! `lxc placement-group …`

mod create;
mod delete;
mod list;
mod rename;

use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::paths;
use shared_api::placement::{PlacementGroup, PlacementGroupPut};

use crate::commands::configured::{self, Configured, NoTarget};
use crate::context::Context;

/// Manage placement groups
///
/// A placement group keeps its instances on different cluster members, or on the same one. Instances and profiles
/// name it in their key `placement.group`.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<PlacementGroup>),
    Create(create::Arguments),
    Delete(delete::Arguments),
    List(list::Arguments),
    Rename(rename::Arguments),
    Show(configured::show::Arguments<PlacementGroup>),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

impl Configured for PlacementGroup {
    const KIND: &'static str = "placement group";
    const ARGUMENT: &'static str = "[remote:]placement-group";
    const HELP: &'static str = "Name of the placement group";
    const COMMENT: &'static str = "### This is a YAML representation of the placement group.
### Lines that start with '#' are ignored. Only the description and the configuration can be changed.
###
### An example:
### description: Web servers
### config:
###   policy: spread
###   rigor: strict

";
    type Target = NoTarget;
    type Put = PlacementGroupPut;

    fn path(name: &str, _: &NoTarget) -> String {
        paths::placement_group(name)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }

    fn noun() -> &'static str {
        Self::KIND
    }
}
