//! A file of at most 315 KiB for each subject, with a slot for each minute of a week.
//!
//! A sample replaces the one of the previous week, so a write changes one page. Writes do not wait for the disk, and a
//! power failure only loses the last ones.

use super::series::{Period, Sample, VALUES};
use super::{Samples, Subject};
use jiff::Timestamp;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};

const WEEK: i64 = Period::Week.seconds();
/// The size of the time and the values, in little endian. It divides that of a sector, so no slot is written in part.
const SLOT_BYTES: usize = size_of::<i64>() + VALUES * size_of::<f32>();

/// Stores samples.
pub(super) fn write(folder: &Path, samples: &Samples) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;

    for (subject, sample) in samples {
        let mut slot = Vec::from(sample.time.to_le_bytes());
        slot.extend(sample.values.iter().flat_map(|value| value.to_le_bytes()));

        let minute = sample.time.rem_euclid(WEEK).cast_unsigned() / 60;
        let path = path(folder, *subject);
        let file = File::options().create(true).truncate(false).write(true).open(path)?;
        file.write_all_at(&slot, minute * SLOT_BYTES as u64)?;
    }
    Ok(())
}

/// Returns the samples of a subject in no particular order. Some may be older than a week.
pub(super) fn read(folder: &Path, subject: Subject) -> io::Result<Vec<Sample>> {
    match fs::read(path(folder, subject)) {
        Ok(bytes) => Ok(bytes.chunks(SLOT_BYTES).filter_map(decode).collect()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Deletes the files that have had no sample for a week, such as those of deleted instances.
pub(super) fn expire(folder: &Path, now: Timestamp) -> io::Result<()> {
    if !folder.exists() {
        return Ok(());
    }

    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.metadata()?.mtime() < now.as_second() - WEEK {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn path(folder: &Path, id: Subject) -> PathBuf {
    folder.join(id.to_string())
}

/// Returns the sample in a slot, unless the slot is unused or damaged.
fn decode(slot: &[u8]) -> Option<Sample> {
    let (time, rest) = slot.split_first_chunk()?;
    let values = <[[u8; 4]; VALUES]>::try_from(rest.as_chunks::<4>().0).ok()?;

    let sample = Sample { time: i64::from_le_bytes(*time), values: values.map(f32::from_le_bytes) };
    (sample.time > 0 && sample.values.iter().all(|value| value.is_finite())).then_some(sample)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::clock;
    use base::id::InstanceId;
    use jiff::SignedDuration;

    const WEB: Subject = Subject::Instance(InstanceId::new(1));

    fn at(time: i64) -> (Subject, Sample) {
        (WEB, Sample { time, values: [0.5, 1.0, 2.0, 3.0, 4.0, 5.0] })
    }

    #[test]
    fn a_file_keeps_the_last_week_in_a_fixed_size() {
        let folder = tempfile::tempdir().unwrap();
        let all = Vec::from_iter((WEEK..3 * WEEK).step_by(60).map(at));
        write(folder.path(), &all).unwrap();

        let latest = Vec::from_iter(all[all.len() / 2..].iter().map(|(_, sample)| *sample));
        assert_eq!(read(folder.path(), WEB).unwrap(), latest);
        assert_eq!(fs::metadata(path(folder.path(), WEB)).unwrap().len(), 315 * 1024);
    }

    #[test]
    fn unused_damaged_and_incomplete_slots_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let damaged = (WEB, Sample { time: 120, values: [f32::NAN; VALUES] });
        write(folder.path(), &vec![at(60), damaged, at(600)]).unwrap();

        let file = File::options().write(true).open(path(folder.path(), WEB)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 1).unwrap();
        assert_eq!(read(folder.path(), WEB).unwrap(), [at(60).1]);
    }

    #[test]
    fn a_file_is_deleted_a_week_after_its_last_sample() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), &vec![at(60)]).unwrap();

        for (hours, files) in [(167, 1), (169, 0)] {
            expire(folder.path(), clock::now() + SignedDuration::from_hours(hours)).unwrap();
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), files);
        }
    }
}
