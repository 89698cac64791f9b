//! Checks the rules of ARCHITECTURE.md and CONTRIBUTING.md on the text of the repository. Each rule is a function that
//! returns the violations in a list of files, with a test next to it.

mod access;
mod bindings;
mod defaults;
mod errors;
mod features;
mod files;
mod floors;
mod guides;
mod imports;
mod jargon;
mod language;
mod layers;
mod layout;
mod leftovers;
mod links;
mod names;
mod packages;
mod prose;
mod quotes;
mod sizes;
mod subjects;
mod suites;
mod writers;

use files::File;

/// A rule, which returns file, line and reason of each violation.
type Rule = fn(&[File]) -> Vec<String>;

#[test]
fn the_repository_is_tidy() {
    let files = files::all();
    assert!(files.iter().any(|file| file.path == "lxd-server/src/main.rs"), "sources are found");
    let rules: &[Rule] = &[
        bindings::bindings,
        errors::texts,
        defaults::defaults,
        floors::floors,
        guides::guides,
        access::callers,
        access::paths,
        jargon::jargon,
        language::language,
        layers::areas,
        layers::crates,
        layers::calls,
        layers::spawns,
        layout::top_level,
        layout::dependencies,
        layout::downloads,
        layout::generated,
        leftovers::words,
        leftovers::sleeps,
        leftovers::clocks,
        leftovers::empty_outputs,
        leftovers::profiles,
        links::links,
        names::drivers,
        packages::installed,
        quotes::quotes,
        sizes::files,
        sizes::headers,
        subjects::subjects,
        writers::writers,
        writers::yaml,
        writers::names_in_paths,
    ];
    let violations: Vec<_> = rules.iter().flat_map(|rule| rule(&files)).collect();
    assert!(violations.is_empty(), "\n{}\n", violations.join("\n"));
}

/// Checks the number of violations in a single file.
#[cfg(test)]
fn check(rule: Rule, path: &str, text: &str, violations: usize) {
    let found = rule(&[File { path: path.to_owned(), text: text.to_owned() }]);
    assert_eq!(found.len(), violations, "{path}: {text}: {found:?}");
}
