//! Checks that man pages, completions and the examples of the manual match the commands.
//! `UPDATE=1` writes the generated files.

#[path = "../../../tests/lxd/commands.rs"]
mod commands;
mod configuration;
#[path = "../../../tests/lxd/differences.rs"]
mod differences;
mod entitlements;
#[path = "../../../lxc-cli/tests/generated/examples.rs"]
mod examples;
mod extension_keys;
mod key_effects;
mod lxd_keys;
mod openapi;
#[path = "../../../lxc-cli/tests/generated/render.rs"]
mod render;
mod site;

use std::path::Path;

#[test]
fn man_pages_and_completions_are_current() {
    render::check(lxd_commands::args::command(), "lxd");
}

#[test]
fn the_manual_converts_to_man_pages() {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../man/guide");

    let pages = man_pages::pages(&guide).unwrap();
    assert!(pages["lxd-manual.7"].contains(r"(lxd\-clustering(7))"), "links name their man pages");

    for (file, text) in pages {
        assert!(text.contains(".SH NAME"), "{file} has no title");
    }
}

#[test]
fn examples_in_the_manual_are_valid_commands() {
    examples::check(&lxd_commands::args::command(), "lxd");
}

#[test]
fn the_manual_lists_the_missing_commands_and_flags() {
    commands::check(&lxd_commands::args::command());
}
