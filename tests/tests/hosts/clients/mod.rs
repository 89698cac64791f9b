//! Clients that are too large for `tests/all`. `tests/run clients` installs them and runs these tests.

mod ansible;
mod chromium;

use std::path::PathBuf;

use anyhow::Result;
use tests::flavour::workspace;

#[test]
fn current_pylxd_works_over_the_socket_and_https() -> Result<()> {
    crate::pylxd::check("current-pylxd", &python())
}

/// Returns the Python that has the packages from PyPI.
fn python() -> PathBuf {
    workspace().join("target/clients/bin/python3")
}
