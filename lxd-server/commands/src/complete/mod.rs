//! Shell completion. The scripts in `completions/` run `lxd __complete WORD…` with the words up to the cursor. Each
//! line of the output is a candidate: its text, a tab, and a description.

mod values;

use crate::args;
use clap::builder::StyledStr;
use clap::{Arg, Command};
use lxd_member::error::Result;
use std::collections::BTreeMap;
use std::ffi::OsString;

/// The first argument of calls by the scripts.
pub const COMMAND: &str = "__complete";

/// The descriptions of candidates by their text.
type Candidates = BTreeMap<String, String>;

/// The words before the cursor.
struct Line<'a> {
    command: &'a Command,
    /// The positional arguments.
    arguments: Vec<&'a str>,
    /// The values of options by their ids.
    options: BTreeMap<&'a str, &'a str>,
    /// The option whose value is the next word.
    pending: Option<&'a Arg>,
}

/// Prints the candidates for the last word of a command line.
pub fn run(words: &[OsString]) -> Result<()> {
    let words = Vec::from_iter(words.iter().map(|word| word.to_str().unwrap_or_default()));
    for (text, description) in candidates(&words) {
        super::print(&format!("{text}\t{description}\n"))?;
    }
    Ok(())
}

fn candidates(words: &[&str]) -> Candidates {
    let [_, earlier @ .., current] = words else { return Candidates::new() };
    let mut root = args::command();
    root.build();

    let mut found = Line::parse(&root, earlier).complete(current);
    // Tabs and line breaks would separate candidates.
    found.retain(|text, _| text.starts_with(*current) && !text.contains(char::is_control));
    found
}

impl<'a> Line<'a> {
    fn parse(command: &'a Command, words: &[&'a str]) -> Self {
        let mut line =
            Self { command, arguments: Vec::new(), options: BTreeMap::new(), pending: None };
        for &word in words {
            if let Some(option) = line.pending.take() {
                line.options.insert(option.get_id().as_str(), word);
            } else if let Some((flag, value)) = word.split_once('=')
                && let Some(option) = line.option(flag)
            {
                line.options.insert(option.get_id().as_str(), value);
            } else if word.starts_with('-') {
                line.pending = line.option(word);
            } else if let Some(inner) = line.command.find_subcommand(word) {
                line.command = inner;
            } else {
                line.arguments.push(word);
            }
        }
        line
    }

    fn complete(&self, current: &str) -> Candidates {
        if let Some(option) = self.pending {
            return self.values(option, "", current);
        }
        if let Some((flag, value)) = current.split_once('=')
            && let Some(option) = self.option(flag)
        {
            return self.values(option, &format!("{flag}="), value);
        }
        if current.starts_with('-') {
            let flag =
                |one: &Arg| Some((format!("--{}", one.get_long()?), summary(one.get_help())));
            return self.command.get_arguments().filter_map(flag).collect();
        }
        if let Some(argument) = self.command.get_positionals().nth(self.arguments.len()) {
            return self.values(argument, "", current);
        }

        let commands = self.command.get_subcommands();
        commands.map(|inner| (inner.get_name().to_owned(), summary(inner.get_about()))).collect()
    }

    fn values(&self, argument: &Arg, prefix: &str, current: &str) -> Candidates {
        let found = values::list(self, argument, current).unwrap_or_default();
        found.iter().map(|value| (format!("{prefix}{value}"), String::new())).collect()
    }

    /// Returns the option with a flag such as `--format` or `-f`, if it takes a value.
    fn option(&self, flag: &str) -> Option<&'a Arg> {
        self.command.get_arguments().filter(|one| one.get_action().takes_values()).find(|one| {
            one.get_long().is_some_and(|long| flag == format!("--{long}"))
                || one.get_short().is_some_and(|short| flag == format!("-{short}"))
        })
    }
}

fn summary(help: Option<&StyledStr>) -> String {
    help.map(ToString::to_string).unwrap_or_default().replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_argument_completes_or_is_declared_free_text() {
        let mut root = args::command();
        root.build();

        let mut pending = vec![&root];
        while let Some(command) = pending.pop() {
            pending.extend(command.get_subcommands());
            for argument in command.get_arguments().filter(|one| one.get_action().takes_values()) {
                let name = command.get_name();
                assert!(values::kind(name, argument).is_some(), "{name}: {}", argument.get_id());
            }
        }
    }

    #[test]
    fn candidates_follow_from_the_earlier_words() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("data")).unwrap();
        std::fs::write(folder.path().join("dump 1"), "").unwrap();
        std::fs::write(folder.path().join(".hidden"), "").unwrap();

        let path = folder.path().to_str().unwrap();
        for (line, expected) in [
            ("lxd --group init -d cluster rest", "restore"),
            ("lxd cluster restore x --ins", "--inspect"),
            ("lxd cluster doctor -f ", "json,text"),
            ("lxd init --storage-backend=b", "--storage-backend=btrfs"),
            ("lxd init --group root", "root"),
            ("lxd sql g", "global"),
            ("lxd sql global .d", ".dump"),
            ("lxd shutdown --timeout ", ""),
            ("lxd import-lxd --dry-run DIR/", "DIR/data/,DIR/dump 1"),
            ("lxd import-lxd x --data DIR/d", "DIR/data/"),
            ("lxd cluster restore DIR/missing --object ", ""),
            ("lxd --logfile DIR/m", ""),
            ("lxd --logfile DIR/.", "DIR/.hidden"),
        ] {
            let line = line.replace("DIR", path);
            let found = Vec::from_iter(candidates(&Vec::from_iter(line.split(' '))).into_keys());
            assert_eq!(found.join(","), expected.replace("DIR", path), "{line}");
        }
    }
}
