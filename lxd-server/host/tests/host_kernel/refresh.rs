//! Tests of the files that repeated refreshes read.

use std::fs;
use std::path::PathBuf;

use base::id::{SnapshotId, TemporaryId};
use host::storage::{Pool, volumes};
use volumes::points::{Format, Staging, keeping_cache};
use volumes::{Claim, Exchange, Limits, Origin, temporary};

use crate::mapper::Mapper;
use crate::sandbox::{Sandbox, inside, run};
use crate::transfer::{Sections, contents, present_files, receive, send, sh, twin};
use crate::volumes::{claim, is_empty, pool, take_snapshot, volume};

const ID: TemporaryId = TemporaryId::new(10);
/// Changes some bytes of the file `a`, and keeps its size and mtime.
const HIDDEN_CHANGE: &str =
    "touch -r a t; printf $$ | dd of=a bs=1M seek=2 conv=notrunc; touch -r t a; rm t";

/// The volume `c1` with files of 4 and 16 MiB, and its copy in another pool.
struct Pair {
    from: Pool,
    to: Pool,
    original: PathBuf,
    copy: PathBuf,
    /// Whether the receiver checks the stream as that of another cluster.
    is_foreign: bool,
}

impl Pair {
    async fn new(from: Pool, to: Pool, is_foreign: bool) -> Self {
        let create = async |pool| {
            let claim = claim(pool, &volume("c1"));
            volumes::create_volume(pool, &claim, Origin::Empty, ID).await.unwrap()
        };
        let original = create(&from).await;
        let copy = create(&to).await;
        let pair = Self { from, to, original, copy, is_foreign };
        // The checks of another cluster's data give the volume of an instance this mode.
        pair.change("chmod 100 .; head -c 4M /dev/urandom >a; head -c 16M /dev/urandom >b");
        pair.refresh(&[]).await;
        pair
    }

    fn change(&self, line: &str) {
        sh(&self.original, line, &self.original);
    }

    /// Receives new snapshots and then the files, and returns their temporary names. `meanwhile` gets the last section
    /// before it arrives.
    async fn receive(
        &self,
        snapshots: &[&str],
        meanwhile: impl FnOnce(&mut Vec<u8>),
    ) -> Result<Vec<String>, String> {
        let Self { from, to, .. } = self;
        // The checksums of a file are only kept once the clock of the file system has advanced.
        run("sleep", &["0.05"]);
        let parts = snapshots.iter().map(|name| Some((*name).to_owned())).chain([None]);
        let name = volume("c1");
        let parts = Vec::from_iter(parts);
        let names = Vec::from_iter(parts.iter().map(|_| temporary(SnapshotId::random())));
        let claim = Claim::snapshots(to, &name, &names).unwrap();
        let received = Vec::from_iter(names.iter().cloned().map(Some));
        let mut staging = match self.is_foreign {
            true => Staging::foreign(to, &claim, &received, Limits::default()).await.unwrap(),
            false => Staging::new(to, &claim, &received).unwrap(),
        };

        let present = present_files(&mut staging).await;
        let mut points: Vec<Sections> = send(from, &name, &parts, Format::Files, present).await;
        meanwhile(&mut points.iter_mut().flatten().last().unwrap().1);
        let received = receive(staging, &points).await;
        if received.is_err() {
            claim.discard(to, ID).await.unwrap();
        }
        received.map(|()| names).map_err(|error| error.to_string())
    }

    /// Refreshes the copy with these new snapshots. Returns the data that was read, in units of the smaller file.
    async fn refresh(&self, snapshots: &[&str]) -> u64 {
        let to = &self.to;
        let name = volume("c1");
        let before = bytes_read();
        let mut names = self.receive(snapshots, |_| ()).await.unwrap();
        let files = names.pop().unwrap();
        let replace = async {
            let exchange = Exchange::of(to, &name, &files, None);
            volumes::replace_volume(to, &name, &files, None, exchange, ID).await.unwrap();
            volumes::delete_snapshot(to, &name, &files, ID).await.unwrap();
        };
        Box::pin(keeping_cache(to, &name, replace)).await;
        for (old, new) in names.iter().zip(snapshots) {
            volumes::rename_snapshot(to, &name, old, new).await.unwrap();
        }
        let read = bytes_read() - before;
        assert_eq!(contents(&self.copy), contents(&self.original));
        read / (4 << 20)
    }
}

/// Returns the bytes that this process and its ended children have read.
pub(crate) fn bytes_read() -> u64 {
    let counters = fs::read_to_string("/proc/self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

/// Creates a `dir` pool in a new file system, because that of the temporary directory is unknown.
pub(crate) async fn dir_pool(sandbox: &Sandbox, file_system: &str) -> Pool {
    let script = match file_system {
        "ext4" => "truncate -s 200M disk; mkfs.ext4 -q disk; mount -o loop disk mount",
        _ => "mount -t tmpfs tmpfs mount",
    };
    let folder = sandbox.scratch().join(file_system);
    fs::create_dir_all(folder.join("mount")).unwrap();
    sh(&folder, &format!("{script}; mkdir mount/pool"), &folder);
    let config = [("source".to_owned(), folder.join("mount/pool").display().to_string())].into();
    let name = file_system.parse().unwrap();
    let driver = "dir".to_owned();
    let pool = Pool { name, driver, config, root: sandbox.root() };
    host::storage::create(&pool).await.unwrap();
    pool
}

async fn later_refreshes_only_read_changed_files(sandbox: Sandbox, is_foreign: bool) {
    let to = pool(&sandbox, "btrfs").await;
    for from in [dir_pool(&sandbox, "ext4").await, twin(&to).await] {
        let pair = Pair::new(from, to.clone(), is_foreign).await;
        assert_eq!(pair.refresh(&[]).await, 5, "the receiver reads everything once");
        assert_eq!(pair.refresh(&[]).await, 0);
        pair.change(HIDDEN_CHANGE);
        assert_eq!(pair.refresh(&[]).await, 1, "the sender reads the changed file");
        assert_eq!(pair.refresh(&[]).await, 1, "the receiver reads the patched file");
        sh(&pair.copy, HIDDEN_CHANGE, &pair.copy);
        assert_eq!(pair.refresh(&[]).await, 1, "the receiver reads its own change");
        pair.refresh(&[]).await;

        let cache = pair.from.path().join(".checksums/containers");
        sh(&cache, "printf damage | dd of=c1 bs=1 seek=200 conv=notrunc", &cache);
        assert_eq!(pair.refresh(&[]).await, 5);

        // The volume returns to older files.
        let name = volume("c1");
        take_snapshot(&pair.from, &name, "s1").await;
        pair.change(HIDDEN_CHANGE);
        pair.refresh(&["s1"]).await;
        let snapshot = |pool: &Pool| contents(&name.snapshots_path(&pool.path()).join("s1"));
        assert_eq!(snapshot(&pair.to), snapshot(&pair.from));
        volumes::replace_volume(&pair.from, &name, "s1", None, None, ID).await.unwrap();
        pair.refresh(&[]).await;

        for pool in [&pair.from, &pair.to] {
            volumes::delete_snapshots(pool, &name, ID).await.unwrap();
            volumes::delete_volume(pool, &name, ID).await.unwrap();
            assert!(is_empty(&pool.path().join(".checksums/containers")));
        }
    }
}

async fn refreshes_of_directories_only_read_changed_files(sandbox: Sandbox, is_foreign: bool) {
    let pair =
        Pair::new(pool(&sandbox, "btrfs").await, dir_pool(&sandbox, "ext4").await, is_foreign)
            .await;
    pair.change("mkdir d; ln a d/link");
    pair.refresh(&[]).await;
    pair.refresh(&[]).await;
    assert_eq!(pair.refresh(&[]).await, 0);
    pair.change(HIDDEN_CHANGE);
    assert_eq!(pair.refresh(&[]).await, 2, "the changed file is read and copied");
    assert_eq!(pair.refresh(&[]).await, 1, "the receiver reads the patched file");
    sh(&pair.copy, HIDDEN_CHANGE, &pair.copy);
    assert_eq!(pair.refresh(&[]).await, 2, "the receiver reads and copies its own change");
    pair.refresh(&[]).await;

    let name = volume("c1");
    for snapshot in ["s1", "s2"] {
        take_snapshot(&pair.from, &name, snapshot).await;
        pair.change(HIDDEN_CHANGE);
    }
    pair.refresh(&["s1", "s2"]).await;
    assert_eq!(pair.refresh(&[]).await, 1, "new snapshots do not invalidate the cache");
    sh(&pair.copy, "echo >>a; echo >>b", &pair.copy);
    let snapshots = |pool: &Pool| {
        ["s1", "s2"].map(|snapshot| contents(&name.snapshots_path(&pool.path()).join(snapshot)))
    };
    assert_eq!(snapshots(&pair.to), snapshots(&pair.from));
    assert!(is_empty(&pair.to.path().join(".new")));
}

async fn failed_refreshes_leave_directories_unchanged(sandbox: Sandbox, is_foreign: bool) {
    let pair =
        Pair::new(pool(&sandbox, "btrfs").await, dir_pool(&sandbox, "ext4").await, is_foreign)
            .await;
    pair.change("mkdir rootfs; ln a rootfs/link; echo old >c");
    pair.refresh(&[]).await;
    pair.change(&format!("{HIDDEN_CHANGE}; touch b; chmod 640 b; echo new >c"));
    let before = contents(&pair.copy);
    let failed = pair.receive(&[], |data| data.truncate(data.len() - 1)).await;
    assert_eq!(failed.unwrap_err(), "The data did not arrive completely");
    assert_eq!(contents(&pair.copy), before);

    for change in ["echo >>b", "chmod 600 b", "chown 3 b"] {
        let failed = pair.receive(&[], |_| drop(sh(&pair.copy, change, &pair.copy))).await;
        assert!(failed.unwrap_err().contains("/b"), "{change}");
        pair.refresh(&[]).await;
    }
    assert!(is_empty(&pair.to.path().join(".new")));
}

async fn refreshes_of_directories_are_completed_after_a_crash(sandbox: Sandbox, is_foreign: bool) {
    let pair =
        Pair::new(pool(&sandbox, "btrfs").await, dir_pool(&sandbox, "ext4").await, is_foreign)
            .await;
    pair.change("setfattr --name=user.a --value=b a");
    pair.refresh(&[]).await;
    pair.change(HIDDEN_CHANGE);
    let name = volume("c1");
    let files = pair.receive(&[], |_| ()).await.unwrap().remove(0);
    // The daemon ends after the exchange, before the snapshot is deleted.
    let exchange = Exchange::of(&pair.to, &name, &files, None);
    for _ in 0..2 {
        volumes::replace_volume(&pair.to, &name, &files, None, exchange, ID).await.unwrap();
    }
    volumes::delete_snapshot(&pair.to, &name, &files, ID).await.unwrap();
    assert_eq!(contents(&pair.copy), contents(&pair.original));
}

async fn refreshes_notice_writes_to_mapped_files(sandbox: Sandbox, is_foreign: bool) {
    let to = pool(&sandbox, "btrfs").await;
    let [ext4, tmpfs] = [dir_pool(&sandbox, "ext4").await, dir_pool(&sandbox, "tmpfs").await];
    for from in [ext4, tmpfs, twin(&to).await] {
        let pair = Pair::new(from, to.clone(), is_foreign).await;
        let mut mapper = Mapper::start(&pair.original.join("a"));
        for round in 0..3 {
            mapper.write(round);
            pair.refresh(&[]).await;
        }
        mapper.stop();
        volumes::delete_volume(&to, &volume("c1"), ID).await.unwrap();
    }
}

/// Runs each function as a test with a sender in the cluster, and with one outside of it.
macro_rules! with_both_senders {
    ($($test:ident),+) => {$(
        mod $test {
            use super::*;

            #[test]
            fn member() {
                let name = concat!("refresh::", stringify!($test), "::member");
                inside(name, |sandbox| $test(sandbox, false));
            }

            #[test]
            fn foreign() {
                let name = concat!("refresh::", stringify!($test), "::foreign");
                inside(name, |sandbox| $test(sandbox, true));
            }
        }
    )+};
}

with_both_senders!(
    later_refreshes_only_read_changed_files,
    refreshes_of_directories_only_read_changed_files,
    failed_refreshes_leave_directories_unchanged,
    refreshes_of_directories_are_completed_after_a_crash,
    refreshes_notice_writes_to_mapped_files
);
