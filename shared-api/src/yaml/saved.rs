//! YAML as people and editors save it. Forms with one meaning are accepted, and errors for the others name the line and
//! the cause.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde_yaml::{Error, Value};
use std::collections::BTreeMap;

use super::from_str;
use crate::text;

/// Characters that look like a space, or like nothing, but are text in YAML.
const FALSE_SPACES: [char; 6] =
    ['\u{a0}', '\u{2007}', '\u{200b}', '\u{202f}', '\u{3000}', '\u{feff}'];
/// The words of YAML 1.1 for booleans, which LXD accepts.
const BOOLEANS: [(&str, &str); 6] = [
    ("yes", "true"),
    ("y", "true"),
    ("on", "true"),
    ("no", "false"),
    ("n", "false"),
    ("off", "false"),
];

/// Parses a file in UTF-8 or UTF-16. Returns `None` if it only contains comments.
///
/// # Errors
/// The file is malformed, does not fit the type, or exceeds a limit.
pub fn from_file<T: DeserializeOwned>(bytes: &[u8]) -> Result<Option<T>, Error> {
    let text = text::decode(bytes).map_err(Error::custom)?.replace("\r\n", "\n");
    let mut lines: Vec<String> = text.split(['\n', '\r']).map(str::to_owned).collect();
    remove_last_separator(&mut lines);
    reject_false_spaces(&lines)?;

    // Only the type knows whether a word such as `yes` is a boolean or text, so the error for it shows the line.
    loop {
        let error = match from_str(&lines.join("\n")) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        let number = error.location().map_or(1, |location| location.line());
        let Some(line) = lines.get_mut(number.saturating_sub(1)) else { return Err(error) };
        match with_boolean(line) {
            Some(new) => *line = new,
            None => return Err(explain(error, line, number)),
        }
    }
}

/// Like [`from_file`], for the writable fields of an object. The others are ignored, because `show` prints them.
///
/// # Errors
/// Also if a field looks like a mistake, because ignoring it would clear the field that was meant.
pub fn from_edited<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> Result<Option<T>, Error> {
    let Some(object) = from_file::<T>(bytes)? else { return Ok(None) };
    let writable = serde_yaml::to_value(&object)?;
    let known = writable.as_mapping().into_iter().flat_map(|fields| fields.keys());
    let known: Vec<&str> = known.filter_map(Value::as_str).collect();
    let given = from_file::<BTreeMap<String, IgnoredAny>>(bytes)?.unwrap_or_default();
    for field in given.keys().filter(|field| !known.contains(&field.as_str())) {
        let is_similar =
            |name: &&&str| strsim::damerau_levenshtein(&field.to_lowercase(), name) < 2;
        let advice = match known.iter().find(is_similar) {
            Some(name) => format!("did you mean \"{name}\"?"),
            None if field.contains('.') => "indent configuration keys below \"config:\"".to_owned(),
            None => continue,
        };
        return Err(Error::custom(format_args!("unknown field \"{field}\"; {advice}")));
    }
    Ok(Some(object))
}

/// Clears a `---` after the document, which would begin a second one.
fn remove_last_separator(lines: &mut [String]) {
    let has_content = |line: &&mut String| !line.trim().is_empty() && !line.starts_with('#');
    if let Some(last) = lines.iter_mut().rfind(has_content)
        && last.trim_end() == "---"
    {
        last.clear();
    }
}

/// Rejects [`FALSE_SPACES`] that change the structure. Within values, they are ordinary text.
fn reject_false_spaces(lines: &[String]) -> Result<(), Error> {
    let repaired: Vec<String> = lines.iter().map(|line| with_spaces(line)).collect();
    let Some(index) = lines.iter().zip(&repaired).position(|(line, repaired)| line != repaired)
    else {
        return Ok(());
    };
    let [given, meant] =
        [lines, &repaired[..]].map(|lines| from_str(&lines.join("\n")).ok().map(shape));
    if given == meant && given.is_some() {
        return Ok(());
    }
    Err(at_line(index + 1, "a no-break space stands for a space; replace it with an ordinary one"))
}

/// Replaces the [`FALSE_SPACES`] of a line in its indentation, and around its first colon.
fn with_spaces(line: &str) -> String {
    let is_gap = |char: char| char == ' ' || FALSE_SPACES.contains(&char);
    let body = line.trim_start_matches(|char| is_gap(char) || char == '-');
    let value = body.split_once(':').map_or(body, |(_, value)| value.trim_start_matches(is_gap));
    let start = &line[..line.len() - value.len()];
    start.replace(FALSE_SPACES, " ") + value
}

/// Returns the lists and keys of a document without its scalar values.
fn shape(value: Value) -> Value {
    match value {
        Value::Mapping(fields) => {
            Value::Mapping(fields.into_iter().map(|(key, value)| (key, shape(value))).collect())
        }
        Value::Sequence(items) => Value::Sequence(items.into_iter().map(shape).collect()),
        _ => Value::Null,
    }
}

/// Returns a line with `true` or `false` in the place of its value, if that is one of [`BOOLEANS`].
fn with_boolean(line: &str) -> Option<String> {
    let (key, value) = line.split_once(": ")?;
    let word = value.split(" #").next()?.trim();
    let (_, boolean) = BOOLEANS.iter().find(|(known, _)| known.eq_ignore_ascii_case(word))?;
    Some(format!("{key}: {boolean}"))
}

/// Replaces the error for a common mistake in the line with this number by its cause.
fn explain(error: Error, line: &str, number: usize) -> Error {
    let body = line.trim_start_matches([' ', '\t']);
    if line[..line.len() - body.len()].contains('\t') {
        at_line(number, "the indentation contains a tab; indent with spaces")
    } else if body.starts_with("```") {
        at_line(number, "``` belongs to Markdown; remove it and the text around the document")
    } else {
        error
    }
}

fn at_line(number: usize, cause: &str) -> Error {
    Error::custom(format_args!("line {number}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instances::InstancePut;

    const CLEAN: &str = "config:\n  limits.cpu: 2\n  user.text: |\n    Café\n    \u{a0}a:\u{a0}b\nephemeral: true\nprofiles:\n- web\n";

    fn read(bytes: impl AsRef<[u8]>) -> Result<Option<InstancePut>, String> {
        from_edited(bytes.as_ref()).map_err(|error| error.to_string())
    }

    #[test]
    fn saved_forms_of_a_file_give_the_same_object() {
        let clean = read(CLEAN).unwrap().unwrap();
        assert_eq!(clean.config["user.text"], "Café\n\u{a0}a:\u{a0}b\n");
        assert!(clean.ephemeral);
        let marked = format!("\u{feff}{CLEAN}");
        for bytes in [
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            CLEAN.replace('\n', "\r\n").into_bytes(),
            CLEAN.replace('\n', "\r").into_bytes(),
            CLEAN.replace("true", "Yes # for tests").into_bytes(),
            format!("---\n{CLEAN}---\n# end\n").into_bytes(),
            format!("{CLEAN}name: web\nused_by: []\nproject: default").into_bytes(),
        ] {
            assert_eq!(read(&bytes), Ok(Some(clean.clone())), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn any_number_of_words_can_be_booleans() {
        let text = String::from_iter((0..40).map(|number| format!("key{number}: yes\n")));
        let flags: BTreeMap<String, bool> = from_file(text.as_bytes()).unwrap().unwrap();
        assert_eq!(Vec::from_iter(flags.into_values()), [true; 40]);
    }

    #[test]
    fn files_without_content_are_no_objects() {
        for text in ["", "\n", "# config:\n", "---\n", "\u{feff}"] {
            assert_eq!(read(text), Ok(None), "{text}");
        }
    }

    #[test]
    fn mistakes_are_reported_with_their_line_and_cause() {
        for (text, start) in [
            ("config:\n\ta.b: c\n", "line 2: the indentation contains a tab"),
            ("config:\n  a.b: c\n\td.e: f\n", "line 3: the indentation contains a tab"),
            ("config:\n\u{a0}\u{a0}a.b: c\n", "line 2: a no-break space"),
            ("config:\n  a.b:\u{a0}c\n", "line 2: a no-break space"),
            ("description: a\nprofiles:\n-\u{a0}web\n", "line 3: a no-break space"),
            ("```yaml\nconfig: {}\n```\n", "line 1: ``` belongs to Markdown"),
            ("Confg:\n  a.b: c\n", "unknown field \"Confg\"; did you mean \"config\"?"),
            ("config:\nlimits.cpu: 2\n", "unknown field \"limits.cpu\"; indent"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with(start), "{text}: {error}");
        }
        let error = read(b"config: {}\ndescription: Caf\xe9\n").unwrap_err();
        assert_eq!(error, "line 2: the text has another encoding; save the file as UTF-8");
    }
}
