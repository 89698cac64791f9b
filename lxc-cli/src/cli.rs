//! The command line: global options and the tree of commands.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::{
    alias, auth, backup, cluster, compose, config, file, image, info, ingress, instance, manpage,
    monitor, network, notification, operation, placement_group, profile, project, protect, query,
    remote, replicator, storage, version, warning, webui,
};
use crate::{manual, options};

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

type Define = fn(clap::Command) -> clap::Command;

/// Declares the commands, and the functions that define each of them separately.
macro_rules! commands {
    ($($word:literal => $name:ident($arguments:ty),)*) => {
        #[derive(Subcommand)]
        pub(crate) enum Command {
            $(#[command(name = $word)] $name($arguments),)*
        }

        const DEFINITIONS: &[(&str, Define)] = &[$(($word, <$arguments>::augment_args),)*];
    };
}

commands! {
    "alias" => Alias(alias::Group),
    "auth" => Auth(auth::Group),
    "backup" => Backup(backup::Group),
    "cluster" => Cluster(cluster::Group),
    "compose" => Compose(compose::Group),
    "config" => Config(config::Group),
    "console" => Console(instance::console::Arguments),
    "copy" => Copy(instance::copy::Arguments),
    "delete" => Delete(instance::delete::Arguments),
    "exec" => Exec(instance::exec::Arguments),
    "export" => Export(instance::export::Arguments),
    "file" => File(file::Group),
    "image" => Image(image::Group),
    "import" => Import(instance::import::Arguments),
    "info" => Info(info::Arguments),
    "ingress" => Ingress(ingress::Group),
    "init" => Init(instance::init::Arguments),
    "launch" => Launch(instance::launch::Arguments),
    "list" => List(instance::list::Arguments),
    "logs" => Logs(instance::logs::Arguments),
    "manpage" => Manpage(manpage::Arguments),
    "monitor" => Monitor(monitor::Arguments),
    "move" => Move(instance::r#move::Arguments),
    "network" => Network(network::Group),
    "notification" => Notification(notification::Group),
    "operation" => Operation(operation::Group),
    "pause" => Pause(instance::pause::Arguments),
    "placement-group" => PlacementGroup(placement_group::Group),
    "profile" => Profile(profile::Group),
    "project" => Project(project::Group),
    "protect" => Protect(protect::Group),
    "publish" => Publish(instance::publish::Arguments),
    "query" => Query(query::Arguments),
    "rebuild" => Rebuild(instance::rebuild::Arguments),
    "remote" => Remote(remote::Group),
    "rename" => Rename(instance::rename::Arguments),
    "replicator" => Replicator(replicator::Group),
    "restart" => Restart(instance::restart::Arguments),
    "restore" => Restore(instance::restore::Arguments),
    "shell" => Shell(instance::exec::ShellArguments),
    "snapshot" => Snapshot(instance::snapshot::Arguments),
    "start" => Start(instance::start::Arguments),
    "stop" => Stop(instance::stop::Arguments),
    "storage" => Storage(storage::Group),
    "version" => Version(version::Arguments),
    "warning" => Warning(warning::Group),
    "webui" => Webui(webui::Arguments),
}

/// Parses a command line whose aliases are expanded.
pub(crate) fn parse(line: &[OsString]) -> Result<Cli, clap::Error> {
    let parse = |root: clap::Command| {
        let arranged = options::arrange(&root, line.to_vec());
        Cli::from_arg_matches(&root.try_get_matches_from(arranged)?)
    };
    // Defining all commands takes longer than most requests. Only help, errors and short names such as `ls` need them.
    match only_named_command(line).map(parse) {
        Some(Ok(cli)) => Ok(cli),
        _ => parse(command_for(line)),
    }
}

/// Returns a definition with only the command that follows the global options of a line.
fn only_named_command(line: &[OsString]) -> Option<clap::Command> {
    let word = line.get(options::before_command(line))?;
    let (name, define) = DEFINITIONS.iter().find(|(name, _)| word == name)?;
    let named = |name: &'static str| clap::Command::default().name(name);
    let root = named("lxc").version(env!("CARGO_PKG_VERSION")).propagate_version(true);
    let command = manual::with_chapter(with_help(define(named(name))));
    Some(Global::augment_args(root).subcommand(command))
}

/// Returns the definition of all commands.
pub(crate) fn command() -> clap::Command {
    // In LXD, this option adds rare commands to the help, which always lists them here.
    let all = Arg::new("all").long("all").action(ArgAction::Help).hide(true);
    Cli::command().arg(all).mut_subcommands(with_help).mut_subcommands(manual::with_chapter)
}

/// Returns the definition for a command line. With `--sub-commands`, the help includes that of all subcommands.
fn command_for(line: &[OsString]) -> clap::Command {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_the_same_without_the_others() {
        for (name, _) in DEFINITIONS {
            let line = ["lxc", "--project", "list", name, "--help"].map(OsString::from);
            let help = |root: clap::Command| root.try_get_matches_from(&line).unwrap_err();
            let named = only_named_command(&line).unwrap();
            assert_eq!(named.get_subcommands().count(), 1);
            assert_eq!(help(named).to_string(), help(command()).to_string());
        }
    }

    #[test]
    fn help_of_the_program_lists_all_commands() {
        let help = parse(&["lxc", "--help", "cluster"].map(OsString::from)).err().unwrap();
        assert!(help.to_string().contains("\n  warning "), "{help}");
    }
}
