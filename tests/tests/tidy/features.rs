//! The features of dependencies in the tests of a single package.

use std::collections::BTreeSet;
use std::process::Command;

use tests::flavour::workspace;

#[test]
fn a_single_package_shares_the_dependencies_of_the_workspace() {
    let all = dependencies("--workspace");

    // The packages with the fewest and with the most dependencies.
    for package in ["base", "lxd-server"] {
        let own = dependencies(&format!("--package={package}"));
        let different = Vec::from_iter(own.difference(&all));
        assert!(different.is_empty(), "tests/all-features lacks features of {different:#?}");
    }
}

/// Returns the dependencies of some packages and their tests, each with its features.
fn dependencies(selection: &str) -> BTreeSet<String> {
    #[allow(clippy::disallowed_methods, reason = "cargo is the subject of the test")]
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--prefix=none", "--format={p} {f}", selection]);
    let output = cargo.current_dir(workspace()).output().expect("cargo is installed");
    assert!(output.status.success(), "{output:?}");

    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}
