//! The peak memory of the daemons and of the client while they move data.

use std::{process::Stdio, time::Duration};

use anyhow::{Result, ensure};
use tests::{host::Host, wait::wait_until_with_interval};

use super::{
    recorder::Recorder,
    stage::Stage,
    subject::{Content, Subject},
};
use crate::{meter, rows::Row};

pub(super) const ROWS: &[Row] = &[MOVE[0], MOVE[1], EXPORT[0], EXPORT[1], IMPORT[0], IMPORT[1]];
/// The rows of the daemons and of the client.
const MOVE: [Row; 2] = [Row::DataMemoryMove, Row::DataMemoryMoveClient];
const EXPORT: [Row; 2] = [Row::DataMemoryExport, Row::DataMemoryExportClient];
const IMPORT: [Row; 2] = [Row::DataMemoryImport, Row::DataMemoryImportClient];
const LIMIT: Duration = Duration::from_secs(300);
/// The interval at which the client's peak is read, which disappears with the process.
const PAUSE: Duration = Duration::from_millis(5);

/// Resident memory in MiB.
struct Peaks {
    /// The largest growth of any daemon.
    growth: f64,
    client: f64,
}

pub(super) fn measure(stage: &Stage, megabytes: u32, recorder: &mut Recorder) -> Result<()> {
    let subject = Subject::create(stage, Content::Hexadecimal(recorder.report.scaled(megabytes)))?;
    let archive = stage.rack.folder.join("web.tar.gz");
    let [moves, exports, imports] =
        [MOVE, EXPORT, IMPORT].map(|rows| recorder.report.includes(&rows));
    let mut add = |[daemons, client]: [Row; 2], peaks: Peaks| {
        recorder.report.add_at(stage.flavour, daemons, megabytes, Some(peaks.growth));
        recorder.report.add_at(stage.flavour, client, megabytes, Some(peaks.client));
    };
    if moves {
        add(MOVE, subject.relocate(peaks)?);
    }
    if exports || imports {
        let exported = subject.export(peaks, &archive)?;
        // The import also checks the export.
        add(IMPORT, subject.import(peaks, &archive)?);
        add(EXPORT, exported);
    }
    Ok(())
}

fn peaks(stage: &Stage, host: &Host, line: &str) -> Result<Peaks> {
    let before = stage.daemons.iter().map(|daemon| meter::reset_peak(daemon.id()));
    let before = before.collect::<Result<Vec<_>>>()?;
    let mut command = host.command("/bin/sh")?;
    let mut child =
        host.spawn(command.args(["-c", &format!("exec {line}")]).stdout(Stdio::null()))?;
    let mut peaks = Peaks { growth: 0.0, client: 0.0 };
    let status = wait_until_with_interval("the client ends", LIMIT, PAUSE, || {
        peaks.client = meter::peak(child.id()).unwrap_or(peaks.client);
        child.try_wait().transpose()
    })??;
    ensure!(status.success(), "{line} ended with {status}");
    for (daemon, before) in stage.daemons.iter().zip(before) {
        peaks.growth = peaks.growth.max(meter::peak(daemon.id())? - before);
    }
    Ok(peaks)
}
