//! Transactions of `ovs-vsctl`.

use std::io::ErrorKind;
use std::time::Duration;

use serde_json::Value;

use super::Error;
use host_system::programs::{Failed, Program, Status};

pub(super) const PROGRAM: &str = "ovs-vsctl";
/// The time after which Open vSwitch counts as unreachable.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Commands that take effect together.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Transaction(Vec<String>);

impl Transaction {
    pub(super) fn add(&mut self, command: &[&str]) -> &mut Self {
        self.0.push("--".to_owned());
        self.0.extend(command.iter().map(|word| (*word).to_owned()));
        self
    }

    /// Sets a key in the column `external_ids` of a row, or removes it if the value is empty.
    pub(super) fn set_id(&mut self, table: &str, row: &str, key: &str, value: &str) -> &mut Self {
        if value.is_empty() {
            return self.add(&["remove", table, row, "external_ids", key]);
        }
        self.add(&["set", table, row, &format!("external_ids:{key}={}", quote(value))])
    }

    /// Returns the output of commands that only read, as one JSON document for each.
    pub(super) async fn read(&self) -> Result<String, Error> {
        // A query only fails without a connection.
        self.run(&["--format=json"]).await.map_err(|error| match error {
            Error::Run(failed) => Error::SwitchUnreachable(failed.stderr),
            error => error,
        })
    }

    /// Writes to the database. Open vSwitch follows in the background, and opens missing interfaces when they appear.
    pub(super) async fn store(&self) -> Result<(), Error> {
        self.run(&["--no-wait"]).await.map(drop)
    }

    /// Writes to the database, and waits until Open vSwitch has followed.
    pub(super) async fn apply(&self) -> Result<(), Error> {
        self.run(&[]).await.map(drop)
    }

    async fn run(&self, options: &[&str]) -> Result<String, Error> {
        if self.0.is_empty() {
            return Ok(String::new());
        }
        // The option ends ovs-vsctl if the daemon is killed in the meantime.
        let timeout = format!("--timeout={}", 2 * TIMEOUT.as_secs());
        let program = Program::new(PROGRAM).arg(timeout).args(options).args(&self.0);
        program.limit(TIMEOUT).run().await.map_err(explain)
    }
}

/// Returns text as a value of a column.
pub(super) fn quote(text: &str) -> String {
    Value::from(text).to_string()
}

fn explain(failed: Failed) -> Error {
    match &failed.status {
        Status::NotStarted(error) if error.kind() == ErrorKind::NotFound => {
            Error::NotInstalled { program: PROGRAM, package: "ovn-host" }
        }
        Status::TimedOut(_) => Error::SwitchUnreachable(failed.status.to_string()),
        _ => Error::Run(failed),
    }
}
