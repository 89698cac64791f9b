//! Expansion of aliases, which stand for commands with some of their arguments.

use std::collections::BTreeMap;
use std::ffi::OsString;

use crate::options::before_command;

/// The word in the target of an alias that its arguments replace.
const ARGUMENTS: &str = "@ARGS@";

/// Replaces an alias after the global options by its target. If several match, the one with the most words is used.
pub(crate) fn expand(
    command_line: Vec<OsString>,
    aliases: &BTreeMap<String, String>,
) -> Vec<OsString> {
    let (options, command) = command_line.split_at(before_command(&command_line));
    let matching = aliases.iter().filter_map(|(alias, target)| {
        let words: Vec<&str> = alias.split_whitespace().collect();
        let is_match = !words.is_empty()
            && command.len() >= words.len()
            && command.iter().zip(&words).all(|(given, word)| given == word);
        is_match.then_some((words.len(), target))
    });
    let Some((length, target)) = matching.max() else { return command_line };
    let arguments = &command[length..];
    let mut expanded = options.to_vec();
    for word in target.split_whitespace() {
        match word {
            ARGUMENTS => expanded.extend_from_slice(arguments),
            word => expanded.push(word.into()),
        }
    }
    if !target.contains(ARGUMENTS) {
        expanded.extend_from_slice(arguments);
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_are_replaced() {
        let aliases = [
            ("members", "cluster list"),
            ("list", "list -c n"),
            ("show all", "cluster show"),
            ("show", "profile @ARGS@ --project a"),
        ];
        let aliases = aliases.map(|(alias, target)| (alias.to_owned(), target.to_owned())).into();
        for (line, expected) in [
            ("lxc", "lxc"),
            ("lxc --project", "lxc --project"),
            ("lxc info members", "lxc info members"),
            ("lxc members -f csv", "lxc cluster list -f csv"),
            ("lxc list a", "lxc list -c n a"),
            ("lxc -q --project p members", "lxc -q --project p cluster list"),
            ("lxc show all n1", "lxc cluster show n1"),
            ("lxc show show b", "lxc profile show b --project a"),
        ] {
            let words = line.split(' ').map(OsString::from).collect();
            assert_eq!(expand(words, &aliases).join(" ".as_ref()), *expected, "{line}");
        }
    }
}
