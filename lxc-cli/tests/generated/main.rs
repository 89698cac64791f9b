//! Checks that the man pages and the examples of the manual match the commands.
//! `UPDATE=1` writes the generated files.

#[path = "../../../tests/lxd/commands.rs"]
mod commands;
#[path = "../../../tests/lxd/differences.rs"]
mod differences;
mod examples;
mod render;

#[test]
fn man_pages_are_current() {
    render::check(lxc_cli::command(), "lxc");
}

#[test]
fn examples_in_the_manual_are_valid_commands() {
    examples::check(&lxc_cli::command(), "lxc");
}

#[test]
fn the_manual_lists_the_missing_commands_and_flags() {
    commands::check(&lxc_cli::command());
}
