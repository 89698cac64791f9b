//! Tests of volumes that are sent to other pools.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use base::id::TemporaryId;
use host::storage::{Pool, volumes};
use tokio::io::AsyncReadExt;
use volumes::{Base, Claim, Format, Incoming, Origin, Quota};

use crate::images::{describe, unified};
use crate::refresh::dir_pool;
use crate::sandbox::{Sandbox, inside, run};
use crate::volumes::{IMAGE, claim, is_empty, pool, take_snapshot, volume};

/// An access control list that allows the user 1234 to read.
const ACL: &str = "--value=0x0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000500ffffffff";

/// Sends the snapshot `s1` and the volume `c1`. Only the first `limit` bytes arrive.
async fn transfer(from: &Pool, to: &Pool, limit: u64) -> Result<(), String> {
    let format = Format::between(&from.driver, to);
    let parts = [Some("s1".to_owned()), None];
    let (input, output) = tokio::io::duplex(1 << 16);
    let outgoing =
        volumes::prepare(from, &volume("c1"), &parts, TemporaryId::new(10)).await.unwrap();
    let send = outgoing.send(format, Base::default(), input);
    let copy = claim(to, &volume("c2"));
    let mut incoming = Incoming::new(to, &copy, format).unwrap();
    let receive = incoming.receive(&parts, TemporaryId::new(10), output.take(limit));
    let (sent, received) = tokio::join!(send, receive);
    outgoing.delete().await.unwrap();
    incoming.delete().await.unwrap();
    received.map_err(|error| error.to_string())?;
    sent.map_err(|error| error.to_string())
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
                let error = transfer(from, &to, 5000).await.unwrap_err();
                assert!(error == "The data did not arrive completely", "{context}: {error}");
                volumes::delete_snapshots(&to, &volume("c2"), TemporaryId::new(4)).await.unwrap();
                assert!(is_empty(&to.path().join(".new")) && is_empty(&from.path().join(".new")));

                transfer(from, &to, u64::MAX).await.unwrap();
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
            volumes::restore_snapshot(to, &name, &part, None, TemporaryId::new(3)).await.unwrap();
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
    let format = Format::Files;
    let name = volume("c1");
    let mut data = Vec::new();
    let claim = Claim::snapshots(to, &name, parts.iter().flatten()).unwrap();
    let mut incoming = Incoming::new(to, &claim, format).unwrap();
    let base = Base::decode(&incoming.reuse(TemporaryId::new(10)).await.unwrap().encode()).unwrap();
    let outgoing = volumes::prepare(from, &name, parts, TemporaryId::new(10)).await.unwrap();
    outgoing.send(format, base, &mut data).await.unwrap();
    incoming.receive(parts, TemporaryId::new(10), &data[..]).await.unwrap();
    outgoing.delete().await.unwrap();
    incoming.delete().await.unwrap();
    data.len()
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

        let stream = sandbox.scratch().join("stream");
        let file = tokio::fs::File::create(&stream).await.unwrap();
        let outgoing = volumes::prepare(&from, &name, &[None], id).await.unwrap();
        let mut sending = outgoing.begin(Format::Files, Base::default(), file).await.unwrap();
        sending.send_ahead().await.unwrap();
        let ahead = fs::metadata(&stream).unwrap().len();

        sh(&root, "echo x | dd of=large bs=1M seek=2 conv=notrunc; rm gone; echo >new", &root);
        sending.finish().await.unwrap();
        let data = fs::read(&stream).unwrap();
        assert!(ahead > 8 << 20 && data.len() as u64 - ahead < 100 << 10, "{ahead}");

        let copy = claim(&to, &name);
        let mut incoming = Incoming::new(&to, &copy, Format::Files).unwrap();
        incoming.receive(&[None], id, &data[..]).await.unwrap();
        assert_eq!(contents(&name.path(&to.path())), contents(&root));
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
