//! Shell completion. The scripts in `completions/` run `lxc __complete WORD…` with the words up to the cursor. Each
//! line of the output is a candidate: its text, a tab, and a description.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::FromArgMatches;
use clap_complete::engine::{
    self, ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter,
};
use serde_json::{Map, Value};
use shared_api::config::{self, Key, Type, Usage};
use shared_api::operations::{ByStatus, Operation};
use shared_api::paths;
use tokio::time::timeout;

use crate::cli::{self, Global};
use crate::commands::cluster::tokens as join_tokens;
use crate::commands::config::trust::tokens as client_tokens;
use crate::commands::image::catalog::Catalog;
use crate::context::Context;
use crate::ui::Ui;
use crate::{Environment, block_on, error};

/// The first argument of calls by the scripts.
pub(crate) const COMMAND: &str = "__complete";

/// Timeout of requests for names. After that, the shell offers no candidates.
const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the candidates for the last word of a command line.
pub(crate) fn run(words: Vec<OsString>, environment: Environment) -> ExitCode {
    let ui = Ui::new(true, false);
    error::exit_code(print(words, environment, ui), &ui)
}

fn print(words: Vec<OsString>, environment: Environment, ui: Ui) -> anyhow::Result<()> {
    let Some(last) = words.len().checked_sub(1) else { return Ok(()) };
    let is_flag = words[last].as_encoded_bytes().starts_with(b"-");
    let names = Arc::new(Names::new(&words[..last], environment));
    let mut command = with_names(cli::command(), "", &names);
    for candidate in engine::complete(&mut command, words, last, None)? {
        let text = candidate.get_value().to_string_lossy();
        // Flags are only offered after a dash. Otherwise the shell could not complete a single name.
        // The shell shows candidates as they are, and tabs and line breaks would separate them.
        if (is_flag || !text.starts_with('-')) && !text.contains(char::is_control) {
            let help = candidate.get_help().map(ToString::to_string).unwrap_or_default();
            let help = help.lines().next().unwrap_or_default();
            ui.text(format_args!("{text}\t{help}\n"))?;
        }
    }
    Ok(())
}

/// Adds completers to the arguments of a command and its subcommands, according to their value names. `noun` is the
/// first subcommand, such as `profile`.
fn with_names(command: clap::Command, noun: &str, names: &Arc<Names>) -> clap::Command {
    let positionals: Vec<String> = command.get_positionals().flat_map(value_names).collect();
    let is_first_optional = command.is_allow_missing_positional_set();
    let command = command.mut_args(|argument| {
        let mut kinds: Vec<String> = value_names(&argument).collect();
        // The first argument is optional, so the one after it may be in its place.
        if is_first_optional && kinds.first() == positionals.first() {
            kinds.extend(positionals.get(1).cloned());
        }
        if argument.get_value_parser().possible_values().is_some() {
            return argument;
        }
        let (noun, names) = (noun.to_owned(), Arc::clone(names));
        argument.add(ArgValueCompleter::new(move |current: &OsStr| {
            let complete = |kind: &String| names.complete(&noun, kind, current).unwrap_or_default();
            kinds.iter().flat_map(complete).collect::<Vec<_>>()
        }))
    });
    command.mut_subcommands(|inner| {
        // Volumes have other keys than pools, and load balancers and zones than networks.
        let is_noun =
            noun.is_empty() || ["load-balancer", "volume", "zone"].contains(&inner.get_name());
        let noun = if is_noun { inner.get_name() } else { noun }.to_owned();
        with_names(inner, &noun, names)
    })
}

fn value_names(argument: &clap::Arg) -> impl Iterator<Item = String> {
    argument.get_value_names().unwrap_or_default().iter().map(ToString::to_string)
}

/// The names that can be completed.
struct Names {
    environment: Environment,
    global: Global,
    /// The remote that an earlier argument names.
    remote: Option<String>,
}

impl Names {
    /// Reads the global options and the remote from the words before the one to complete.
    fn new(earlier: &[OsString], environment: Environment) -> Self {
        let matches = cli::command().ignore_errors(true).try_get_matches_from(earlier).ok();
        let global = matches.and_then(|matches| Global::from_arg_matches(&matches).ok());
        let remote = earlier.iter().find_map(|word| word.to_str()?.split_once(':'));
        let remote = remote.map(|(remote, _)| remote.to_owned());
        Self { environment, global: global.unwrap_or_default(), remote }
    }

    /// Returns the candidates for an argument with this value name.
    fn complete(
        &self,
        noun: &str,
        kind: &str,
        current: &OsStr,
    ) -> anyhow::Result<Vec<CompletionCandidate>> {
        if ["cert", "file"].contains(&kind) {
            return Ok(PathCompleter::file().complete(current));
        }
        let ctx = Context::new(&self.global, self.environment.clone(), Ui::new(true, false));
        let current = current.to_str().unwrap_or_default();
        let mut candidates = match kind {
            "remote" => {
                ctx.settings()?.remotes().into_keys().map(CompletionCandidate::new).collect()
            }
            "remote:" => remotes(&ctx, kind)?,
            "key" => keys(noun).into_iter().map(|key| described(name(key), key)).collect(),
            "key=value" => pairs(noun, current),
            "driver" => config::pool::DRIVERS
                .iter()
                .map(|driver| CompletionCandidate::new(driver.name))
                .collect(),
            _ => match (kind.strip_prefix("[remote:]"), current.split_once(':')) {
                (Some(kind), Some((remote, _))) => {
                    let objects = objects(&ctx, remote, noun, kind)?.into_iter();
                    objects.map(|object| object.add_prefix(format!("{remote}:"))).collect()
                }
                (Some(kind), None) => {
                    let mut all = objects(&ctx, "", noun, kind).unwrap_or_default();
                    all.extend(remotes(&ctx, kind)?);
                    all
                }
                (None, _) => {
                    let settings = ctx.settings()?;
                    let is_known = |remote: &&str| settings.remote(remote).is_some();
                    let remote = self.remote.as_deref().filter(is_known).unwrap_or_default();
                    objects(&ctx, remote, noun, kind)?
                }
            },
        };
        candidates.retain(|candidate| candidate.get_value().to_string_lossy().starts_with(current));
        Ok(candidates)
    }
}

/// Returns the remotes that have objects of a kind, with a colon. The default remote is left out.
fn remotes(ctx: &Context, kind: &str) -> anyhow::Result<Vec<CompletionCandidate>> {
    let settings = ctx.settings()?;
    let remotes = settings.remotes().into_iter();
    let servers = remotes
        .filter(|(_, remote)| remote.is_server() || kind == "image")
        .filter(|(name, _)| name != settings.default_remote())
        .map(|(name, _)| CompletionCandidate::new(format!("{name}:")));
    Ok(servers.collect())
}

/// Returns the configuration keys that a noun's objects can have.
fn keys(noun: &str) -> Vec<&'static Key> {
    let tables = match noun {
        "backup" => vec![config::target::KEYS],
        "cluster" => vec![config::member::KEYS],
        "config" => vec![config::server::KEYS, config::instance::KEYS],
        "load-balancer" => vec![config::load_balancer::KEYS],
        "network" => config::network::ALL.to_vec(),
        "profile" => vec![config::instance::KEYS],
        "project" => vec![config::project::KEYS],
        "protect" => return config::protect::policy_keys().collect(),
        "storage" => config::pool::ALL.to_vec(),
        "volume" => vec![config::volume::KEYS],
        "zone" => vec![config::zone::KEYS],
        _ => Vec::new(),
    };
    // Several drivers can have the same key.
    let mut names = BTreeSet::new();
    let supported = tables.into_iter().flatten().filter(|key| key.usage != Usage::Unsupported);
    supported.filter(|key| names.insert(key.name)).collect()
}

/// Returns the name of a key, without the variable part of names such as `user.*`.
fn name(key: &Key) -> &'static str {
    key.name.split('*').next().unwrap_or_default()
}

/// Returns `key=` for all keys of a noun, or `key=value` for all values of the key that `current` names.
fn pairs(noun: &str, current: &str) -> Vec<CompletionCandidate> {
    let Some((current, _)) = current.split_once('=') else {
        return keys(noun)
            .into_iter()
            .map(|key| described(format!("{}=", name(key)), key))
            .collect();
    };
    let values = match keys(noun).into_iter().find(|key| key.name == current).map(|key| key.kind) {
        Some(Type::Boolean) => &["true", "false"][..],
        Some(Type::OneOf(values)) => values,
        _ => return Vec::new(),
    };
    values.iter().map(|value| CompletionCandidate::new(format!("{current}={value}"))).collect()
}

fn described(text: impl Into<OsString>, key: &Key) -> CompletionCandidate {
    CompletionCandidate::new(text).help(Some(key.description.into()))
}

/// Returns the objects of a remote that a value name stands for.
fn objects(
    ctx: &Context,
    remote: &str,
    noun: &str,
    kind: &str,
) -> anyhow::Result<Vec<CompletionCandidate>> {
    if kind == "image" {
        return images(ctx, remote);
    }
    let path = match kind {
        "fingerprint" => paths::CERTIFICATES,
        "instance" | "instance[/snapshot]" => paths::INSTANCES,
        "group" => paths::CLUSTER_GROUPS,
        "member" => paths::CLUSTER_MEMBERS,
        "network" => paths::NETWORKS,
        "policy" => paths::PROTECTION_POLICIES,
        "pool" => paths::STORAGE_POOLS,
        "profile" => paths::PROFILES,
        "project" => paths::PROJECTS,
        "operation" | "token" => paths::OPERATIONS,
        "target" if noun == "backup" => paths::BACKUP_TARGETS,
        "warning" => paths::WARNINGS,
        "zone" => paths::NETWORK_ZONES,
        _ => return Ok(Vec::new()),
    };
    let client = ctx.client(&ctx.resource(&format!("{remote}:"))?)?;
    let fetch = async {
        if kind == "token" && noun == "cluster" {
            let pending = join_tokens::pending(ctx, &client).await?.into_iter();
            return Ok(pending.map(|pending| pending.token.server_name.into()).collect());
        }
        if kind == "token" {
            let pending = client_tokens::pending(&client).await?.into_iter();
            return Ok(pending.map(|pending| pending.token.client_name.into()).collect());
        }
        if kind == "operation" {
            let operations: ByStatus =
                client.get(&client.in_project(path, &[("recursion", "1")])).await?;
            let described = |operation: Operation| {
                let candidate = CompletionCandidate::new(operation.id.to_string());
                candidate.help(Some(operation.description.into()))
            };
            return Ok(operations.into_values().flatten().map(described).collect());
        }
        let objects: Vec<Map<String, Value>> =
            client.get(&client.in_project(path, &[("recursion", "1")])).await?;
        Ok(objects.iter().filter_map(candidate).collect())
    };
    block_on(async { timeout(SERVER_TIMEOUT, fetch).await? }, || true)
}

/// Returns the aliases of a remote's images, which may be an image server.
fn images(ctx: &Context, remote: &str) -> anyhow::Result<Vec<CompletionCandidate>> {
    let catalog = Catalog::open(ctx, &ctx.resource(&format!("{remote}:"))?.remote)?;
    let aliases = block_on(async { timeout(SERVER_TIMEOUT, catalog.aliases()).await? }, || true)?;
    Ok(aliases.into_iter().map(|alias| alias.name.into()).collect())
}

/// Returns the name of an object with its description.
fn candidate(object: &Map<String, Value>) -> Option<CompletionCandidate> {
    let text = |field| object.get(field).and_then(Value::as_str);
    let name = ["fingerprint", "server_name", "name", "uuid"].into_iter().find_map(text)?;
    let description = text("description").filter(|description| !description.is_empty());
    Some(CompletionCandidate::new(name).help(description.map(|text| text.to_owned().into())))
}
