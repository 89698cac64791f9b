//! JSON in the format of LXD.

use serde::Serialize;
use shared_api::terminal::escape;

/// Renders a value on one line. Characters that are special in HTML are escaped.
pub(crate) fn line<T: Serialize>(value: &T) -> anyhow::Result<String> {
    let json = serde_json::to_string(value)?;
    let mut line = String::with_capacity(json.len() + 1);
    for char in escape(&json).chars() {
        match char {
            '&' | '<' | '>' | '\u{2028}' | '\u{2029}' => {
                line.push_str(&format!("\\u{:04x}", u32::from(char)));
            }
            char => line.push(char),
        }
    }
    line.push('\n');
    Ok(line)
}

/// Indents JSON with tabs. The order of keys is preserved, and empty collections stay on one line.
pub(crate) fn indent(json: &str) -> String {
    let mut out = String::with_capacity(json.len() * 2);
    let mut depth = 0;
    let mut in_text = false;
    let mut is_escaped = false;
    let mut chars = json.trim().chars().filter(|char| *char >= ' ').peekable();
    while let Some(char) = chars.next() {
        if in_text {
            out.push(char);
            in_text = is_escaped || char != '"';
            is_escaped = char == '\\' && !is_escaped;
            continue;
        }
        match char {
            ' ' => {}
            '{' | '[' => {
                out.push(char);
                while chars.next_if_eq(&' ').is_some() {}
                if let Some(close) = chars.next_if(|next| "}]".contains(*next)) {
                    out.push(close);
                } else {
                    depth += 1;
                    break_line(&mut out, depth);
                }
            }
            '}' | ']' => {
                depth -= 1;
                break_line(&mut out, depth);
                out.push(char);
            }
            ',' => {
                out.push(char);
                break_line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            char => {
                in_text = char == '"';
                out.push(char);
            }
        }
    }
    escape(&out).into_owned()
}

fn break_line(out: &mut String, depth: usize) {
    out.push('\n');
    out.extend(std::iter::repeat_n('\t', depth));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_of_html_are_escaped() {
        assert_eq!(line(&"<é & \"q\">").unwrap(), "\"\\u003cé \\u0026 \\\"q\\\"\\u003e\"\n");
    }

    #[test]
    fn json_is_indented() {
        for (json, expected) in [
            ("[]", "[]"),
            ("{ }\n", "{}"),
            ("1", "1"),
            (r#"{"b":1,"a":[{},"x"]}"#, "{\n\t\"b\": 1,\n\t\"a\": [\n\t\t{},\n\t\t\"x\"\n\t]\n}"),
            (r#""a\\\"{b,c:[""#, r#""a\\\"{b,c:[""#),
            ("{\n  \"a\" : null\n}", "{\n\t\"a\": null\n}"),
        ] {
            assert_eq!(indent(json), expected, "{json}");
        }
    }
}
