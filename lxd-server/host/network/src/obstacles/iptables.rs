//! Reads the table `filter` of iptables from the output of iptables-save(8).

use std::collections::BTreeMap;

use super::nftables::Name;
use super::rules::{Chain, Comparison, Condition, Family, Field, Hook, Rule, Table, Tool, Verdict};
use host_system::programs::Program;

/// The programs for one family and one interface of the kernel.
#[derive(Clone, Copy)]
pub(super) struct Variant {
    program: &'static str,
    save: &'static str,
    family: Family,
}

pub(super) const NFT_V4: Variant =
    Variant { program: "iptables-nft", save: "iptables-nft-save", family: Family::V4 };
const NFT_V6: Variant =
    Variant { program: "ip6tables-nft", save: "ip6tables-nft-save", family: Family::V6 };
const LEGACY_V4: Variant =
    Variant { program: "iptables-legacy", save: "iptables-legacy-save", family: Family::V4 };
const LEGACY_V6: Variant =
    Variant { program: "ip6tables-legacy", save: "ip6tables-legacy-save", family: Family::V6 };

/// The extensions that only have an effect through options that [`condition`] sees.
const PLAIN_EXTENSIONS: [&str; 8] =
    ["comment", "conntrack", "mark", "multiport", "physdev", "state", "tcp", "udp"];

/// Returns the tables of iptables-legacy.
pub(super) async fn legacy() -> Vec<Table> {
    let mut tables = Vec::new();
    for (names, variant) in [("ip_tables_names", LEGACY_V4), ("ip6_tables_names", LEGACY_V6)] {
        // Reading a table that does not exist would create it.
        let names = std::fs::read_to_string(format!("/proc/net/{names}")).unwrap_or_default();
        if names.lines().any(|name| name == "filter") {
            tables.extend(read(variant).await);
        }
    }
    tables
}

/// Returns a table of nftables if it belongs to iptables-nft.
pub(super) async fn behind(name: &Name) -> Option<Table> {
    match (name.family.as_str(), name.table.as_str()) {
        ("ip", "filter") => read(NFT_V4).await,
        ("ip6", "filter") => read(NFT_V6).await,
        _ => None,
    }
}

async fn read(variant: Variant) -> Option<Table> {
    parse(variant, &Program::new(variant.save).args(["-t", "filter"]).run().await.ok()?)
}

/// Returns `None` if the text has no chains, as for a table that was written with nft.
pub(super) fn parse(variant: Variant, text: &str) -> Option<Table> {
    let mut chains = BTreeMap::<String, Chain>::new();
    for line in text.lines() {
        match words(line).as_slice() {
            [name, policy, ..] if name.starts_with(':') => {
                let hook = match *name {
                    ":INPUT" => Some(Hook::Input),
                    ":FORWARD" => Some(Hook::Forward),
                    _ => None,
                };
                let chain = Chain { hook, drops: *policy == "DROP", rules: Vec::new() };
                chains.insert(name[1..].to_owned(), chain);
            }
            ["-A", name, options @ ..] => chains.get_mut(*name)?.rules.extend(rule(options)),
            _ => {}
        }
    }
    let tool = Tool::Iptables(variant.program);
    let family = Some(variant.family);
    (!chains.is_empty()).then_some(Table { tool, family, chains })
}

/// Splits a line at the spaces outside of quotation marks, which stay part of their words.
fn words(line: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let separates = |char: char| {
        is_quoted ^= char == '"' && !is_escaped;
        is_escaped = char == '\\' && !is_escaped;
        char == ' ' && !is_quoted
    };
    line.split(separates).filter(|word| !word.is_empty()).collect()
}

/// Returns `None` for a rule that only counts packets.
fn rule(words: &[&str]) -> Option<Rule> {
    let mut conditions = Vec::new();
    let mut words = words.iter().copied().peekable();
    loop {
        let is_negated = words.next_if_eq(&"!").is_some();
        let option = words.next()?;
        // The text of a comment may look like an option.
        let is_value = |word: &&str| option == "--comment" || !word.starts_with(['-', '!']);
        let value = words.next_if(is_value).unwrap_or_default();
        let verdict = match (option, value) {
            // A queue leaves the decision to a program.
            ("-j", "ACCEPT" | "NFQUEUE" | "QUEUE") => Verdict::Accept,
            ("-j", "DROP" | "REJECT") => Verdict::Drop,
            ("-j", "RETURN") => Verdict::Return,
            ("-j", chain) => Verdict::Jump(chain.to_owned()),
            ("-g", chain) => Verdict::Goto(chain.to_owned()),
            ("--comment", _) => continue,
            ("-m", extension) if PLAIN_EXTENSIONS.contains(&extension) => continue,
            _ => {
                let plain = condition(option, value);
                conditions.push(if is_negated { plain.map(Comparison::negated) } else { plain });
                continue;
            }
        };
        return Some(Rule { conditions, verdict });
    }
}

fn condition(option: &str, value: &str) -> Condition {
    let (field, value) = match option {
        "-i" => (Field::Input, value.replace('+', "*")),
        "-o" => (Field::Output, value.replace('+', "*")),
        "-s" => (Field::Source, value.to_owned()),
        "-d" => (Field::Destination, value.to_owned()),
        "-p" => (Field::Protocol, value.to_owned()),
        "--sport" | "--sports" => (Field::SourcePort, value.replace(':', "-")),
        "--dport" | "--dports" => (Field::Port, value.replace(':', "-")),
        "--state" | "--ctstate" => (Field::State, value.to_owned()),
        // The mask has no effect on a packet without a mark.
        "--mark" => (Field::Mark, value.split('/').next()?.to_owned()),
        "--physdev-is-bridged" => (Field::Bridged, String::new()),
        _ => return None,
    };
    field.is_any(value.split(','))
}
