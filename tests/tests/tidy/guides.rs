//! The index of the manual.

use crate::files::File;

const FOLDER: &str = "man/guide/";
const INDEX: &str = "man/guide/README.md";

/// Rejects pages that the index lacks.
pub(crate) fn guides(files: &[File]) -> Vec<String> {
    let index = files.iter().find(|file| file.path == INDEX).map_or("", |file| &file.text);
    let pages = files.iter().filter(|file| file.path.ends_with(".md") && file.path != INDEX);
    let names = pages.filter_map(|file| file.path.strip_prefix(FOLDER));

    let unlisted = names.filter(|name| !index.contains(&format!("]({name})")));
    unlisted.map(|name| format!("{FOLDER}{name}: missing in {INDEX}")).collect()
}

#[test]
fn unlisted_pages_are_rejected() {
    for (name, violations) in [("listed.md", 0), ("unlisted.md", 1)] {
        let index = File { path: INDEX.to_owned(), text: "[A](listed.md)".to_owned() };
        let page = File { path: format!("{FOLDER}{name}"), text: String::new() };

        assert_eq!(guides(&[index, page]).len(), violations, "{name}");
    }
}
