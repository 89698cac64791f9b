//! Reads tables of nftables in the format of libnftables-json(5).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::rules::{Chain, Comparison, Condition, Family, Field, Hook, Rule, Table, Tool, Verdict};
use crate::nft::list_json;
use crate::ruleset;

/// The statements that neither select nor decide packets.
const PASSIVE: [&str; 3] = ["counter", "log", "mangle"];

/// The name of a table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) family: String,
    pub(super) table: String,
}

/// Returns the tables of other programs that filter incoming or forwarded IP packets.
pub(super) fn foreign_tables() -> Option<BTreeSet<Name>> {
    let name = |ruleset::Chain { family, table, is_filter, .. }| {
        let is_own = table == "lxd" || table.starts_with("lxd_");
        (is_filter && !is_own).then(|| Name { family: family.name().to_owned(), table })
    };
    Some(ruleset::chains().ok()?.into_iter().filter_map(name).collect())
}

pub(super) async fn read(name: &Name) -> Option<Table> {
    parse(name, &list_json(&["table", &name.family, &name.table]).await?)
}

/// Returns `None` for a table that is disabled.
pub(super) fn parse(name: &Name, listing: &Value) -> Option<Table> {
    if objects(listing, "table").any(|table| table["flags"].to_string().contains("dormant")) {
        return None;
    }
    let mut chains = BTreeMap::new();
    for chain in objects(listing, "chain") {
        let empty = Chain { hook: hook(chain), drops: chain["policy"] == "drop", rules: vec![] };
        chains.insert(chain["name"].as_str()?.to_owned(), empty);
    }
    for rule in objects(listing, "rule") {
        chains.get_mut(rule["chain"].as_str()?)?.rules.extend(rules(rule["expr"].as_array()?));
    }
    let Name { family, table } = name.clone();
    let only = match family.as_str() {
        "ip" => Some(Family::V4),
        "ip6" => Some(Family::V6),
        _ => None,
    };
    Some(Table { tool: Tool::Nft { family, table }, family: only, chains })
}

fn objects<'a>(listing: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    listing["nftables"].as_array().into_iter().flatten().filter_map(move |item| item.get(kind))
}

fn hook(chain: &Value) -> Option<Hook> {
    match (chain["type"].as_str()?, chain["hook"].as_str()?) {
        ("filter", "input") => Some(Hook::Input),
        ("filter", "forward") => Some(Hook::Forward),
        _ => None,
    }
}

/// Returns the rule for these statements, or one rule for each entry of a verdict map.
fn rules(statements: &[Value]) -> Vec<Rule> {
    let mut conditions = Vec::new();
    for statement in statements {
        if let Some(verdict) = verdict(statement) {
            return vec![Rule { conditions, verdict }];
        }
        if let Some(map) = statement.get("vmap") {
            return map_rules(&conditions, map);
        }
        match statement.get("match") {
            Some(comparison) => conditions.extend(compare(comparison)),
            None if PASSIVE.iter().any(|name| statement.get(name).is_some()) => {}
            None => conditions.push(None),
        }
    }
    Vec::new()
}

fn map_rules(before: &[Condition], map: &Value) -> Vec<Rule> {
    let Some(entries) = map["data"]["set"].as_array() else {
        // A named map may accept any packet.
        return vec![Rule { conditions: [before, &[None]].concat(), verdict: Verdict::Accept }];
    };
    let rule = |entry: &Value| {
        let own = compare(&json!({"op": "==", "left": map["key"], "right": entry[0]}));
        Some(Rule { conditions: [before, &own].concat(), verdict: verdict(&entry[1])? })
    };
    entries.iter().filter_map(rule).collect()
}

fn verdict(statement: &Value) -> Option<Verdict> {
    let (name, value) = statement.as_object()?.iter().next()?;
    let target = || value["target"].as_str().map(str::to_owned);
    match name.as_str() {
        // A queue leaves the decision to a program.
        "accept" | "queue" => Some(Verdict::Accept),
        "drop" | "reject" => Some(Verdict::Drop),
        "return" => Some(Verdict::Return),
        "jump" => target().map(Verdict::Jump),
        "goto" => target().map(Verdict::Goto),
        _ => None,
    }
}

/// Returns the conditions of a comparison. A field of a header also requires its protocol.
fn compare(comparison: &Value) -> Vec<Condition> {
    let left = &comparison["left"];
    let condition = field(left).zip(values(&comparison["right"]));
    let condition = condition.and_then(|(field, all)| field.is_any(all.iter().map(String::as_str)));
    let condition = match comparison["op"].as_str() {
        Some("==" | "in") => condition,
        Some("!=") => condition.map(Comparison::negated),
        _ => None,
    };
    let header = match left["payload"]["protocol"].as_str() {
        None | Some("th" | "ether") => return vec![condition],
        Some("ip") => Field::Family.is_any(["ipv4"]),
        Some("ip6") => Field::Family.is_any(["ipv6"]),
        Some(protocol) => Field::Protocol.is_any([protocol]),
    };
    vec![header, condition]
}

fn field(expression: &Value) -> Option<Field> {
    let (kind, value) = expression.as_object()?.iter().next()?;
    let name = value["key"].as_str().or(value["field"].as_str())?;
    Some(match (kind.as_str(), name) {
        ("meta", "iif" | "iifname") => Field::Input,
        ("meta", "oif" | "oifname") => Field::Output,
        ("meta", "nfproto") => Field::Family,
        ("meta", "l4proto") | ("payload", "protocol" | "nexthdr") => Field::Protocol,
        ("meta", "mark") => Field::Mark,
        ("ct", "state") => Field::State,
        // As in iptables, `dnat` counts as a state.
        ("ct", "status") => Field::State,
        ("payload", "saddr") => Field::Source,
        ("payload", "daddr") => Field::Destination,
        ("payload", "sport") => Field::SourcePort,
        ("payload", "dport") => Field::Port,
        _ => return None,
    })
}

/// Returns the values of an expression in the syntax of [`Field::is_any`].
fn values(expression: &Value) -> Option<Vec<String>> {
    if let Some(items) = expression.as_array() {
        return items.iter().map(values).collect::<Option<Vec<_>>>().map(|all| all.concat());
    }
    if let Some(set) = expression.get("set") {
        return values(set);
    }
    if let Some(range) = expression.get("range") {
        return Some(vec![values(range)?.join("-")]);
    }
    if let Some(prefix) = expression.get("prefix") {
        return Some(vec![format!("{}/{}", prefix["addr"].as_str()?, prefix["len"])]);
    }
    let number = || expression.as_u64().map(|number| number.to_string());
    expression.as_str().map(str::to_owned).or_else(number).map(|value| vec![value])
}
