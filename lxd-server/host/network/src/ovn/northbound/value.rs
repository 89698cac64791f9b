//! The values of columns in the syntax of `ovn-nbctl`. Only this file turns text into that syntax.

use std::collections::BTreeSet;
use std::fmt::Display;

use serde_json::Value as Json;
use uuid::Uuid;

/// The size at which a list continues in another argument. Linux limits each argument to 128 KiB.
const ARGUMENT_BYTES: usize = 32 << 10;

/// The value of a column: a set of literals, or of pairs of literals. A scalar is a set with one element.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Value(BTreeSet<String>);

impl Value {
    pub(super) fn text(text: impl Display) -> Self {
        Self::texts([text])
    }

    pub(super) fn texts(texts: impl IntoIterator<Item = impl Display>) -> Self {
        Self(texts.into_iter().map(quote).collect())
    }

    pub(super) fn number(number: u16) -> Self {
        Self([number.to_string()].into())
    }

    pub(super) fn flag(flag: bool) -> Self {
        Self([flag.to_string()].into())
    }

    pub(super) fn uuids(uuids: impl IntoIterator<Item = Uuid>) -> Self {
        Self(uuids.into_iter().map(|uuid| uuid.to_string()).collect())
    }

    /// Returns a map. Its keys must differ.
    pub(super) fn map(pairs: impl IntoIterator<Item = (impl Display, impl Display)>) -> Self {
        let pair = |(key, value)| format!("{}={}", quote(key), quote(value));
        Self(pairs.into_iter().map(pair).collect())
    }

    /// Parses a value in the notation of RFC 7047.
    pub(super) fn parse(json: &Json) -> Option<Self> {
        let pair = |pair: &Json| Some(format!("{}={}", literal(&pair[0])?, literal(&pair[1])?));
        let literals = match json[0].as_str() {
            Some("set") => json[1].as_array()?.iter().map(literal).collect::<Option<_>>()?,
            Some("map") => json[1].as_array()?.iter().map(pair).collect::<Option<_>>()?,
            _ => [literal(json)?].into(),
        };
        Some(Self(literals))
    }

    pub(super) fn as_text(&self) -> Option<String> {
        serde_json::from_str(self.0.first()?).ok()
    }

    pub(super) fn as_number(&self) -> Option<u16> {
        self.0.first()?.parse().ok()
    }

    pub(super) fn as_uuids(&self) -> impl Iterator<Item = Uuid> {
        self.0.iter().filter_map(|literal| literal.parse().ok())
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        self.0.is_superset(&other.0)
    }

    pub(super) fn without(&self, other: &Self) -> Self {
        Self(self.0.difference(&other.0).cloned().collect())
    }

    pub(super) fn with(&self, other: &Self) -> Self {
        Self(self.0.union(&other.0).cloned().collect())
    }

    /// Returns the elements as arguments: none for an empty value, and several for a large one.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments: Vec<String> = Vec::new();
        for literal in &self.0 {
            match arguments.last_mut() {
                Some(last) if last.len() + literal.len() < ARGUMENT_BYTES => {
                    last.push(',');
                    last.push_str(literal);
                }
                _ => arguments.push(literal.clone()),
            }
        }
        arguments
    }
}

/// Returns a string literal, for commands and for matches. Both have the syntax of JSON, but cannot contain NUL.
pub(super) fn quote(text: impl Display) -> String {
    Json::String(text.to_string().replace('\0', "\u{fffd}")).to_string()
}

fn literal(json: &Json) -> Option<String> {
    match json {
        Json::String(_) | Json::Number(_) | Json::Bool(_) => Some(json.to_string()),
        _ => Some(json[1].as_str()?.parse::<Uuid>().ok()?.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parsed_values_equal_the_written_ones() {
        let uuid = Uuid::new_v4();
        for (json, value) in [
            (json!("a\"\\\n, é"), Value::text("a\"\\\n, é")),
            (json!(300), Value::number(300)),
            (json!(false), Value::flag(false)),
            (json!(["uuid", uuid.to_string()]), Value::uuids([uuid])),
            (json!(["set", []]), Value::default()),
            (json!(["set", ["b", "a"]]), Value::texts(["a", "b"])),
            (json!(["map", [["k=", "v,"]]]), Value::map([("k=", "v,")])),
        ] {
            assert_eq!(Value::parse(&json), Some(value));
        }
        assert_eq!(Value::parse(&json!(["set", 5])), None);
    }

    #[test]
    fn text_stays_one_literal() {
        assert_eq!(Value::text("a\",b=\"\0").arguments(), ["\"a\\\",b=\\\"\u{fffd}\""]);
    }

    #[test]
    fn large_values_are_split_without_loss() {
        let arguments = Value::texts(0..20_000).arguments();
        assert!(arguments.iter().all(|argument| argument.len() <= ARGUMENT_BYTES));
        assert_eq!(arguments.join(",").split(',').count(), 20_000);
    }
}
