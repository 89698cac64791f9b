//! Notices firewall rules that another program has flushed or deleted, by comparing their number with that in a script.

use std::collections::BTreeMap;

use super::nft::Script;
use super::ruleset::{self, Family};

/// The full name of a chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Chain<'a> {
    family: &'a str,
    table: &'a str,
    name: &'a str,
}

/// Returns whether the kernel confirms that a chain has fewer rules than a script gives it.
pub(super) fn lacks_rules(script: &Script) -> bool {
    let Ok(text) = script.text() else { return false };

    count_rules(text).into_iter().any(|(chain, wanted)| {
        let Some(family) = Family::named(chain.family) else { return false };
        ruleset::count_rules(family, chain.table, chain.name).is_ok_and(|count| count < wanted)
    })
}

/// Counts the rules of each chain. Scripts declare only tables, chains and rules, and no rule spans several lines.
fn count_rules(script: &str) -> BTreeMap<Chain<'_>, usize> {
    let mut counts = BTreeMap::new();
    let mut current = Chain::default();

    for statement in script.split(['\n', ';']) {
        let words = Vec::from_iter(statement.split_whitespace().take(5));
        match words[..] {
            ["add", "rule", family, table, name] => {
                *counts.entry(Chain { family, table, name }).or_default() += 1;
            }
            ["table", family, table, ..] => current = Chain { family, table, name: "" },
            ["chain", name, ..] => current.name = name,
            [] | ["add" | "delete" | "flush" | "policy" | "}", ..] => {}
            _ => *counts.entry(current).or_default() += 1,
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_counted_in_commands_and_in_blocks() {
        let script = "add chain inet lxd a { type filter hook input priority 0; policy accept; }
            flush chain inet lxd a
            add rule inet lxd a accept
            delete table inet own
            table inet own {
                chain b {
                    udp dport { 67, 68 } drop
                    accept
                }
                chain c { type filter hook input priority 0; jump b; }
                chain empty { type nat hook output priority 0;

                }
            }";

        let counts = count_rules(script).into_iter();
        let counts = counts.map(|(chain, count)| format!("{} {} {count}", chain.table, chain.name));
        assert_eq!(Vec::from_iter(counts), ["lxd a 1", "own b 2", "own c 1"]);
    }
}
