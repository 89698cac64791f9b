//! Shell completion. The scripts in `completions/` run `lxc __complete WORD…` with the words up to the cursor. Each
//! line of the output is a candidate: its text, a tab, and a description.

mod auth;
mod backups;
mod keys;
mod kinds;
mod line;
mod names;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::Arg;
use clap_complete::engine::{self, CompletionCandidate};

use crate::cli;
use crate::client::Renewal;
use crate::context::Context;
use crate::settings::Settings;
use crate::ui::Ui;
use crate::{Environment, alias, error};
use kinds::Kind;
use line::{Line, REMOTE, value_name};
use names::Names;

/// The first argument of calls by the scripts.
pub(crate) const COMMAND: &str = "__complete";

/// A placeholder for the word at the cursor. No argument of a program can contain this character.
const CURSOR: &str = "\0";

type Candidates = Vec<CompletionCandidate>;

/// Prints the candidates for the last word of a command line.
pub(crate) fn run(words: Vec<OsString>, environment: Environment) -> ExitCode {
    let ui = Ui::new(true, false);
    error::exit_code(print(words, environment, ui), &ui)
}

fn print(mut words: Vec<OsString>, environment: Environment, ui: Ui) -> anyhow::Result<()> {
    let Some(last) = words.pop() else { return Ok(()) };
    let current = last.to_string_lossy().into_owned();
    let mut words = expand_alias(words, &environment);

    let mut root = cli::command();
    let candidates = match Line::parse(&root, &words, &current) {
        Some(line) => {
            let mut ctx = Context::new(&line.global(), environment, ui);
            ctx.renewal = Renewal::Never;
            values(&ctx, &line)
        }
        None => {
            let index = words.len();
            words.push(last);
            engine::complete(&mut root, words, index, None)?
        }
    };

    let mut printed = BTreeSet::new();
    for candidate in candidates {
        let text = candidate.get_value().to_string_lossy().into_owned();
        // Flags are only offered after a dash. Otherwise the shell could not complete a single name.
        let is_wanted = current.starts_with('-') || !text.starts_with('-');
        // The shell shows candidates as they are, and tabs and line breaks would separate them.
        if is_wanted && !text.contains(char::is_control) && printed.insert(text.clone()) {
            let help = candidate.get_help().map(ToString::to_string).unwrap_or_default();
            let help = help.lines().next().unwrap_or_default();
            ui.text(format_args!("{text}\t{help}\n"))?;
        }
    }
    Ok(())
}

/// Returns the words that precede the cursor once an alias is replaced by its target.
fn expand_alias(mut words: Vec<OsString>, environment: &Environment) -> Vec<OsString> {
    let aliases = Settings::load(environment).map(|settings| settings.aliases());
    words.push(CURSOR.into());
    let expanded = alias::expand(words, &aliases.unwrap_or_default());
    expanded.into_iter().take_while(|word| word != CURSOR).collect()
}

/// Returns the values of all arguments that may stand at the cursor.
fn values(ctx: &Context, line: &Line) -> Candidates {
    let mut all = Candidates::new();
    for argument in &line.expected {
        let delimiter = argument.get_value_delimiter();
        let end = delimiter.and_then(|delimiter| line.current.rfind(delimiter));
        let (earlier, current) = line.current.split_at(end.map_or(0, |end| end + 1));

        let mut found = values_of(ctx, line, argument, current).unwrap_or_default();
        found.retain(|candidate| candidate.get_value().to_string_lossy().starts_with(current));
        all.extend(prefixed(earlier, found));
    }

    if all.iter().any(|candidate| !candidate.is_hide_set()) {
        all.retain(|candidate| !candidate.is_hide_set());
    }
    prefixed(&line.flag, all)
}

/// Returns the values of an argument, and the remotes that it may begin with.
fn values_of(
    ctx: &Context,
    line: &Line,
    argument: &Arg,
    current: &str,
) -> anyhow::Result<Candidates> {
    if let Some(values) = argument.get_value_parser().possible_values() {
        return Ok(engine::possible_value_candidates(values));
    }

    let kind = kinds::find(&line.command, argument).unwrap_or(Kind::Free);
    let settings = ctx.settings()?;
    let is_server = |name: &&str| settings.remote(name).is_some_and(|remote| remote.is_server());
    let earlier = line.remotes(argument).into_iter().find(is_server).unwrap_or_default();
    if !value_name(argument).starts_with(REMOTE) {
        return Names { ctx, line, remote: earlier }.complete(kind, current);
    }
    if let Some((remote, name)) = current.split_once(':') {
        let found = Names { ctx, line, remote }.complete(kind, name)?;
        return Ok(prefixed(&format!("{remote}:"), found));
    }

    // A copy stays on the remote of its source by default.
    let remote = if line.has_source() { earlier } else { "" };
    let names = Names { ctx, line, remote };
    let mut found = names.complete(kind, current).unwrap_or_default();
    found.extend(names.remotes(kind)?);
    Ok(found)
}

fn plain<T: Into<OsString>>(texts: impl IntoIterator<Item = T>) -> Candidates {
    texts.into_iter().map(CompletionCandidate::new).collect()
}

fn described(text: &str, description: &str) -> CompletionCandidate {
    CompletionCandidate::new(text).help(Some(description.to_owned().into()))
}

fn prefixed(prefix: &str, candidates: Candidates) -> Candidates {
    candidates.into_iter().map(|candidate| candidate.add_prefix(prefix)).collect()
}

/// Appends a separator to candidates, after which the shells continue the word.
fn suffixed(candidates: Candidates, separator: &str) -> Candidates {
    let append = |candidate: CompletionCandidate| {
        let end = CompletionCandidate::new(separator).help(candidate.get_help().cloned());
        end.add_prefix(candidate.get_value())
    };
    candidates.into_iter().map(append).collect()
}
