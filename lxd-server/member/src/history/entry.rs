//! New entries of the history, and their details. A detail names things and never has a value, which could be a secret.

use crate::access::Caller;
use base::limits::HISTORY_TEXT_BYTES_MAX;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use shared_api::events::Change;
use std::collections::{BTreeMap, BTreeSet};

/// The keys in the context of lifecycle events that only hold names, and the words that introduce them in a detail.
const NAMES: [(&str, &str); 6] = [
    ("name", "of"),
    ("identity", "for"),
    ("old_name", "formerly"),
    ("snapshot", "from snapshot"),
    ("from", "from"),
    ("to", "to"),
];

/// A change that is about to be recorded, which gives it its time and its member.
#[must_use]
pub struct Entry(pub(crate) Change);

/// The result of a write, and the detail of its entry.
///
/// Only the value is recorded for repeated requests, because the form of that record must not change.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub struct Detailed<T> {
    pub value: T,
    #[serde(skip)]
    pub detail: String,
}

impl Entry {
    /// Creates the entry for an action of a caller on the object with the URL `source`.
    pub fn new(action: &str, source: impl Into<String>, who: &Caller) -> Self {
        Self(Change {
            action: action.to_owned(),
            source: shortened(source.into()),
            requestor: who.author(),
            ..Change::default()
        })
    }

    /// Adds the names that the action and the URL lack.
    pub fn detail(self, text: impl Into<String>) -> Self {
        Self(Change { detail: shortened(text.into()), ..self.0 })
    }

    /// Adds the reason for a failure.
    pub fn error(self, text: impl Into<String>) -> Self {
        Self(Change { error: shortened(without_value(text.into())), ..self.0 })
    }
}

/// Joins the parts of a detail that are not empty.
pub fn join(parts: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("; ")
}

/// Returns a label with its names, or an empty text if there are none.
pub fn list<T: AsRef<str>>(label: &str, names: impl IntoIterator<Item = T>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|name| name.as_ref().to_owned()));
    if names.is_empty() { String::new() } else { format!("{label} {}", names.join(", ")) }
}

/// Names the keys or devices that were added, changed or removed.
pub fn changed<V: PartialEq>(
    label: &str,
    old: &BTreeMap<String, V>,
    new: &BTreeMap<String, V>,
) -> String {
    let names = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name));
    list(label, BTreeSet::from_iter(names))
}

/// Returns the names in the context of a lifecycle event.
pub(crate) fn names_in(context: &Map<String, Value>) -> String {
    let phrases = NAMES.iter().filter_map(|(key, words)| {
        let name = context.get(*key)?.as_str().filter(|name| !name.is_empty())?;
        Some(format!("{words} {name}"))
    });
    Vec::from_iter(phrases).join(" ")
}

/// Returns the file or the program in the context of an access to an instance. Arguments can be secrets, also if a client
/// has put them into the program's name.
pub(crate) fn accessed_in(context: &Map<String, Value>) -> String {
    let path = context.get("path").and_then(Value::as_str);
    let program = context.get("command").and_then(|command| command[0].as_str());
    let program = program.and_then(|program| program.split([' ', '=']).next());
    path.or(program).unwrap_or_default().to_owned()
}

/// Limits a text, which can come from a client.
fn shortened(mut text: String) -> String {
    let mut ends = text.char_indices().map(|(offset, _)| offset);
    if let Some(end) = ends.find(|offset| *offset >= HISTORY_TEXT_BYTES_MAX) {
        text.replace_range(end.., "…");
    }
    text
}

/// Removes the value from LXD's error about a key of the server. That of a mistyped key is not known to be a secret.
fn without_value(mut error: String) -> String {
    const TO: &str = " to '";

    let start = error.find("cannot set '").and_then(|at| Some(at + error[at..].find(TO)?));
    if let Some(start) = start {
        let end = error.rfind("': ").filter(|end| *end > start);
        error.replace_range(start..end.map_or(error.len(), |end| end + 1), "");
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn details_have_names_and_no_values() {
        let old = BTreeMap::from([("a".to_owned(), 1), ("b".to_owned(), 1), ("c".to_owned(), 1)]);
        let new = BTreeMap::from([("b".to_owned(), 1), ("c".to_owned(), 2), ("d".to_owned(), 1)]);
        let parts = [changed("devices", &old, &old), changed("keys", &old, &new)];
        assert_eq!(join(parts), "keys a, c, d");

        let context = json!({"command": "sekret", "to": "node2", "from": "node1", "name": ""});
        assert_eq!(names_in(context.as_object().unwrap()), "from node1 to node2");

        for command in [json!(["mysql", "-psekret"]), json!(["mysql -psekret"])] {
            assert_eq!(accessed_in(json!({"command": command}).as_object().unwrap()), "mysql");
        }
    }

    #[test]
    fn long_texts_are_cut_between_characters() {
        let text = format!("a{}", "é".repeat(HISTORY_TEXT_BYTES_MAX));
        let Entry(change) = Entry::new("a", &text, &Caller::Daemon).detail(&text).error(&text);
        for shown in [change.source, change.detail, change.error] {
            assert_eq!(shown, format!("{}…", &text[..=HISTORY_TEXT_BYTES_MAX]));
        }
    }

    #[test]
    fn a_detailed_result_is_recorded_like_its_value() {
        let result = Detailed { value: (), detail: "name".to_owned() };
        assert_eq!(serde_json::to_string(&result).unwrap(), "null");
        assert_eq!(serde_json::from_str::<Detailed<String>>("\"url\"").unwrap().value, "url");
    }
}
