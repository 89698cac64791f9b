//! Tests of OVN's northbound database, with a real server and `ovn-northd`, but without a datapath.

mod chassis;
mod connections;
mod example;
mod objects;
mod repairs;
mod traces;

use std::path::PathBuf;
use std::process::Command;

use host::network::ovn::{Northbound, Tls, Topology};

use crate::sandbox::{Sandbox, run, sh};

/// The central services of OVN. They end with the namespaces of the test.
struct Central {
    dir: PathBuf,
    northbound: Northbound,
}

impl Central {
    /// Starts the northbound database, with more options for its server.
    fn start(sandbox: &Sandbox, options: &[&str]) -> Self {
        let dir = sandbox.scratch().to_owned();
        let connection = format!("unix:{}/nb.sock", dir.display());
        let northbound = Northbound { connection, tls: Tls::default(), root: sandbox.root() };
        let central = Self { dir, northbound };
        central.serve("nb", options);
        central
    }

    /// Also starts the southbound database and `ovn-northd`.
    fn with_northd(sandbox: &Sandbox) -> Self {
        let central = Self::start(sandbox, &[]);
        central.serve("sb", &[]);
        let north = format!("--ovnnb-db={}", central.northbound.connection);
        let south = format!("--ovnsb-db=unix:{}", central.path("sb.sock"));
        central.sbctl("chassis-add h1 geneve 127.0.0.1 -- chassis-add h2 geneve 127.0.0.2");
        central.daemon("ovn-northd", "northd", &[&north, &south]);
        central
    }

    fn serve(&self, name: &str, options: &[&str]) {
        let file = self.path(&format!("{name}.db"));
        run("ovsdb-tool", &["create", &file, &format!("/usr/share/ovn/ovn-{name}.ovsschema")]);
        let remote = format!("--remote=punix:{}", self.path(&format!("{name}.sock")));
        self.daemon("ovsdb-server", name, &[&[&*file, &remote], options].concat());
    }

    fn daemon(&self, program: &str, name: &str, options: &[&str]) {
        let files = [("pidfile", "pid"), ("unixctl", "ctl"), ("log-file", "log")]
            .map(|(option, end)| format!("--{option}={}", self.path(&format!("{name}.{end}"))));
        let files = files.each_ref().map(String::as_str);
        run(
            program,
            &[&["--detach", "-vconsole:off", "-vsyslog:off"], &files[..], options].concat(),
        );
    }

    fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// Writes a topology, and checks that nothing is left for a second run. Returns whether the first one wrote.
    async fn apply(&self, topology: &Topology) -> bool {
        let write = async || self.northbound.write(&self.northbound.read().await?, topology).await;
        let has_written = write().await.unwrap();
        assert!(!write().await.unwrap(), "the second run has written");
        has_written
    }

    /// Runs `ovn-nbctl` with a command line that is split at spaces.
    fn nbctl(&self, line: &str) -> String {
        sh(&format!("ovn-nbctl --db={} --timeout=60 {line}", self.northbound.connection))
    }

    /// Runs `ovn-sbctl` with a command line that is split at spaces.
    fn sbctl(&self, line: &str) -> String {
        sh(&format!("ovn-sbctl --db=unix:{} --timeout=60 {line}", self.path("sb.sock")))
    }

    /// Returns the sorted rows of a table, with columns separated by `|`.
    fn rows(&self, table: &str, columns: &str) -> Vec<String> {
        let csv = self.nbctl(&format!(
            "--format=csv --data=bare --no-headings --columns={columns} list {table}"
        ));
        let row = |line: &str| {
            let cells = line.split('"').enumerate();
            cells
                .map(
                    |(number, part)| {
                        if number % 2 == 0 { part.replace(',', "|") } else { part.to_owned() }
                    },
                )
                .collect()
        };
        let mut rows: Vec<String> = csv.lines().map(row).collect();
        rows.sort();
        rows
    }

    /// Returns the number of rows in the whole database, apart from its global one.
    fn count(&self) -> usize {
        let connection = &self.northbound.connection;
        let dump = run("ovsdb-client", &["--format=list", "dump", connection, "OVN_Northbound"]);
        dump.lines().filter(|line| line.starts_with("_uuid")).count() - 1
    }

    /// Returns the path of the first packet of a connection. Fails if OVN has complained about any row or flow.
    fn trace(&self, switch: &str, packet: &str) -> String {
        self.nbctl("--wait=sb sync");
        let log = std::fs::read_to_string(self.path("northd.log")).unwrap();
        let is_complaint = |line: &&str| line.contains("|WARN|") && !line.contains("|timeval|");
        assert_eq!(Vec::from_iter(log.lines().filter(is_complaint)), [""; 0]);
        let mut command = Command::new("ovn-trace");
        command
            .arg(format!("--db=unix:{}", self.path("sb.sock")))
            .args(["--minimal", "--no-friendly-names"]);
        let output =
            command.args(["--ct=new"; 8]).args(["-vtimeval:off", switch, packet]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{packet}");
        String::from_utf8(output.stdout).unwrap()
    }
}
