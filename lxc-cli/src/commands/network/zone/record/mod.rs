//! `lxc network zone record …`

mod create;
mod delete;
mod entry;
mod list;

use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::paths;
use shared_api::zones::{NetworkZoneRecord, NetworkZoneRecordPut};

use crate::commands::configured::{self, Configured};
use crate::context::Context;

/// Manage network zone records
///
/// A record adds custom entries to a name in the zone, such as the address of another server.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<NetworkZoneRecord>),
    Create(create::Arguments),
    Delete(delete::Arguments),
    Entry(entry::Group),
    List(list::Arguments),
    Show(configured::show::Arguments<NetworkZoneRecord>),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Entry(group) => entry::run(ctx, group).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

/// A record of a zone.
#[derive(Args, Default)]
pub(crate) struct RecordArgs {
    /// Name of the record, relative to the zone
    #[arg(value_name = "record")]
    record: String,
}

impl From<RecordArgs> for Option<String> {
    fn from(_: RecordArgs) -> Self {
        None
    }
}

impl Configured for NetworkZoneRecord {
    const KIND: &'static str = "network zone record";
    const ARGUMENT: &'static str = "[remote:]zone";
    const HELP: &'static str = "Name of the zone";
    const COMMENT: &'static str = "### This is a YAML representation of the network zone record.
### Any line starting with a '# will be ignored.
###
### A network zone consists of a set of rules and configuration items.
###
### An example would look like:
### name: foo
### description: SPF record
### config:
###  user.foo: bah

";
    type Target = RecordArgs;
    type Put = NetworkZoneRecordPut;

    fn path(name: &str, target: &RecordArgs) -> String {
        paths::network_zone_record(name, &target.record)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }
}
