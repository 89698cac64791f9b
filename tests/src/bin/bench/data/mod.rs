//! Commands that move the data of containers, beside the plain tools that set their limits.

mod downtime;
mod evacuation;
mod files;
mod memory;
mod moves;
mod plain;
mod recorder;
mod set;
mod stage;
mod subject;

use anyhow::Result;
use tests::{flavour::Flavour, keep};

use self::{
    recorder::Recorder,
    set::Set,
    stage::{MEMBERS, Stage},
    subject::Content,
};
use crate::{report::Report, rows::Row};

const HEXADECIMAL_MEGABYTES: u32 = 300;

/// Measures the daemons, and has LXD import one of our exports.
pub(crate) fn run(flavours: &[Flavour], report: &mut Report) -> Result<()> {
    let folder = keep::create()?;
    let hexadecimal = Content::Hexadecimal(report.scaled(HEXADECIMAL_MEGABYTES));
    let mut sets = [
        Set::new(set::HEXADECIMAL, hexadecimal, &folder),
        Set::new(set::DEBIAN, Content::Debian, &folder),
    ];
    let mut flavours = flavours.to_vec();
    // All daemons import the export of the first one.
    flavours.sort_by_key(|flavour| *flavour != Flavour::Debian);
    for &flavour in &flavours {
        let has_plain_tools = Some(&flavour) == flavours.last();
        measure(&mut sets, &mut Recorder { report, flavour, has_plain_tools });
    }
    // Debian's data set comes last, and has more types of files.
    let checked = match sets.iter().rev().find_map(|set| set.ours.as_ref()) {
        Some(export) if Flavour::Debian.program("lxd").is_ok() => export.check_with_lxd(),
        _ => Ok(()),
    };
    keep::remove(&folder).and(checked)
}

fn measure(sets: &mut [Set], recorder: &mut Recorder) {
    for set in sets {
        in_cluster(&set.rows.all(), 0, recorder, |stage, recorder| set.measure(stage, recorder));
    }
    in_cluster(&[Row::DataEvacuation], 0, recorder, evacuation::measure);
    if recorder.flavour != Flavour::Debian {
        in_cluster(moves::ROWS, 0, recorder, moves::measure);
        for megabytes in recorder.report.sizes(memory::ROWS) {
            in_cluster(memory::ROWS, megabytes, recorder, |stage, recorder| {
                memory::measure(stage, megabytes, recorder)
            });
        }
    }
}

/// Measures some rows in a new cluster, if one of them is selected. Failures are shown in the table.
fn in_cluster(
    rows: &[Row],
    size: u32,
    recorder: &mut Recorder,
    work: impl FnOnce(&Stage, &mut Recorder) -> Result<()>,
) {
    if recorder.report.includes(rows)
        && let Err(error) = Stage::run(recorder.flavour, MEMBERS, |stage| work(stage, recorder))
    {
        recorder.report.fail(recorder.flavour, rows, size, &error);
    }
}
