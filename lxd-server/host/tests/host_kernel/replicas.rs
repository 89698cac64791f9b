//! Tests of replicas between `dir` and `btrfs` pools.

use std::fs::{self, File};
use std::io::Cursor;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use base::id::{InstanceId, PointId, TemporaryId};
use host::storage::{self, Error, Pool, found, volumes};
use volumes::Origin;
use volumes::points::{self, Capture, Format, Source, Store};

use crate::contents::{AWKWARD, Fixture, kept, snapshot};
use crate::mapper::Mapper;
use crate::sandbox::{Sandbox, inside, sh};
use crate::transfer::{self, Sections, twin};
use crate::volumes::{claim, pool, take_snapshot, volume};

const INSTANCE: InstanceId = InstanceId::new(7);
const TEMPORARY: TemporaryId = TemporaryId::new(1);

/// The pools of the owner of the volume `c1` and of a holder.
#[derive(Clone, Copy)]
pub(crate) struct Link<'a> {
    pub(crate) from: &'a Pool,
    pub(crate) to: &'a Pool,
}

impl Link<'_> {
    async fn begin(self, source: Source, number: i64, base: Option<i64>) -> Capture {
        let accepted = store(self.to).best_format();
        store(self.from).begin(source, point(number), base.map(point), accepted).await.unwrap()
    }

    async fn record(self, number: i64, base: Option<i64>) -> Sections {
        record(self.begin(Source::Volume(volume("c1")), number, base).await).await
    }

    async fn deliver(self, sections: &Sections) -> Result<(), Error> {
        let holder = store(self.to);
        let point = sections[0].0.point;
        for (part, data) in sections {
            holder.receive(*part, Cursor::new(data.clone())).await?;
        }
        holder.seal(point).await?;
        holder.settle(point).await
    }

    /// Runs a round, and returns the bytes that were sent.
    pub(crate) async fn round(self, number: i64, base: Option<i64>) -> usize {
        let sections = self.record(number, base).await;
        assert_eq!(sections[0].0.base, base.map(point));
        self.deliver(&sections).await.unwrap();
        sections.iter().map(|(_, data)| data.len()).sum()
    }

    async fn is_unchanged(self, base: i64) -> bool {
        store(self.from).is_unchanged(&volume("c1"), point(base)).await.unwrap()
    }

    pub(crate) fn replica(self, number: i64) -> PathBuf {
        self.to.path().join(format!(".replicas/{INSTANCE}/root")).join(number.to_string())
    }

    fn assert_same(self, number: i64) {
        let original = volume("c1").path(&self.from.path());
        sh(&format!("diff -r {} {}", original.display(), self.replica(number).display()));
    }

    pub(crate) async fn clear(self) {
        for pool in [self.from, self.to] {
            points::delete(pool, INSTANCE, &[]).await.unwrap();
            assert_eq!(points::instances(pool).await.unwrap(), []);
        }
    }
}

fn store(pool: &Pool) -> Store {
    Store::new(pool, INSTANCE, &volume("c1"))
}

fn point(number: i64) -> PointId {
    PointId::new(number)
}

async fn record(mut capture: Capture) -> Sections {
    let sections = transfer::record(&mut capture).await.unwrap();
    capture.finish().await.unwrap();
    sections
}

/// Creates the volume `c1` with the file `large` of one MiB.
async fn create(pool: &Pool) -> PathBuf {
    let claim = claim(pool, &volume("c1"));
    let path = volumes::create_volume(pool, &claim, Origin::Empty, TEMPORARY).await.unwrap();
    fs::write(path.join("large"), vec![1; 1 << 20]).unwrap();
    path
}

/// Returns two `dir` pools and two `btrfs` pools.
async fn pools(sandbox: &Sandbox) -> [Pool; 4] {
    let [dir, btrfs] = [pool(sandbox, "dir").await, pool(sandbox, "btrfs").await];
    let [dir2, btrfs2] = [twin(&dir).await, twin(&btrfs).await];
    [dir, dir2, btrfs, btrfs2]
}

fn patch(path: &Path, data: &[u8]) {
    File::options().write(true).open(path).unwrap().write_all_at(data, 0).unwrap();
}

#[test]
fn replicas_keep_everything_between_all_pools() {
    inside("replicas::replicas_keep_everything_between_all_pools", |sandbox| async move {
        let [dir, dir2, btrfs, btrfs2] = &pools(&sandbox).await;
        for (from, to) in [(dir, dir2), (dir, btrfs2), (btrfs, dir2), (btrfs, btrfs2)] {
            let link = Link { from, to };
            let original = claim(from, &volume("c1"));
            let fixture = Fixture::new(&sandbox, from, volume("c1")).await;
            let root = fixture.root();
            let kept = kept(from, to);
            UnixListener::bind(root.join("rootfs/socket")).unwrap();
            sh(&format!("chown 5:6 {}", root.display()));
            assert!(link.begin(Source::Volume(volume("c1")), 1, None).await.needs_pause());
            link.round(1, None).await;
            fixture.compare(kept, &root, &link.replica(1));
            assert!(link.is_unchanged(1).await);
            fixture.run("change", &root);
            assert!(!link.is_unchanged(1).await);
            link.round(2, Some(1)).await;
            assert!(link.round(3, Some(2)).await < 1000);
            let source = Source::Snapshot(volume("c1"), AWKWARD.to_owned());
            link.deliver(&record(link.begin(source, 4, Some(3)).await).await).await.unwrap();

            let copy = claim(to, &volume("c2"));
            store(to).activate(point(4), &copy, Some(AWKWARD)).await.unwrap();
            store(to).activate(point(3), &copy, None).await.unwrap();
            link.clear().await;
            let path = volume("c2").path(&to.path());
            fixture.compare(kept, &root, &path);
            fixture.compare(kept, &snapshot(from, &volume("c1")), &snapshot(to, &volume("c2")));
            let top = |path: &Path| sh(&format!("stat --format=%a:%u:%g:%y {}", path.display()));
            assert_eq!(top(&path), top(&root));
            copy.discard(to, TEMPORARY).await.unwrap();
            original.discard(from, TEMPORARY).await.unwrap();
        }
    });
}

#[test]
fn native_points_are_bases_in_both_directions() {
    inside("replicas::native_points_are_bases_in_both_directions", |sandbox| async move {
        let [_, _, from, to] = &pools(&sandbox).await;
        let link = Link { from, to };
        let root = create(from).await;
        let capture = link.begin(Source::Volume(volume("c1")), 1, None).await;
        assert_eq!((capture.header.format, capture.wants_live_pass()), (Format::Btrfs, false));
        assert!(!capture.needs_pause() && link.round(1, None).await > 1 << 20);
        take_snapshot(from, &volume("c1"), "s1").await;
        fs::write(root.join("new"), "data").unwrap();
        assert!(link.round(2, Some(1)).await < 2000);
        // Two holders can receive a snapshot at the same time.
        let source = Source::Snapshot(volume("c1"), "s1".to_owned());
        let mut other = link.begin(source.clone(), 9, Some(2)).await;
        other.fix().await.unwrap();
        link.deliver(&record(link.begin(source, 9, Some(2)).await).await).await.unwrap();
        assert!(link.replica(9).join("large").exists() && !link.replica(9).join("new").exists());
        assert!(transfer::section(&mut other).await.unwrap().1.len() < 2000);
        other.finish().await.unwrap();
        assert_eq!(store(from).points().unwrap(), [point(1), point(2)]);

        store(to).activate(point(2), &claim(to, &volume("c1")), None).await.unwrap();
        let back = Link { from: to, to: from };
        let moved = volume("c1").path(&to.path());
        sh(&format!("cp --reflink=always {0}/large {0}/clone", moved.display()));
        assert!(store(to).can_send_from(point(2)) && back.round(3, Some(2)).await < 2000);
        back.assert_same(3);
        // The former owner sends its newer data.
        fs::write(root.join("lost"), "data").unwrap();
        assert!(link.round(4, Some(2)).await < 2000);
        link.assert_same(4);
        link.clear().await;
    });
}

#[test]
fn restores_and_new_subvolumes_are_changes() {
    inside("replicas::restores_and_new_subvolumes_are_changes", |sandbox| async move {
        let [_, _, from, to] = &pools(&sandbox).await;
        let link = Link { from, to };
        let root = create(from).await;
        take_snapshot(from, &volume("c1"), "s1").await;
        link.round(1, None).await;
        assert!(link.is_unchanged(1).await);
        volumes::replace_volume(from, &volume("c1"), "s1", None, None, TEMPORARY).await.unwrap();
        assert!(!link.is_unchanged(1).await);
        link.round(2, Some(1)).await;
        assert!(link.is_unchanged(2).await);

        let mut late = link.begin(Source::Volume(volume("c1")), 3, Some(2)).await;
        sh(&format!("btrfs subvolume create {}/nested", root.display()));
        assert!(matches!(transfer::record(&mut late).await, Err(Error::NestedSubvolume(_))));
        assert!(!store(from).can_send_from(point(3)));
        assert!(!link.is_unchanged(2).await);
        let sections = link.record(4, Some(2)).await;
        assert_eq!((sections[0].0.format, sections[0].0.base), (Format::Files, None));
        link.deliver(&sections).await.unwrap();
        assert!(link.is_unchanged(4).await);
        fs::write(root.join("nested/file"), "data").unwrap();
        assert!(!link.is_unchanged(4).await);
        link.round(5, Some(4)).await;
        link.assert_same(5);
    });
}

#[test]
fn writes_to_mapped_files_are_replicated() {
    inside("replicas::writes_to_mapped_files_are_replicated", |sandbox| async move {
        let [dir, dir2, btrfs, btrfs2] = &pools(&sandbox).await;
        let roots = [create(dir).await, create(btrfs).await];
        for (from, to, root) in [(dir, dir2, 0), (btrfs, dir2, 1), (btrfs, btrfs2, 1)] {
            let link = Link { from, to };
            let mut mapper = Mapper::start(&roots[root].join("large"));
            for number in 1..5u8 {
                mapper.write(number);
                let base = i64::from(number) - 1;
                let number = i64::from(number);
                assert!(!link.is_unchanged(base).await);
                link.round(number, Some(base).filter(|base| *base > 0)).await;
                link.assert_same(number);
            }
            mapper.stop();
            link.clear().await;
        }
    });
}

#[test]
fn failed_rounds_keep_the_last_point() {
    inside("replicas::failed_rounds_keep_the_last_point", |sandbox| async move {
        let [dir, dir2, btrfs, btrfs2] = &pools(&sandbox).await;
        // The pool moves to a small disk, together with its identity.
        let path = dir2.path().display().to_string();
        let saved = sandbox.scratch().join("saved").display().to_string();
        sh(&format!("cp -a {path} {saved}"));
        sh(&format!("mount -t tmpfs -o size=20M tmpfs {path}"));
        sh(&format!("cp -a {saved}/. {path}"));
        storage::start(dir2).await.unwrap();
        let roots = [create(dir).await, create(btrfs).await];
        for (from, to, root) in [(dir, dir2, 0), (dir, btrfs2, 0), (btrfs, btrfs2, 1)] {
            let link = Link { from, to };
            let root = &roots[root];
            link.round(1, None).await;
            fs::write(root.join("new"), vec![2; 12 << 20]).unwrap();
            let sections = link.record(2, Some(1)).await;
            let (part, data) = &sections[0];
            for length in [0, 3, data.len() / 2, data.len() - 1] {
                let cut = link.deliver(&vec![(*part, data[..length].to_vec())]).await;
                assert!(matches!(cut, Err(Error::Interrupted)), "{cut:?}");
                assert_eq!(store(to).points().unwrap(), [point(1)]);
            }
            // The `dir` pool has room for the journal, but not for applying it.
            let filler = to.path().join("filler");
            if to.driver == "btrfs" {
                let free = storage::resources(to).await.unwrap().space_available;
                sh(&format!("fallocate --length {} {}", free - (6 << 20), filler.display()));
            }
            let full = format!("{:?}", link.deliver(&sections).await.unwrap_err());
            assert!(full.contains("StorageFull") || full.contains("No space"), "{full}");
            let _ = fs::remove_file(filler);
            store(to).prune(&[point(1)], &[point(1), point(2)]).await.unwrap();
            sh(&format!("sync --file-system {}", to.path().display()));
            fs::remove_file(root.join("new")).unwrap();
            link.assert_same(1);

            patch(&root.join("large"), to.driver.as_bytes());
            link.round(3, Some(1)).await;
            link.assert_same(3);
            store(to).prune(&[], &[point(3)]).await.unwrap();
            let lost = link.deliver(&link.record(4, Some(3)).await).await;
            assert!(matches!(lost, Err(Error::NoBase)), "{lost:?}");
            link.clear().await;
        }
    });
}

#[test]
fn base_with_another_uuid_is_reported() {
    inside("replicas::base_with_another_uuid_is_reported", |sandbox| async move {
        let [_, _, from, to] = &pools(&sandbox).await;
        let link = Link { from, to };
        create(from).await;
        link.round(1, None).await;
        link.record(2, Some(1)).await;
        fs::rename(link.replica(1), link.replica(2)).unwrap();
        let other = link.deliver(&link.record(3, Some(2)).await).await;
        assert!(matches!(other, Err(Error::NoBase)), "{other:?}");
    });
}

#[test]
fn pools_in_directories_are_deleted_with_their_replicas() {
    inside(
        "replicas::pools_in_directories_are_deleted_with_their_replicas",
        |sandbox| async move {
            let whole = pool(&sandbox, "btrfs").await;
            let outer = sandbox.scratch().join("outer");
            let image = outer.with_extension("img").display().to_string();
            sh(&format!("truncate --size 200M {image}"));
            sh(&format!("mkfs.btrfs --quiet {image}"));
            sh(&format!("mount --mkdir -o loop {image} {}", outer.display()));
            for driver in ["dir", "btrfs"] {
                let source = outer.join(driver);
                fs::create_dir(&source).unwrap();
                let config = [("source".to_owned(), source.display().to_string())].into();
                let name = "inner".parse().unwrap();
                let driver = driver.to_owned();
                let inner = Pool { name, driver, config, root: sandbox.root() };
                storage::create(&inner).await.unwrap();
                assert_eq!(store(&inner).best_format(), Format::Files);
                for (from, to, first) in [(&inner, &whole, 1), (&whole, &inner, 3)] {
                    let link = Link { from, to };
                    let original = claim(from, &volume("c1"));
                    let root = create(from).await;
                    link.round(first, None).await;
                    patch(&root.join("large"), b"changed");
                    assert!(link.round(first + 1, Some(first)).await < 100_000);
                    link.assert_same(first + 1);
                    original.discard(from, TEMPORARY).await.unwrap();
                }
                assert!(found::volumes(&inner).await.unwrap().is_empty());
                assert_eq!(found::endangered(&inner).await, None);
                storage::delete(&inner).await.unwrap();
                fs::remove_dir(source).unwrap();
                points::delete(&whole, INSTANCE, &[]).await.unwrap();
            }
        },
    );
}
