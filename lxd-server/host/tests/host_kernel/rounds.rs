//! Tests of the rounds in which a volume moves while it is in use.

use std::path::PathBuf;
use std::{fs, mem};

use base::id::TemporaryId;
use base::limits::TREE_DEPTH_MAX;
use host::storage::{Error, Pool, volumes};
use rustix::fs::{Mode, OFlags};
use tokio::io::AsyncReadExt;
use volumes::points::{Description, Format, Series, Source, Staging};
use volumes::{ChangedRanges, Claim, Origin, Volume};

use crate::mapper::Mapper;
use crate::refresh::{bytes_read, dir_pool};
use crate::sandbox::{Sandbox, inside};
use crate::transfer::{ROUNDS, Sections, bytes, contents, record, sh, stage, twin};
use crate::volumes::{claim, is_empty, pool, volume};

const ALL_FORMATS: [Format; 2] = [Format::Files, Format::Btrfs];
/// Creates a large file, and waits until its version is reliable.
const CREATE_DISK: &str = "head -c 16M /dev/urandom >disk; sleep 0.05";
const CHANGE_DISK: &str = "head -c 1M /dev/urandom | dd of=disk bs=1M seek=5 conv=notrunc";

/// Both sides of the move of a volume.
pub(crate) struct Move<'a> {
    from: &'a Pool,
    to: &'a Pool,
    copy: &'a Claim,
    format: Format,
    /// The snapshots and the reported ranges of the next round.
    snapshots: Vec<String>,
    ranges: ChangedRanges,
    series: Series,
    staging: Staging<'a>,
    /// Whether the copy has its name.
    is_complete: bool,
}

impl<'a> Move<'a> {
    pub(crate) fn new(from: &'a Pool, to: &'a Pool, copy: &'a Claim, format: Format) -> Self {
        Self::with_snapshots(from, to, copy, format, Vec::new())
    }

    pub(crate) fn with_snapshots(
        from: &'a Pool,
        to: &'a Pool,
        copy: &'a Claim,
        format: Format,
        snapshots: Vec<String>,
    ) -> Self {
        let names = Vec::from_iter(snapshots.iter().cloned().map(Some).chain([None]));
        Self {
            from,
            to,
            copy,
            format,
            snapshots,
            ranges: ChangedRanges::default(),
            series: Series::new(from, copy.volume_name(), format, Description::default()),
            staging: Staging::new(to, copy, &names).unwrap(),
            is_complete: false,
        }
    }

    /// Runs a round with the volume in use, and returns the bytes that were sent.
    pub(crate) async fn round(&mut self) -> usize {
        let points = self.send(Source::Ahead).await;
        stage(&mut self.staging, &points).await.unwrap();
        bytes(&points)
    }

    /// Runs the round after the stop, and activates the copy.
    pub(crate) async fn last_round(&mut self) -> Result<usize, Error> {
        let points = self.send(Source::Stopped).await;
        stage(&mut self.staging, &points).await?;
        self.staging.activate().await?;

        self.is_complete = true;
        Ok(bytes(&points))
    }

    pub(crate) async fn end(self) {
        self.series.delete().await.unwrap();
        self.staging.delete().await.unwrap();
        assert!([self.from, self.to].iter().all(|pool| is_empty(&pool.path().join(".new"))));
    }

    async fn send(&mut self, state: fn(Volume) -> Source) -> Vec<Sections> {
        let name = self.copy.volume_name();
        let mut points = Vec::new();
        for snapshot in mem::take(&mut self.snapshots) {
            let capture = self.series.next(Source::Snapshot(name.clone(), snapshot), false).await;
            points.push(record(capture.unwrap()).await.unwrap());
        }

        let capture = self.series.next(state(name.clone()), false).await.unwrap();
        capture.report(mem::take(&mut self.ranges));
        points.push(record(capture).await.unwrap());
        points
    }

    fn root(&self, pool: &Pool) -> PathBuf {
        self.copy.volume_name().path(&pool.path())
    }

    fn change(&self, line: &str) {
        let root = self.root(self.from);
        sh(&root, line, &root);
    }

    fn assert_same(&self) {
        let copy = if self.is_complete { self.root(self.to) } else { self.staged() };
        let [original, copy] = [self.root(self.from), copy].map(|root| contents(&root));
        assert_eq!(copy, original, "{} as {:?}", self.from.driver, self.format);
    }

    /// Returns the only point that the receiver keeps.
    fn staged(&self) -> PathBuf {
        let found = sh(&self.to.path(), "echo $PWD/.new/*/*", &self.to.path());
        found.trim().into()
    }
}

/// Runs a test with an empty volume for each format, between `dir` pools and between btrfs pools.
async fn for_each(sandbox: &Sandbox, formats: &[Format], test: impl AsyncFn(&mut Move)) {
    for from in [dir_pool(sandbox, "ext4").await, pool(sandbox, "btrfs").await] {
        for_pool(from, formats, &test).await;
    }
}

/// Like [`for_each`], from one pool.
async fn for_pool(from: Pool, formats: &[Format], test: &impl AsyncFn(&mut Move)) {
    let id = TemporaryId::new(100);
    let to = twin(&from).await;

    for format in
        formats.iter().filter(|format| from.driver == "btrfs" || **format == Format::Files)
    {
        let [original, copy] = [&from, &to].map(|pool| claim(pool, &volume("c1")));
        volumes::create_volume(&from, &original, Origin::Empty, id).await.unwrap();

        let mut moving = Move::new(&from, &to, &copy, *format);
        test(&mut moving).await;
        moving.end().await;

        original.discard(&from, id).await.unwrap();
        copy.discard(&to, id).await.unwrap();
    }
}

#[test]
fn later_rounds_contain_exactly_the_changes() {
    inside("rounds::later_rounds_contain_exactly_the_changes", |sandbox| async move {
        let outside = sandbox.scratch().join("outside");
        fs::create_dir(&outside).unwrap();

        let test = async |moving: &mut Move| {
            for (number, changes) in ROUNDS.into_iter().enumerate() {
                sh(&moving.root(moving.from), changes, &outside);
                assert_eq!(moving.round().await > 1 << 20, number == 0, "{changes}");
                moving.assert_same();
                assert!(is_empty(&outside));
            }
        };
        for_each(&sandbox, &ALL_FORMATS, test).await;
    });
}

#[test]
fn last_round_only_has_the_changed_blocks() {
    inside("rounds::last_round_only_has_the_changed_blocks", |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.change(CREATE_DISK);
            moving.round().await;

            moving.change(CHANGE_DISK);
            assert!(moving.last_round().await.unwrap() < 1100 << 10);
            moving.assert_same();
        };
        for_each(&sandbox, &[Format::Files, Format::Btrfs], test).await;
    });
}

#[test]
fn a_subvolume_that_appears_during_a_move_needs_no_full_copy() {
    let test = "rounds::a_subvolume_that_appears_during_a_move_needs_no_full_copy";
    inside(test, |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.change(CREATE_DISK);
            moving.round().await;

            moving.change("btrfs subvolume create nested; echo data >nested/file");
            assert!(moving.round().await < 100 << 10);
            moving.last_round().await.unwrap();
            moving.assert_same();
        };
        for_pool(pool(&sandbox, "btrfs").await, &[Format::Btrfs], &test).await;
    });
}

#[test]
fn only_reported_ranges_are_read() {
    inside("rounds::only_reported_ranges_are_read", |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.change(CREATE_DISK);
            moving.round().await;

            moving.change(CHANGE_DISK);
            moving.ranges.insert("disk".as_ref(), vec![5 << 20..6 << 20, 7..8]);
            let before = bytes_read();
            moving.last_round().await.unwrap();
            assert!(bytes_read() - before < 2 << 20);
            moving.assert_same();
        };
        for_each(&sandbox, &[Format::Files], test).await;
    });
}

#[test]
fn rounds_notice_writes_to_mapped_files() {
    inside("rounds::rounds_notice_writes_to_mapped_files", |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.change("head -c 1M /dev/urandom >mapped");
            let mut mapper = Mapper::start(&moving.root(moving.from).join("mapped"));
            for number in 0..3 {
                mapper.write(number);
                // A file that has just changed would be read again in any case.
                moving.change("sleep 0.05");
                moving.round().await;
            }

            mapper.write(3);
            mapper.stop();
            moving.last_round().await.unwrap();
            moving.assert_same();
        };
        for_pool(dir_pool(&sandbox, "tmpfs").await, &ALL_FORMATS, &test).await;
        for_each(&sandbox, &ALL_FORMATS, test).await;
    });
}

/// A direct write that has set the ctime can reach the disk after a round has read the file. The test writes to the disk
/// itself, because it cannot delay a write.
#[test]
fn rounds_notice_direct_writes_in_progress() {
    inside("rounds::rounds_notice_direct_writes_in_progress", |sandbox| async move {
        let complete_write = r"block=$(filefrag -v -b1024 table | awk '/^ *0:/ { print $4 + 0 }')
            echo late | dd of=$1 bs=1024 seek=$block conv=notrunc
            dd if=table iflag=nocache count=0
            head -c 4 table | grep late";

        let test = async |moving: &mut Move| {
            moving.change("head -c 1M /dev/urandom >table; sleep 0.05");
            let table = moving.root(moving.from).join("table");
            let flags = OFlags::RDWR | OFlags::DIRECT | OFlags::CLOEXEC;
            let writer = rustix::fs::open(table, flags, Mode::empty()).unwrap();
            moving.round().await;

            sh(&moving.root(moving.from), complete_write, &sandbox.scratch().join("ext4/disk"));
            drop(writer);
            moving.last_round().await.unwrap();
            moving.assert_same();
        };
        for_pool(dir_pool(&sandbox, "ext4").await, &ALL_FORMATS, &test).await;
    });
}

#[test]
fn missing_round_fails_the_move() {
    inside("rounds::missing_round_fails_the_move", |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.round().await;
            moving.change("echo data >lost; sleep 0.05");
            moving.send(Source::Ahead).await;

            let error = moving.last_round().await.unwrap_err().to_string();
            assert!(error.contains("did not arrive"), "{error}");
        };
        for_each(&sandbox, &ALL_FORMATS, test).await;
    });
}

#[test]
fn tree_that_is_too_large_to_compare_still_moves() {
    inside("rounds::tree_that_is_too_large_to_compare_still_moves", |sandbox| async move {
        let deepen = format!("rm one; echo 2 >two; mkdir -p {}", "d/".repeat(TREE_DEPTH_MAX));

        let test = async |moving: &mut Move| {
            for changes in ["echo 1 >one", &deepen, "rm -r d two; echo 3 >three"] {
                moving.change(changes);
                moving.round().await;
                moving.assert_same();
            }
        };
        for_each(&sandbox, &[Format::Files], test).await;
    });
}

#[test]
fn write_during_the_last_round_fails_the_move() {
    inside("rounds::write_during_the_last_round_fails_the_move", |sandbox| async move {
        let test = async |moving: &mut Move| {
            moving.change(CREATE_DISK);
            let root = moving.root(moving.from);
            let is_copy = moving.from.driver != "dir";
            let source = Source::Stopped(moving.copy.volume_name().clone());
            let capture = moving.series.next(source, false).await.unwrap();
            capture.fix().await.unwrap();

            let (to, mut from) = tokio::io::duplex(1 << 16);
            let disturb = async {
                from.read_exact(&mut vec![0; 1 << 20]).await.unwrap();
                sh(&root, CHANGE_DISK, &root);
                from.read_to_end(&mut Vec::new()).await.unwrap();
            };
            let (sent, ()) = tokio::join!(capture.send(to), disturb);
            assert_eq!(sent.is_ok(), is_copy, "{sent:?}");
        };
        for_each(&sandbox, &[Format::Files], test).await;
    });
}

#[test]
fn growing_file_gets_the_space_of_a_shrinking_one() {
    inside("rounds::growing_file_gets_the_space_of_a_shrinking_one", |sandbox| async move {
        let from = pool(&sandbox, "dir").await;
        let to = dir_pool(&sandbox, "tmpfs").await;
        sh(sandbox.scratch(), "mount -o remount,size=10M tmpfs/mount", &to.path());
        let [original, copy] = [&from, &to].map(|pool| claim(pool, &volume("c1")));
        volumes::create_volume(&from, &original, Origin::Empty, TemporaryId::new(9)).await.unwrap();

        let mut moving = Move::new(&from, &to, &copy, Format::Files);
        for changes in ["echo >a; head -c 6M /dev/urandom >z", "cat z >a; echo >z"] {
            moving.change(changes);
            moving.round().await;
            moving.assert_same();
        }
    });
}
