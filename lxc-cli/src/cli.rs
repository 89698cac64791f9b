//! The command line: global options and the tree of commands.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Args, CommandFactory, Parser, Subcommand};

use crate::commands::{
    alias, backup, cluster, config, file, image, info, instance, manpage, monitor, network,
    operation, profile, project, protect, query, remote, storage, version, warning,
};

/// Command line client for LXD
#[derive(Parser)]
#[command(name = "lxc", version, propagate_version = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Args, Default)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Show debug messages
    #[arg(long, global = true)]
    pub(crate) debug: bool,
    /// Use the local daemon, regardless of the default remote
    #[arg(long, global = true)]
    pub(crate) force_local: bool,
    /// Project to use instead of the remote's current one
    #[arg(long, global = true, value_name = "project")]
    pub(crate) project: Option<String>,
    /// Do not show progress and confirmations
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// Accepted for compatibility with LXD, without effect
    #[arg(short, long, global = true, alias = "sub-commands")]
    verbose: bool,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    Alias(alias::Group),
    Backup(backup::Group),
    Cluster(cluster::Group),
    Config(config::Group),
    Console(instance::console::Arguments),
    Copy(instance::copy::Arguments),
    Delete(instance::delete::Arguments),
    Exec(instance::exec::Arguments),
    Export(instance::export::Arguments),
    File(file::Group),
    Image(image::Group),
    Import(instance::import::Arguments),
    Info(info::Arguments),
    Init(instance::init::Arguments),
    Launch(instance::launch::Arguments),
    List(instance::list::Arguments),
    Manpage(manpage::Arguments),
    Monitor(monitor::Arguments),
    Move(instance::r#move::Arguments),
    Network(network::Group),
    Operation(operation::Group),
    Pause(instance::pause::Arguments),
    Profile(profile::Group),
    Project(project::Group),
    Protect(protect::Group),
    Publish(instance::publish::Arguments),
    Query(query::Arguments),
    Rebuild(instance::rebuild::Arguments),
    Remote(remote::Group),
    Rename(instance::rename::Arguments),
    Restart(instance::restart::Arguments),
    Restore(instance::restore::Arguments),
    Shell(instance::exec::ShellArguments),
    Snapshot(instance::snapshot::Arguments),
    Start(instance::start::Arguments),
    Stop(instance::stop::Arguments),
    Storage(storage::Group),
    Version(version::Arguments),
    Warning(warning::Group),
}

/// Returns the definition of all commands.
pub(crate) fn command() -> clap::Command {
    // In LXD, this option adds rare commands to the help, which always lists them here.
    let all = Arg::new("all").long("all").action(ArgAction::Help).hide(true);
    Cli::command().arg(all).mut_subcommands(with_help)
}

/// Returns the definition for a command line. With `--sub-commands`, the help includes that of all subcommands.
pub(crate) fn command_for(line: &[OsString]) -> clap::Command {
    fn flattened(command: clap::Command) -> clap::Command {
        command.flatten_help(true).mut_subcommands(flattened)
    }
    let mut options = line.iter().take_while(|word| *word != "--");
    if options.any(|word| word == "--sub-commands") { flattened(command()) } else { command() }
}

/// Commands without any of their required arguments print their help and succeed, as in LXD.
fn with_help(command: clap::Command) -> clap::Command {
    let is_incomplete = command.has_subcommands()
        || command.is_arg_required_else_help_set()
        || command.get_positionals().any(Arg::is_required_set);
    command
        // The last value wins, so that the options of an alias can be changed.
        .args_override_self(true)
        // Subcommands with the same position are listed by name.
        .display_order(0)
        .disable_help_subcommand(true)
        .arg_required_else_help(is_incomplete)
        .mut_subcommands(with_help)
}
