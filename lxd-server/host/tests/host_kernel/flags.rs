//! The flags of `chattr` take every path of a volume's data, and protected files obstruct none.

use std::fs;
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use host::allowance::Allowance;
use host::export::{self, CUSTOM, NewExport};
use host::storage::{Error, Pool, volumes};
use shared_api::exports::Index;
use volumes::points::{Description, Format, Staging};
use volumes::{BackupPart, Claim, Exchange, Limits, Origin, Quota, Volume};

use crate::replicas::Link;
use crate::restic::fill;
use crate::rounds::Move;
use crate::sandbox::{Sandbox, inside, run, sh};
use crate::transfer::{self, Sections, present_files, receive, twin};
use crate::volumes::{claim, is_empty, pool, take_snapshot, volume};

const ID: TemporaryId = TemporaryId::new(5);

const CREATE: &str = "mkdir -p rootfs/etc rootfs/log rootfs/old/sub rootfs/cache; cd rootfs
    echo 1 >etc/conf; ln etc/conf same; touch old/sub/file released plain
    head -c 200K /dev/urandom >log/audit
    chattr +d cache; touch cache/file; ln -s file cache/link
    chattr +i etc/conf etc old/sub/file old/sub old released .; chattr +ad log/audit log";

/// Changes, replaces, adds and deletes protected entries, and changes only the flags of others.
const CHANGE: &str = "cd rootfs; chattr -i . etc etc/conf old old/sub old/sub/file released
    echo 22 >etc/conf; rm -r old same; echo more >>log/audit; touch log/new
    chattr -d cache/file; chattr +i . etc etc/conf plain";

/// Lists the flags that are kept, and the contents.
const DESCRIBE: &str = r#"find . -type f -o -type d | sort | while read -r path; do
        echo "$(lsattr -d "$path" | cut -d' ' -f1 | tr -cd adi) $path"
    done | grep -v -e backup.yaml -e metadata.yaml
    find rootfs -type f | sort | xargs md5sum"#;

fn run_in(directory: &Path, script: &str) -> String {
    run("sh", &["-euc", &format!("cd \"$0\"; {script}"), directory.to_str().unwrap()])
}

fn assert_same(original: &Path, copy: &Path) {
    let expected = run_in(original, DESCRIBE);
    assert!(expected.contains("i ./rootfs/etc/conf\n"), "{expected}");
    assert_eq!(run_in(copy, DESCRIBE), expected, "{copy:?}");
}

/// Creates a volume whose top directory is also protected.
async fn create(pool: &Pool, name: &Volume) -> (Claim, PathBuf) {
    let own = claim(pool, name);
    let root = volumes::create_volume(pool, &own, Origin::Empty, ID).await.unwrap();
    run_in(&root, &format!("{CREATE}; chattr +a .."));
    (own, root)
}

async fn discard(pool: &Pool, claim: &Claim) {
    claim.discard(pool, ID).await.unwrap();
    assert!(!claim.volume_name().path(&pool.path()).exists());
    assert!(is_empty(&pool.path().join(".new")));
}

/// Returns a `dir` and a `btrfs` pool.
async fn pools(sandbox: &Sandbox) -> [Pool; 2] {
    [pool(sandbox, "dir").await, pool(sandbox, "btrfs").await]
}

/// Returns the points of these parts, for a receiver without files.
async fn send(
    pool: &Pool,
    name: &Volume,
    parts: &[Option<String>],
    format: Format,
) -> Vec<Sections> {
    transfer::send(pool, name, parts, format, Description::default()).await
}

#[test]
fn snapshots_restores_and_copies_keep_flags() {
    inside("flags::snapshots_restores_and_copies_keep_flags", |sandbox| async move {
        for pool in &pools(&sandbox).await {
            let name = volume("c1");
            let (own, root) = create(pool, &name).await;
            if pool.driver == "btrfs" {
                let nest = "chattr -i etc; btrfs subvolume create etc/sub; chattr +i etc etc/sub";
                run_in(&root.join("rootfs"), nest);
            }

            take_snapshot(pool, &name, "first").await;
            volumes::rename_snapshot(pool, &name, "first", "taken").await.unwrap();
            let copy = claim(pool, &volume("c2"));
            let copied = volumes::create_volume(pool, &copy, Origin::Volume(&name), ID).await;
            let copied = copied.unwrap();
            assert_same(&root, &copied);

            run_in(&root, CHANGE);
            volumes::replace_volume(pool, &name, "taken", None, None, ID).await.unwrap();
            assert_same(&copied, &root);

            discard(pool, &copy).await;
            discard(pool, &own).await;
        }
    });
}

#[test]
fn moves_and_refreshes_keep_flags() {
    inside("flags::moves_and_refreshes_keep_flags", |sandbox| async move {
        let [dir, btrfs] = &pools(&sandbox).await;
        for (from, to) in [(dir, btrfs), (btrfs, dir)] {
            let name = volume("c1");
            let (own, root) = create(from, &name).await;
            let [moved, copy] = [&name, &volume("c2")].map(|name| claim(to, name));
            let path = |claim: &Claim| claim.volume_name().path(&to.path());

            let points = send(from, &name, &[None], Format::Tar).await;
            receive(Staging::new(to, &copy, &[None]).unwrap(), &points).await.unwrap();
            assert_same(&root, &path(&copy));

            let mut moving = Move::new(from, to, &moved, Format::Files);
            moving.round().await;
            run_in(&root, CHANGE);
            moving.last_round().await.unwrap();
            moving.end().await;
            assert_same(&root, &path(&moved));

            let parts = [Some("refreshed".to_owned())];
            let mut staging = Staging::new(to, &copy, &parts).unwrap();
            let present = present_files(&mut staging).await;
            let points = transfer::send(from, &name, &[None], Format::Files, present).await;
            receive(staging, &points).await.unwrap();

            let exchange = Exchange::of(to, copy.volume_name(), "refreshed", None);
            let replaced =
                volumes::replace_volume(to, copy.volume_name(), "refreshed", None, exchange, ID);
            replaced.await.unwrap();
            assert_same(&root, &path(&copy));

            for (pool, claim) in [(to, &moved), (to, &copy), (from, &own)] {
                discard(pool, claim).await;
            }
        }
    });
}

#[test]
fn replicas_keep_flags() {
    inside("flags::replicas_keep_flags", |sandbox| async move {
        for from in &pools(&sandbox).await {
            let to = &twin(from).await;
            let link = Link { from, to };
            let (own, root) = create(from, &volume("c1")).await;

            link.round(1, None).await;
            assert_same(&root, &link.replica(1));
            run_in(&root, CHANGE);
            link.round(2, Some(1)).await;
            assert_same(&root, &link.replica(2));

            assert!(link.round(3, Some(2)).await < 1000);
            link.clear().await;
            discard(from, &own).await;
        }
    });
}

#[test]
fn btrfs_sends_no_volume_with_flags() {
    inside("flags::btrfs_sends_no_volume_with_flags", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let name = volume("c1");
        let root =
            fill(&pool, &name, "for n in $(seq 500); do seq $n >$n; done; chattr +A 7").await;

        for (change, has_flags) in [("+d 500", true), ("-d 500", false), ("+a 3", true)] {
            run_in(&root, &format!("chattr {change}"));
            let points = send(&pool, &name, &[None], Format::Btrfs).await;
            assert_eq!(points[0][0].0.format != Format::Btrfs, has_flags, "{change}");
        }
    });
}

#[test]
fn exports_keep_flags_and_strangers_protect_no_files_of_the_daemon() {
    let test = "flags::exports_keep_flags_and_strangers_protect_no_files_of_the_daemon";
    inside(test, |sandbox| async move {
        let pool = &pool(&sandbox, "dir").await;
        let scratch = sandbox.scratch().join("new");
        fs::create_dir(&scratch).unwrap();

        let instances = [volume("c1"), volume("c2")];
        let custom = ["v1", "v2"].map(|name| Volume::custom("default", name));
        for ([name, copy], kind) in [(instances, "container"), (custom, CUSTOM)] {
            let metadata = "echo '{architecture: x86_64, creation_date: 1}' >metadata.yaml";
            let script = format!("{metadata}; chattr +i metadata.yaml; {CREATE}");
            let root = fill(pool, &name, &script).await;
            take_snapshot(pool, &name, "taken").await;
            run_in(&root, CHANGE);

            let copy = claim(pool, &copy);
            let imported = copy.volume_name().path(&pool.path());
            let check = || {
                assert_same(&root, &imported);
                let flags = run_in(&imported, "lsattr metadata.yaml | cut -d' ' -f1");
                assert_eq!(flags.contains('i'), kind == CUSTOM);
            };

            let taken = |name: &Volume| name.snapshots_path(&pool.path()).join("taken");
            let snapshots = vec!["taken".to_owned()];
            let index = Index { snapshots, kind: kind.to_owned(), ..Index::default() };
            let contents = NewExport { index, volumes: vec![taken(&name), root.clone()] };
            let compression = "none".parse().unwrap();
            export::write(&contents, &compression, &scratch, &Allowance::new("file"))
                .await
                .unwrap();

            let file = scratch.join("backup");
            let parts = [Some("taken".to_owned()), None];
            let parts = parts.map(|snapshot| BackupPart { snapshot, ..BackupPart::default() });
            volumes::restore_backup(pool, &copy, &file, &parts, Quota::default(), ID)
                .await
                .unwrap();
            check();
            assert_same(&taken(&name), &taken(copy.volume_name()));
            discard(pool, &copy).await;
            fs::remove_file(file).unwrap();

            // A single volume arrives as a tarball, and one with a snapshot in sections.
            for parts in [&[None][..], &[Some("taken".to_owned()), None]] {
                let copy = claim(pool, copy.volume_name());
                let points = send(pool, &name, parts, Format::Files).await;

                let foreign = Staging::foreign(pool, &copy, parts, Limits::default()).await;
                receive(foreign.unwrap(), &points).await.unwrap();
                check();
                discard(pool, &copy).await;
            }

            volumes::delete_snapshots(pool, &name, ID).await.unwrap();
            volumes::delete_volume(pool, &name, ID).await.unwrap();
        }
    });
}

#[test]
fn a_transfer_names_the_files_whose_flags_are_not_supported() {
    inside(
        "flags::a_transfer_names_the_files_whose_flags_are_not_supported",
        |sandbox| async move {
            let [to, from] = &pools(&sandbox).await;
            let name = volume("c1");
            fill(from, &name, "touch plain locked; chattr +i locked").await;
            sh(&format!("mount -t ramfs none {}/.new", to.path().display()));

            take_snapshot(from, &name, "taken").await;

            // A single volume arrives as a tarball, and one with a snapshot in sections.
            for parts in [&[None][..], &[Some("taken".to_owned()), None]] {
                let copy = claim(to, &name);
                let points = send(from, &name, parts, Format::Files).await;
                let staging = Staging::new(to, &copy, parts).unwrap();
                let error = receive(staging, &points).await.unwrap_err();

                assert!(
                    matches!(&error, Error::LostAttributes(names) if names == "\"./locked\""),
                    "{error}"
                );
            }
        },
    );
}
