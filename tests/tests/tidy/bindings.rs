//! One binding for each `let`.

use crate::files::File;

/// Rejects a `let` that builds a tuple only to take it apart.
pub(crate) fn bindings(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();

    for file in files.iter().filter(|file| file.is_rust()) {
        let lines: Vec<_> = file.text.lines().map(str::trim).collect();
        for (index, line) in lines.iter().enumerate() {
            if line.starts_with("let (") && binds_a_tuple(&lines[index..].concat()) {
                violations.push(format!("{}:{}: write one binding per let", file.path, index + 1));
            }
        }
    }

    violations
}

/// Returns whether the whole value of the first statement is in parentheses.
fn binds_a_tuple(code: &str) -> bool {
    let value = code.split_once(" =").map_or("", |(_, value)| value.trim_start());
    let Some(inside) = value.strip_prefix('(') else { return false };

    let mut depth = 0;
    for (position, character) in inside.char_indices() {
        match character {
            '(' => depth += 1,
            ')' if depth == 0 => return inside[position..].starts_with(");"),
            ')' => depth -= 1,
            _ => {}
        }
    }

    false
}

#[test]
fn only_tuples_that_are_built_in_place_are_rejected() {
    use crate::check;
    check(bindings, "a.rs", "let (a, b) = (x(), y);", 1);
    check(bindings, "a.rs", "let (a, b): (u8, u8) =\n    (x, y);", 1);
    check(bindings, "a.rs", "let (a, b) = pair();", 0);
    check(bindings, "a.rs", "let (a, b) = (0..9).partition(is_even);", 0);
    check(bindings, "a.rs", "let (Some(a), Some(b)) = (x, y) else { return };", 0);
}
