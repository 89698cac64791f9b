//! Numbered records, which a container writes to its disk and sends to a recorder outside the cluster.
//!
//! The recorder runs on the switch, which isolated hosts still reach. All hosts have the same clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    str::FromStr,
};

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;

use super::protection::LIMIT;
use crate::{
    host::Host,
    program,
    rack::{Rack, SWITCH_ADDRESS},
    wait::wait_until,
};

/// The file with the records in the root volume.
pub const FILE: &str = "/records";
/// The directory of a second copy, at which a custom volume can be attached.
pub const VOLUME: &str = "/mnt";

/// A line that a writer has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    /// The time at which the writer started. It identifies one run of the container.
    pub run: Timestamp,
    /// The position in the file, from 1.
    pub number: usize,
    /// A time after the previous record was written, and before this one.
    pub time: Timestamp,
}

/// A process on the switch that stores the records of one instance.
#[derive(Debug)]
pub struct Recorder {
    /// The folder with one file per connection.
    folder: PathBuf,
    port: u16,
}

impl Recorder {
    /// Starts a recorder, which ends with the rack.
    pub fn start(rack: &Rack, port: u16) -> Result<Self> {
        let folder = rack.folder.join(format!("records-{port}"));
        fs::create_dir(&folder).with_context(|| format!("create {}", folder.display()))?;
        let mut listen = program::command("busybox");
        listen.args([
            "nc",
            "-ll",
            "-p",
            &port.to_string(),
            "-e",
            "sh",
            "-c",
            "cat >$(mktemp -p .)",
        ]);
        rack.switch().spawn(listen.current_dir(&folder))?;
        Ok(Self { folder, port })
    }

    /// Returns a script for busybox that writes ten records per second. The pipe holds them until the network works.
    #[must_use]
    pub fn writer(&self) -> String {
        let port = self.port;
        format!(
            r#"run=$EPOCHREALTIME number=$(cat {FILE} | wc -l)
            while :; do
                record="$run $((number += 1)) $EPOCHREALTIME"
                echo "$record" >>{FILE}
                echo "$record" >>{VOLUME}{FILE}
                echo "$record"
                sleep 0.1
            done | while :; do nc {SWITCH_ADDRESS} {port}; sleep 0.1; done"#
        )
    }

    /// Returns the records that have arrived, ordered by run.
    pub fn records(&self) -> Result<BTreeSet<Record>> {
        let mut records = BTreeSet::new();
        for file in fs::read_dir(&self.folder).context("list the recorder's files")? {
            records.extend(parse(&fs::read_to_string(file?.path())?)?);
        }
        Ok(records)
    }

    /// Waits for a record that was written after this time.
    pub fn wait_after(&self, time: Timestamp) -> Result<Record> {
        wait_until("the container writes", LIMIT, || {
            self.records().ok()?.into_iter().rfind(|record| record.time > time)
        })
    }
}

impl FromStr for Record {
    type Err = anyhow::Error;

    fn from_str(line: &str) -> Result<Self> {
        let time = |text: &str| -> Result<Timestamp> {
            Ok(Timestamp::from_microsecond(text.replace('.', "").parse()?)?)
        };
        let [run, number, written] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            bail!("a record has three fields");
        };
        Ok(Self { run: time(run)?, number: number.parse()?, time: time(written)? })
    }
}

/// Returns the records in a file, given as `INSTANCE/PATH`.
pub fn pull(host: &Host, path: &str) -> Result<Vec<Record>> {
    parse(&host.lxc(&["file", "pull", path, "-"])?)
}

/// Returns the records in the root disk of a snapshot.
pub fn rescue(host: &Host, instance: &str, snapshot: &str) -> Result<Vec<Record>> {
    host.lxc(&["copy", &format!("{instance}/{snapshot}"), "rescue", "--disk-volumes", "root"])?;
    let records = pull(host, &format!("rescue{FILE}"))?;
    host.lxc(&["delete", "rescue"])?;
    Ok(records)
}

/// Returns the last record of each run, in the order of the runs.
#[must_use]
pub fn ends(records: &BTreeSet<Record>) -> Vec<Record> {
    let ends: BTreeMap<_, _> = records.iter().map(|record| (record.run, *record)).collect();
    ends.into_values().collect()
}

/// Checks that each run has ended before the next one started.
pub fn check_one_writer(records: &BTreeSet<Record>) -> Result<()> {
    for pair in ends(records).windows(2) {
        let ended = pair[0].time;
        let started = pair[1].run;
        ensure!(ended < started, "two writers: one started at {started}, another wrote at {ended}");
    }
    Ok(())
}

/// Parses all complete lines.
pub(super) fn parse(text: &str) -> Result<Vec<Record>> {
    let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| line.parse().with_context(|| format!("parse the record {line:?}"))).collect()
}
