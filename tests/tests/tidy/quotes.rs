//! Checks the messages that the manual quotes.

use crate::files::File;

/// The page with the messages.
const PAGE: &str = "man/guide/recovery.md";

/// Rejects quoted messages that no program contains, so that operators find the message they see.
pub(crate) fn quotes(files: &[File]) -> Vec<String> {
    let Some(page) = files.iter().find(|file| file.path == PAGE) else { return Vec::new() };
    // Code blocks contain whole messages.
    let prose = page.text.split("```").step_by(2);
    let quoted = prose.flat_map(|text| text.split('"').skip(1).step_by(2));
    let sources: Vec<_> = files.iter().filter(|file| file.is_rust() && !file.is_test()).collect();
    let is_unknown = |quote: &&str| !sources.iter().any(|file| file.text.contains(*quote));
    quoted.filter(is_unknown).map(|quote| format!("{PAGE}: no program says \"{quote}\"")).collect()
}

#[test]
fn outdated_quotes_are_rejected() {
    let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
    for (quote, violations) in [("It broke", 0), ("It is fine", 1)] {
        let source = file("lxd-server/src/x.rs", "Error::invalid(\"It broke\")");
        let page = file(PAGE, &format!("```\n\"code\"\n```\n| \"{quote}\" |\n"));
        assert_eq!(quotes(&[source, page]).len(), violations, "{quote}");
    }
}
