//! Inline comments name their subject, because a pronoun at their start has nothing to refer to.

use crate::files::File;

const BARE: [&str; 5] = ["It", "Its", "Most", "They", "Their"];

/// Rejects inline comments whose first word is one of [`BARE`].
pub(crate) fn subjects(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let mut continues = false;
        for (index, line) in file.text.lines().enumerate() {
            let comment = line.trim_start().strip_prefix("// ");
            let first = comment.and_then(|comment| comment.split(' ').next());
            if let Some(word) = first.filter(|word| !continues && BARE.contains(word)) {
                violations.push(format!(
                    "{}:{}: name the subject instead of \"{word}\"",
                    file.path,
                    index + 1
                ));
            }
            continues = comment.is_some();
        }
    }
    violations
}

#[test]
fn only_a_pronoun_at_the_start_of_a_comment_is_found() {
    crate::check(subjects, "a.rs", "    // It may have ended.", 1);
    crate::check(subjects, "a.rs", "// The helper is killed.\n// It may have ended.", 0);
    crate::check(subjects, "a.rs", "// Items are sorted.", 0);
}
