//! Calls `ovn-nbctl` and `ovn-sbctl`, and recognises databases that do not answer.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};

use super::Northbound;
use crate::ovn::Error;
use host_system::programs::{Failed, Program, Status};

/// The time after which a running call is suspected of hanging, and the time that the database then has for a trivial
/// query. Together they limit the wait for an unreachable database, but not the transfer of a large one.
const TIME_BEFORE_PROBE: Duration = Duration::from_millis(800);
const PROBE_TIME: Duration = Duration::from_secs(3);

/// The largest output, enough for about 100,000 ports.
const OUTPUT_BYTES_MAX: usize = 256 << 20;

/// A database of OVN.
#[derive(Clone, Copy)]
pub(super) enum Database {
    North,
    South,
}

impl Database {
    pub(super) fn program(self) -> &'static str {
        match self {
            Self::North => "ovn-nbctl",
            Self::South => "ovn-sbctl",
        }
    }

    /// Returns the table that has exactly one row.
    fn global_table(self) -> &'static str {
        match self {
            Self::North => "NB_Global",
            Self::South => "SB_Global",
        }
    }
}

/// The means to reach a database.
pub(super) struct Client<'a> {
    database: Database,
    connection: &'a str,
    program: Program,
}

impl<'a> Client<'a> {
    /// Creates a client with the certificates of `settings`.
    pub(super) fn new(
        database: Database,
        connection: &'a str,
        settings: &Northbound,
    ) -> Result<Self, Error> {
        let tls = settings.tls.arguments(&settings.root)?;
        // The timeout also ends the program if the daemon is killed.
        let program = Program::new(database.program())
            .without_variables(&["OVN_NB", "OVN_SB"])
            .output_limit(OUTPUT_BYTES_MAX)
            .args(["--timeout=30", "--format=json", "-vsyslog:off", "--no-shuffle-remotes"])
            .args(tls.into_iter().filter(|_| connection.contains("ssl:")));
        Ok(Self { database, connection, program })
    }

    /// Runs commands that only read, and returns a line of JSON for each.
    pub(super) async fn query(&self, commands: &[String]) -> Result<String, Error> {
        self.run(commands).await?.map_err(|failed| self.unreachable(&failed))
    }

    /// Runs commands as one transaction. The inner error is the failure of the program.
    pub(super) async fn run(&self, commands: &[String]) -> Result<Result<String, Failed>, Error> {
        let mut addresses = self.addresses();
        if addresses.len() > 1 {
            // The program tries the addresses in order, but waits for a server that hangs.
            let leader = self.find_leader().await?;
            addresses.sort_by_key(|address| *address != leader);
        }

        let addresses = addresses.join(",");
        let call = Box::pin(self.program_at(&addresses).args(commands).run());
        tokio::select! {
            biased;
            result = call => Ok(result),
            error = Box::pin(self.watch(&addresses)) => Err(error),
        }
    }

    /// Runs a trivial query.
    pub(super) async fn probe(&self) -> Result<(), Error> {
        self.find_leader().await.map(drop)
    }

    /// Probes all addresses at once, and returns the first that answers. The program rejects the followers of a cluster.
    async fn find_leader(&self) -> Result<&'a str, Error> {
        let mut probes = FuturesUnordered::new();
        for address in self.addresses() {
            probes.push(async move { self.probe_at(address).await.map(|()| address) });
        }

        let mut reasons = BTreeSet::new();
        while let Some(answer) = probes.next().await {
            let Err(Error::Unreachable { reason, .. }) = answer else { return answer };
            reasons.insert(reason);
        }

        let reason = Vec::from_iter(reasons).join("; ");
        Err(Error::Unreachable { connection: self.connection.to_owned(), reason })
    }

    /// Returns when the database does not answer a trivial query.
    async fn watch(&self, addresses: &str) -> Error {
        loop {
            tokio::time::sleep(TIME_BEFORE_PROBE).await;
            if let Err(error) = self.probe_at(addresses).await {
                return error;
            }
        }
    }

    async fn probe_at(&self, addresses: &str) -> Result<(), Error> {
        let query = ["--", "get", self.database.global_table(), ".", "nb_cfg"];
        let answer = self.program_at(addresses).args(query).limit(PROBE_TIME).run().await;
        answer.map(drop).map_err(|failed| self.unreachable(&failed))
    }

    fn program_at(&self, addresses: &str) -> Program {
        self.program.clone().arg(format!("--db={addresses}"))
    }

    fn addresses(&self) -> Vec<&'a str> {
        self.connection.split(',').map(str::trim).filter(|address| !address.is_empty()).collect()
    }

    fn unreachable(&self, failed: &Failed) -> Error {
        match &failed.status {
            Status::NotStarted(error) if error.kind() == ErrorKind::NotFound => {
                Error::NotInstalled { program: self.database.program(), package: "ovn-common" }
            }
            _ => Error::Unreachable {
                connection: self.connection.to_owned(),
                reason: self.reason(failed),
            },
        }
    }

    /// Returns the messages of a failed call, without its long command line and the prefixes of the log.
    pub(super) fn reason(&self, failed: &Failed) -> String {
        let prefixes = [self.database.program(), ": ", self.connection, ": "];
        let mut messages = Vec::new();
        for line in failed.stderr.lines() {
            let line = line.splitn(5, '|').last().unwrap_or(line);
            let line =
                prefixes.iter().fold(line, |rest, start| rest.strip_prefix(start).unwrap_or(rest));
            if !messages.contains(&line) {
                messages.push(line);
            }
        }
        match &failed.status {
            Status::TimedOut(_) => "the database does not answer".to_owned(),
            Status::NotStarted(error) | Status::Io(error) => error.to_string(),
            status if messages.is_empty() => status.to_string(),
            _ => messages.join("; "),
        }
    }
}
