//! Tries the commands, aliases and flags of LXD with the command line of a program.

use clap::error::ErrorKind;

use crate::differences::{self, Item};

/// Fails unless the manual lists exactly those that the program rejects. The parts of a missing command need no entry.
pub(crate) fn check(program: &clap::Command) {
    let mut program = program.clone();
    let name = program.get_name().to_owned();
    let mut is_rejected = |line: String| {
        let parsed = program.try_get_matches_from_mut(line.split(' '));
        let unknown = [ErrorKind::UnknownArgument, ErrorKind::InvalidSubcommand];
        parsed.is_err_and(|error| unknown.contains(&error.kind()))
    };
    let mut items = Vec::new();
    let mut missing = Vec::new();
    for (command, words) in differences::list("commands.txt") {
        let is_part = |parent: &String| command.starts_with(&format!("{parent} "));
        if !command.starts_with(&name) || missing.iter().any(is_part) {
            continue;
        }
        let shown = command.strip_prefix(&format!("{name} ")).unwrap_or(&command);
        let is_missing = is_rejected(command.clone());
        items.push(Item::new("Commands", shown, is_missing));
        if is_missing {
            missing.push(command);
            continue;
        }
        let (parent, _) = command.rsplit_once(' ').unwrap_or_default();
        let mut lacks_long_form = false;
        for word in words {
            let is_flag = word.starts_with('-');
            let is_missing =
                is_rejected(format!("{} {word}", if is_flag { command.as_str() } else { parent }));
            if word.starts_with("--") {
                lacks_long_form = is_missing;
            } else if is_flag && lacks_long_form {
                continue;
            }
            items.push(Item::new(&word, shown, is_missing));
        }
    }
    assert!(items.len() > 30, "only {} commands and flags of {name} were tried", items.len());
    differences::check(&format!("Commands and flags of {name}"), &items);
}
