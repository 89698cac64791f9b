//! Text for terminals and shells, which treat some characters as commands.

use std::borrow::Cow;
use std::fmt::Write;

/// Replaces control characters other than line feeds and tabs by a visible form such as `\u001b`.
///
/// JSON uses the same form, so an escaped JSON document has the same values.
pub fn escape(text: &str) -> Cow<'_, str> {
    let is_command = |char: char| char.is_control() && !matches!(char, '\n' | '\t');
    if !text.contains(is_command) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for char in text.chars() {
        if is_command(char) {
            write!(escaped, "\\u{:04x}", u32::from(char)).expect("strings accept all text");
        } else {
            escaped.push(char);
        }
    }
    Cow::Owned(escaped)
}

/// Returns a text as one word for the shell.
pub fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|char| char.is_ascii_alphanumeric() || "/._-".contains(char));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_stays_one_word_for_the_shell() {
        assert_eq!(shell_word("/srv/ann"), "/srv/ann");
        assert_eq!(shell_word("/ann's files"), r"'/ann'\''s files'");
    }

    #[test]
    fn only_commands_are_escaped() {
        assert_eq!(escape("é\ta\\b\n"), "é\ta\\b\n");
        assert_eq!(escape("\u{1b}[2J\r\u{7f}\u{9b}"), "\\u001b[2J\\u000d\\u007f\\u009b");
    }

    #[test]
    fn escaped_json_has_the_same_values() {
        let text: String = ('\0'..='\u{ff}').flat_map(|char| ['\\', char]).collect();
        let json = serde_json::to_string(&text).unwrap();
        assert_eq!(serde_json::from_str::<String>(&escape(&json)).unwrap(), text);
    }
}
