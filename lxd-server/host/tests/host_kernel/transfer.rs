//! Tests of volumes that are sent to other pools.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use base::id::TemporaryId;
use base::limits::TREE_DEPTH_MAX;
use host::storage::{Error, Pool, volumes};
use volumes::points::{Capture, Description, Format, SectionHeader, Series, Source, Staging};
use volumes::{Claim, Origin, Quota, Volume};

use crate::images::{describe, unified};
use crate::refresh::dir_pool;
use crate::sandbox::{Sandbox, inside, run};
use crate::volumes::{IMAGE, claim, is_empty, pool, take_snapshot, volume};

/// An access control list that allows the user 1234 to read.
const ACL: &str = "--value=0x0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000500ffffffff";

/// The sections of a point.
pub(crate) type Sections = Vec<(SectionHeader, Vec<u8>)>;

/// Takes the steps of a round, without a pause.
pub(crate) async fn record(capture: &mut Capture) -> Result<Sections, Error> {
    let mut sections = Vec::new();
    while capture.wants_live_pass() {
        sections.push(section(capture).await?);
    }

    capture.prepare().await?;
    Box::pin(capture.fix()).await?;
    while capture.is_fixed() {
        sections.push(section(capture).await?);
    }

    sections.retain(|(_, data)| !data.is_empty());
    Ok(sections)
}

pub(crate) async fn section(capture: &mut Capture) -> Result<(SectionHeader, Vec<u8>), Error> {
    let header = capture.header;
    let mut data = Vec::new();
    capture.send(&mut data).await.map(|()| (header, data))
}

/// Returns the points of these snapshots of a stopped volume, and for `None` that of the volume.
pub(crate) async fn send(
    pool: &Pool,
    volume: &Volume,
    parts: &[Option<String>],
    accepted: Format,
    present: Description,
) -> Vec<Sections> {
    let mut series = Series::new(pool, volume, accepted, present);
    let mut points = Vec::new();

    for (number, part) in (1..).zip(parts) {
        let source = match part {
            Some(snapshot) => Source::Snapshot(volume.clone(), snapshot.clone()),
            None => Source::Stopped(volume.clone()),
        };
        let capture = series.next(source, number == parts.len()).await.unwrap();
        points.push(record(capture).await.unwrap());
    }

    series.delete().await.unwrap();
    points
}

pub(crate) async fn stage(staging: &mut Staging<'_>, points: &[Sections]) -> Result<(), Error> {
    for sections in points {
        for (header, data) in sections {
            Box::pin(staging.receive(*header, &data[..])).await?;
        }
        Box::pin(staging.complete()).await?;
    }
    Ok(())
}

/// Stages points, activates the last one, and ends the transfer.
pub(crate) async fn receive(mut staging: Staging<'_>, points: &[Sections]) -> Result<(), Error> {
    let received = match stage(&mut staging, points).await {
        Ok(()) => Box::pin(staging.activate()).await,
        failed => failed,
    };
    staging.delete().await.unwrap();
    received
}

/// Describes the present files as a sender gets them.
pub(crate) async fn present_files(staging: &mut Staging<'_>) -> Description {
    Description::decode(&Box::pin(staging.describe()).await.unwrap().encode()).unwrap()
}

pub(crate) fn bytes(points: &[Sections]) -> usize {
    points.iter().flatten().map(|(_, data)| data.len()).sum()
}

/// Sends the snapshot `s1` and the volume `c1`. Only the first `limit` bytes of each section arrive.
async fn transfer(from: &Pool, to: &Pool, limit: usize) -> Result<(), String> {
    let parts = [Some("s1".to_owned()), None];
    let copy = claim(to, &volume("c2"));
    let staging = Staging::new(to, &copy, &parts).unwrap();

    let format = staging.best_format();
    let mut points = send(from, &volume("c1"), &parts, format, Description::default()).await;
    points.iter_mut().flatten().for_each(|(_, data)| data.truncate(limit));
    receive(staging, &points).await.map_err(|error| error.to_string())
}

#[test]
fn volumes_keep_their_contents_between_all_pools() {
    inside("transfer::volumes_keep_their_contents_between_all_pools", |sandbox| async move {
        let files = unified(&sandbox);
        let mut pools = Vec::new();
        for driver in ["dir", "btrfs"] {
            let pool = pool(&sandbox, driver).await;
            volumes::unpack_image(&pool, &files, IMAGE, Quota::default(), TemporaryId::new(1))
                .await
                .unwrap();
            let root = volumes::create_volume(
                &pool,
                &claim(&pool, &volume("c1")),
                Origin::Image(IMAGE),
                TemporaryId::new(2),
            )
            .await
            .unwrap();
            take_snapshot(&pool, &volume("c1"), "s1").await;
            let root = root.join("rootfs");
            let path = |name: &str| root.join(name).display().to_string();
            run("truncate", &["--size=100M", &path("holes")]);
            run("setfattr", &["--name=system.posix_acl_access", ACL, &path("etc")]);
            pools.push(pool);
        }
        for from in &pools {
            for to in &pools {
                // A pool does not send to itself, but other members have pools of the same driver.
                let to = if from.name == to.name { twin(to).await } else { to.clone() };
                let context = format!("{} to {}", from.name, to.name);
                let error = transfer(from, &to, 500).await.unwrap_err();
                assert!(error == "The data did not arrive completely", "{context}: {error}");
                volumes::delete_snapshots(&to, &volume("c2"), TemporaryId::new(4)).await.unwrap();
                assert!(is_empty(&to.path().join(".new")) && is_empty(&from.path().join(".new")));

                transfer(from, &to, usize::MAX).await.unwrap();
                let [old, new] = [(from, "c1"), (&to, "c2")].map(|(pool, name)| {
                    let volume = pool.path().join("containers").join(name).join("rootfs");
                    let snapshot = pool.path().join("containers-snapshots").join(name).join("s1");
                    (describe(&volume), describe(&snapshot))
                });
                assert_eq!(new, old, "{context}");
                assert!(new.0.contains("system.posix_acl_access"));
                let holes = fs::metadata(to.path().join("containers/c2/rootfs/holes")).unwrap();
                assert!(holes.len() == 100 << 20 && holes.blocks() < 100, "{context}");
                volumes::delete_snapshots(&to, &volume("c2"), TemporaryId::new(4)).await.unwrap();
                volumes::delete_volume(&to, &volume("c2"), TemporaryId::new(4)).await.unwrap();
                assert!(is_empty(&to.path().join(".new")) && is_empty(&from.path().join(".new")));
            }
        }
    });
}

/// Changes of a volume before each round. `$1` is a directory outside of it.
pub(crate) const ROUNDS: [&str; 4] = [
    "mkdir -p a/b one two gone/deep; head -c 3M /dev/urandom >a/b/large; echo 1 >one/f; echo 2 >two/f; \
     echo old >same; echo x >one/linked; ln one/linked linked; touch gone/deep/f file '*' 'same ' 'a\nsame'; \
     ln -s \"$1\" escape; setfattr --name=user.old a; sleep 0.05",
    "mv one tmp; mv two one; mv tmp two; touch --reference=same time; echo new >same; \
     touch --reference=time same; rm -r gone file escape; mkdir file escape; touch escape/f gone; \
     setfattr --remove=user.old a; chown 5 a/b",
    "rm -r one; ln -s \"$1\" one; ln same again; chmod 4700 '*'",
    "true",
];

/// Changes of large files.
const PATCHES: [&str; 8] = [
    "head -c 8M /dev/urandom >large; chmod 4755 large; ln large link; sleep 0.05; echo >new",
    "touch -r large t; echo x | dd of=large bs=1M seek=2 conv=notrunc; touch -r t large; sleep 0.05; echo >new",
    "fallocate --punch-hole --offset 3M --length 2M large",
    "truncate --size 6M large; truncate --size 20M large; echo end >>large",
    "truncate --size 2100000 large",
    "touch --date '1960-01-01 00:00:00.5' large",
    "cp -a large link2; mv link2 link",
    "setfattr --name=user.a --value=b large; chown 3 link",
];

#[test]
fn a_refresh_sends_exactly_the_changed_blocks() {
    inside("transfer::a_refresh_sends_exactly_the_changed_blocks", check_refreshes);
}

/// Checks the whole MiB that are sent for each of the [`PATCHES`].
async fn check_refreshes(sandbox: Sandbox) {
    let expected = [8, 0, 0, 0, 0, 0, 4, 0];
    let name = volume("c1");
    let outside = sandbox.scratch().join("outside");
    fs::create_dir(&outside).unwrap();
    let [dir, btrfs] = [pool(&sandbox, "dir").await, pool(&sandbox, "btrfs").await];
    for (from, to) in [(&dir, &btrfs), (&btrfs, &dir)] {
        let original =
            volumes::create_volume(from, &claim(from, &name), Origin::Empty, TemporaryId::new(1))
                .await
                .unwrap();
        let copy =
            volumes::create_volume(to, &claim(to, &name), Origin::Empty, TemporaryId::new(1))
                .await
                .unwrap();
        let snapshot = |pool: &Pool, part: &str| name.snapshots_path(&pool.path()).join(part);
        let mut parts = Vec::new();
        let mut total = 0;
        for (changes, blocks) in
            ROUNDS.into_iter().zip([3, 0, 0, 0]).chain(PATCHES.into_iter().zip(expected))
        {
            sh(&original, changes, &outside);
            // The copy was used in the meantime.
            sh(&copy, "echo own >same; touch own; rm -rf two; ln -s \"$1\" two", &outside);
            let part = parts.len().to_string();
            take_snapshot(from, &name, &part).await;
            assert_eq!(refresh(from, to, &[Some(part.clone())]).await >> 20, blocks, "{changes}");
            volumes::replace_volume(to, &name, &part, None, None, TemporaryId::new(3))
                .await
                .unwrap();
            assert_eq!(contents(&copy), contents(&original), "{changes}");
            volumes::delete_snapshots(to, &name, TemporaryId::new(4)).await.unwrap();
            parts.push(Some(part));
            total += blocks;
        }
        // In one stream, each snapshot is the base of the next one.
        sh(&copy, "rm -r a", &outside);
        assert_eq!(refresh(from, to, &parts).await >> 20, total);
        for part in parts.iter().flatten() {
            assert_eq!(contents(&snapshot(to, part)), contents(&snapshot(from, part)), "{part}");
        }
        for pool in [from, to] {
            volumes::delete_snapshots(pool, &name, TemporaryId::new(4)).await.unwrap();
            volumes::delete_volume(pool, &name, TemporaryId::new(4)).await.unwrap();
            assert!(is_empty(&outside) && is_empty(&pool.path().join(".new")));
        }
    }
}

/// Adds snapshots of `c1` to its copy, and returns the length of the stream.
async fn refresh(from: &Pool, to: &Pool, parts: &[Option<String>]) -> usize {
    let name = volume("c1");
    let claim = Claim::snapshots(to, &name, parts.iter().flatten()).unwrap();
    let mut staging = Staging::new(to, &claim, parts).unwrap();

    let points = send(from, &name, parts, Format::Files, present_files(&mut staging).await).await;
    receive(staging, &points).await.unwrap();
    bytes(&points)
}

#[test]
fn a_volume_in_use_is_sent_ahead_of_its_last_changes() {
    inside("transfer::a_volume_in_use_is_sent_ahead_of_its_last_changes", |sandbox| async move {
        let id = TemporaryId::new(10);
        let name = volume("c1");
        let from = dir_pool(&sandbox, "ext4").await;
        let to = pool(&sandbox, "dir").await;
        let root = volumes::create_volume(&from, &claim(&from, &name), Origin::Empty, id).await;
        let root = root.unwrap();
        sh(&root, "head -c 8M /dev/urandom >large; echo >gone", &root);

        let mut series = Series::new(&from, &name, Format::Files, Description::default());
        let capture = series.next(Source::Volume(name.clone()), true).await.unwrap();
        let mut sections = vec![section(capture).await.unwrap()];

        sh(&root, "echo x | dd of=large bs=1M seek=2 conv=notrunc; rm gone; echo >new", &root);
        sections.extend(record(capture).await.unwrap());
        let [ahead, last] = [0, 1].map(|number| sections[number].1.len());
        assert!(ahead > 8 << 20 && last < 100 << 10, "{ahead}, {last}");

        let copy = claim(&to, &name);
        receive(Staging::new(&to, &copy, &[None]).unwrap(), &[sections]).await.unwrap();
        assert_eq!(contents(&name.path(&to.path())), contents(&root));
    });
}

#[test]
fn a_volume_in_use_that_is_too_large_to_compare_is_copied() {
    let test = "transfer::a_volume_in_use_that_is_too_large_to_compare_is_copied";
    inside(test, |sandbox| async move {
        let id = TemporaryId::new(10);
        let name = volume("c1");
        let from = pool(&sandbox, "dir").await;
        let to = twin(&from).await;
        let root = volumes::create_volume(&from, &claim(&from, &name), Origin::Empty, id).await;
        let root = root.unwrap();

        // The tree first grows after a live pass, and is then too large from the beginning.
        for copy in [volume("late"), volume("early")] {
            let mut series = Series::new(&from, &name, Format::Files, Description::default());
            let capture = series.next(Source::Volume(name.clone()), true).await.unwrap();
            let mut sections = vec![section(capture).await.unwrap()];
            sections.retain(|(_, data)| !data.is_empty());

            sh(&root, &format!("echo $$ >file; mkdir -p {}", "d/".repeat(TREE_DEPTH_MAX)), &root);
            sections.extend(record(capture).await.unwrap());
            series.delete().await.unwrap();

            let claim = claim(&to, &copy);
            receive(Staging::new(&to, &claim, &[None]).unwrap(), &[sections]).await.unwrap();
            assert_eq!(contents(&copy.path(&to.path())), contents(&root));
        }
    });
}

#[test]
fn a_stopped_directory_leaves_a_pool_that_is_read_only() {
    inside("transfer::a_stopped_directory_leaves_a_pool_that_is_read_only", |sandbox| async move {
        let id = TemporaryId::new(10);
        let name = volume("c1");
        let from = dir_pool(&sandbox, "ext4").await;
        let to = pool(&sandbox, "dir").await;
        let root = volumes::create_volume(&from, &claim(&from, &name), Origin::Empty, id).await;
        let root = root.unwrap();
        sh(&root, "echo data >file", &root);
        take_snapshot(&from, &name, "s1").await;

        sh(&root, "mount -o remount,ro \"$1\"", &sandbox.scratch().join("ext4/mount"));
        transfer(&from, &to, usize::MAX).await.unwrap();
        assert_eq!(contents(&volume("c2").path(&to.path())), contents(&root));
    });
}

#[test]
fn the_start_of_a_pool_deletes_the_points_of_interrupted_transfers() {
    let test = "transfer::the_start_of_a_pool_deletes_the_points_of_interrupted_transfers";
    inside(test, |sandbox| async move {
        let id = TemporaryId::new(10);
        let name = volume("c1");
        for pool in [pool(&sandbox, "dir").await, pool(&sandbox, "btrfs").await] {
            volumes::create_volume(&pool, &claim(&pool, &name), Origin::Empty, id).await.unwrap();
            let copy = claim(&pool, &volume("c2"));
            let mut staging = Staging::new(&pool, &copy, &[None]).unwrap();

            let mut series =
                Series::new(&pool, &name, staging.best_format(), Description::default());
            let capture = series.next(Source::Ahead(name.clone()), false).await.unwrap();
            stage(&mut staging, &[record(capture).await.unwrap()]).await.unwrap();

            assert!(!is_empty(&pool.path().join(".new")));
            volumes::clean(&pool).await.unwrap();
            assert!(is_empty(&pool.path().join(".new")));
        }
    });
}

/// Runs a line in a directory, with `argument` as `$1`.
pub(crate) fn sh(directory: &Path, line: &str, argument: &Path) -> String {
    let line = format!("cd {}; {line}", directory.display());
    run("sh", &["-euc", &line, "sh", &argument.display().to_string()])
}

/// Describes the files in a directory with their data.
pub(crate) fn contents(root: &Path) -> String {
    let files = r"find . -type f -printf '%p %n %T@\n' -exec md5sum {} + | sort";
    describe(root) + &sh(root, files, root)
}

/// Creates a second pool with the same driver.
pub(crate) async fn twin(pool: &Pool) -> Pool {
    let mut twin = pool.clone();
    twin.name = format!("{}2", pool.name).parse().unwrap();
    twin.config.remove("source");
    twin.config = host::storage::plan(&twin).await.unwrap();
    host::storage::create(&twin).await.unwrap();
    twin
}
