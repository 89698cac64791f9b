//! Tests of repositories with the real restic.

use std::fs;
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use futures::TryStreamExt;
use host::programs::cancellable;
use host::restic::{Error, NewSnapshot, Repository, Stored, Tree};
use host::storage::volumes::{self, Differences, Origin, Quota, Saved, Volume};
use host::storage::{self, Pool};
use rustix::fs::inotify;
use shared_api::backups::{FileKind, Secrets, Transfer};
use tokio_util::sync::CancellationToken;

use crate::contents::{AWKWARD, Fixture, kept, snapshot};
use crate::images::script;
use crate::sandbox::{Sandbox, inside, run, sh, wait_until};
use crate::volumes::{claim, is_empty, pool, take_snapshot, volume};

const PASSWORD: &str = "correct horse";
const TIME: &str = "2026-01-02T03:04:05.678Z";

/// Adds the files that restic 0.14 damages to the tree of `contents.sh`, in a directory whose ACL new entries inherit.
const DAMAGED: &str = r#"cd "$0"/rootfs/listed
perl -MSocket -e 'socket(S, PF_UNIX, SOCK_STREAM, 0); bind(S, pack_sockaddr_un("socket")) or die'
setfattr --remove=system.posix_acl_access socket; chown 5:6 socket
ln -s "$(printf 'not\377text')" binary; setfattr -h --name=trusted.link --value=0xff00 binary ../relative
for name in socket binary ../relative ../character ../fifo; do ln -P $name "twin-${name#../}"; done
setfattr --name="$(printf 'user.\377')" --value=v inside; touch --date 2400-01-01 future
echo start >holes; truncate --size 1M holes; chmod 4755 holes; setcap cap_net_raw+ep holes; ln holes twin-holes"#;

pub(crate) async fn create(sandbox: &Sandbox) -> Repository {
    let repository = unopened(sandbox, &sandbox.scratch().join("repository").display().to_string());
    assert_eq!(repository.create().await.unwrap().len(), 64);
    repository
}

fn unopened(sandbox: &Sandbox, url: &str) -> Repository {
    let files = sandbox.scratch().join("files");
    fs::create_dir_all(&files).unwrap();
    fs::write(files.join("backup.json"), "{}").unwrap();
    Repository {
        url: url.to_owned(),
        secrets: Secrets { password: PASSWORD.to_owned(), ..Secrets::default() },
        directory: sandbox.scratch().join("restic's, files"),
        hostname: "one".to_owned(),
        ..Repository::default()
    }
}

fn tree(name: &str, directory: PathBuf) -> Tree {
    Tree { name: name.into(), directory, disk: None }
}

pub(crate) async fn store(
    to: &Repository,
    trees: &[Tree],
    parent: Option<&str>,
) -> Result<Stored, Error> {
    let files = &to.directory.with_file_name("files");
    let tags = &["lxd".to_owned()];
    let new = NewSnapshot { trees, files, tags, parent, time: TIME.parse().unwrap() };
    let mut last = Transfer::default();
    let stored = Box::pin(to.store(new, |transfer| last = transfer)).await?;
    assert!(last.done == last.total && last.total > 0, "{last:?}");
    Ok(stored)
}

pub(crate) async fn restore(
    saved: &Saved,
    pool: &Pool,
    name: &Volume,
    quota: Quota,
) -> Result<Differences, storage::Error> {
    let claim = claim(pool, name);
    let restored =
        Box::pin(volumes::restore_saved(pool, &claim, None, saved, quota, TemporaryId::new(5)))
            .await;
    assert!(is_empty(&pool.path().join(".new")));
    restored
}

/// Creates a custom volume, and runs a script in it.
pub(crate) async fn fill(pool: &Pool, name: &Volume, script: &str) -> PathBuf {
    let claim = claim(pool, name);
    let id = TemporaryId::new(1);
    let root = volumes::create_volume(pool, &claim, Origin::Empty, id).await.unwrap();
    run("sh", &["-euc", &format!("cd \"$0\"; {script}"), &root.display().to_string()]);
    root
}

/// Returns a tree with random data of this size.
fn random_tree(sandbox: &Sandbox, size: &str) -> [Tree; 1] {
    script(sandbox, &format!("mkdir -p data; head -c {size} /dev/urandom >data/file"));
    [tree("instance", sandbox.scratch().join("data"))]
}

#[test]
fn restored_instances_equal_their_originals() {
    inside("restic::restored_instances_equal_their_originals", |sandbox| async move {
        let repository = create(&sandbox).await;
        for driver in ["btrfs", "dir"] {
            let pool = pool(&sandbox, driver).await;
            let fixture = Fixture::new(&sandbox, &pool, volume("c1")).await;
            run("sh", &["-euc", DAMAGED, &fixture.root().display().to_string()]);
            let stored =
                store(&repository, &[tree("instance", fixture.root())], None).await.unwrap();
            assert_eq!(stored.problems, [""; 0]);
            let saved = Saved {
                repository: repository.clone(),
                id: stored.id,
                tree: "instance".into(),
                disk_bytes: None,
            };
            let Differences { losses, remarks } =
                restore(&saved, &pool, &volume("c2"), Quota::default()).await.unwrap();
            let copy = volume("c2").path(&pool.path());
            fixture.compare(kept(&pool, &pool), &fixture.root(), &copy);
            let flags = sh(&format!("lsattr -l {}/rootfs/flagged", copy.display()));
            assert!(flags.contains("No_Dump"), "{flags}");
            assert_eq!(remarks, [""; 0]);
            assert_eq!(losses, [""; 0]);
            assert_eq!(sh(&format!("stat --format=%a:%u {}", copy.display())), "100:0\n");
        }
        assert!(is_empty(&repository.directory.join("scratch")));
    });
}

#[test]
fn one_volume_is_restored_with_more_holes_than_the_pool_has_space() {
    let name = "restic::one_volume_is_restored_with_more_holes_than_the_pool_has_space";
    inside(name, |sandbox| async move {
        let repository = create(&sandbox).await;
        let pool = pool(&sandbox, "btrfs").await;
        let [first, second, copy] = ["1", "2", "3"].map(|name| Volume::custom("default", name));
        let files = r#"image=$(printf 'a*\377['); echo start >"$image"; truncate --size 410M "$image"; echo end >>"$image"
            ln "$image" link; echo other >"$(printf 'ab\377[')"; chown 7:8 .; chmod 2750 .; setfattr -n user.top -v 1 ."#;
        let name = format!("volumes/pool/{AWKWARD}");
        let other = tree("volumes/pool/other", fill(&pool, &second, "echo unwanted >file").await);
        let trees = [other, tree(&name, fill(&pool, &first, files).await)];
        let id = store(&repository, &trees, None).await.unwrap().id;
        let saved = Saved { repository, id, tree: name.into(), disk_bytes: None };

        let small = Quota { volume: Some(4096), project: None };
        let error = restore(&saved, &pool, &copy, small).await.unwrap_err().to_string();
        assert!(error.contains("the size of the volume"), "{error}");
        let quota = Quota { volume: Some(1 << 20), project: None };
        assert_eq!(restore(&saved, &pool, &copy, quota).await.unwrap(), Differences::default());
        let describe = r#"cd "$0"; sync -f .; stat -c '%n %a %u:%g %h %s %b %y' . * | cat -v; getfattr -d .
            head -c 6 link; tail -c 4 link; cat ab*"#;
        let [original, restored] = [&first, &copy].map(|name| {
            run("sh", &["-euc", describe, &name.path(&pool.path()).display().to_string()])
        });
        assert_eq!(original, restored);
    });
}

#[test]
fn flags_that_a_pool_cannot_store_are_losses() {
    inside("restic::flags_that_a_pool_cannot_store_are_losses", |sandbox| async move {
        let repository = create(&sandbox).await;
        let pool = pool(&sandbox, "dir").await;
        let [original, copy] = ["1", "2"].map(|name| Volume::custom("default", name));
        let root = fill(&pool, &original, "touch plain skipped; chattr +d skipped").await;
        let id = store(&repository, &[tree("volume", root)], None).await.unwrap().id;

        let replace = r#"cd "$0"; mount -t ramfs none "$0"; cp -a . "$0""#;
        run("sh", &["-euc", replace, &pool.path().display().to_string()]);
        let saved = Saved { repository, id, tree: "volume".into(), disk_bytes: None };
        let restored = restore(&saved, &pool, &copy, Quota::default()).await.unwrap();

        assert_eq!(restored.losses, ["The storage pool cannot store the flags of \"skipped\""]);
    });
}

#[test]
fn damaged_data_fails_a_restore() {
    inside("restic::damaged_data_fails_a_restore", |sandbox| async move {
        let repository = create(&sandbox).await;
        let pool = pool(&sandbox, "dir").await;
        let trees = random_tree(&sandbox, "1M");
        store(&repository, &trees, None).await.unwrap();
        // The extras of the second snapshot are in another pack than the large file.
        script(&sandbox, "touch data/new");
        let id = store(&repository, &trees, None).await.unwrap().id;
        let damage = "dd if=/dev/zero of=$(ls -S repository/data/*/* | head -1) seek=500 count=1 conv=notrunc";
        script(&sandbox, damage);
        let saved = Saved { repository, id, tree: "instance".into(), disk_bytes: None };
        let name = volume("c1");
        let error = restore(&saved, &pool, &name, Quota::default()).await.unwrap_err().to_string();
        assert!(error.starts_with("Failed to restore /instance/file"), "{error}");
        assert!(!name.path(&pool.path()).exists());
    });
}

#[test]
fn unchanged_files_of_a_new_btrfs_snapshot_are_not_read() {
    inside("restic::unchanged_files_of_a_new_btrfs_snapshot_are_not_read", |sandbox| async move {
        let repository = create(&sandbox).await;
        let pool = pool(&sandbox, "btrfs").await;
        let name = Volume::custom("default", "data");
        let root = fill(&pool, &name, "echo same >same; echo old >changed").await;
        take_snapshot(&pool, &name, "first").await;
        let first = [tree("instance", name.snapshots_path(&pool.path()).join("first"))];
        // A parent that a prune has deleted is no error.
        let parent = store(&repository, &first, Some(&"0".repeat(64))).await.unwrap();

        fs::write(root.join("changed"), "new\n").unwrap();
        take_snapshot(&pool, &name, AWKWARD).await;
        let second = [tree("instance", snapshot(&pool, &name))];
        let watchers = ["same", "changed"].map(|file| {
            let watcher = inotify::init(inotify::CreateFlags::NONBLOCK).unwrap();
            inotify::add_watch(&watcher, second[0].directory.join(file), inotify::WatchFlags::OPEN)
                .unwrap();
            watcher
        });
        let stored = store(&repository, &second, Some(&parent.id)).await.unwrap();
        let opened = watchers.map(|watcher| rustix::io::read(watcher, &mut [0; 256]).is_ok());
        assert_eq!(opened, [false, true]);

        repository.forget(&[parent.id]).await.unwrap();
        repository.prune().await.unwrap();
        let tags = ["lxd".to_owned(), "bytes=11".to_owned()];
        let [found] = &repository.snapshots(&tags).await.unwrap()[..] else {
            panic!("one remains")
        };
        assert_eq!(
            (&found.id, found.time, &found.tags[..]),
            (&stored.id, TIME.parse().unwrap(), &tags[..])
        );
    });
}

#[test]
fn files_are_listed_and_read() {
    inside("restic::files_are_listed_and_read", |sandbox| async move {
        let repository = create(&sandbox).await;
        script(
            &sandbox,
            "mkdir -p data/a/b; echo text >data/a/b/c; chown 3:4 data/a/b/c; chmod 4750 data/a/b/c",
        );
        let trees = [tree("instance", sandbox.scratch().join("data"))];
        let id = store(&repository, &trees, None).await.unwrap().id;
        assert_eq!(repository.read(&id, "/backup.json").await.unwrap(), b"{}");
        let top = repository.list(&id, "/", false).await.unwrap();
        let paths = Vec::from_iter(top.iter().map(|file| &*file.path));
        assert_eq!(paths, ["/", "/backup.json", "/extras", "/instance"]);
        let [a, _, c] = &repository.list(&id, "/instance/a", true).await.unwrap()[..] else {
            panic!("the listing has three entries")
        };
        assert_eq!((&*a.path, a.kind), ("/instance/a", FileKind::Directory));
        assert_eq!((c.kind, c.size, c.mode, c.uid, c.gid), (FileKind::File, 5, 0o4750, 3, 4));

        let dump = async |path| repository.dump(&id, path).try_collect::<Vec<_>>().await;
        assert!(dump("/instance/a").await.unwrap().concat().starts_with(b"instance/a/b/\0"));
        assert_eq!(dump("/none").await.unwrap_err().to_string(), Error::NoSuchFile.to_string());
        for path in ["/instance/none", "/instance/../backup.json"] {
            assert_eq!(repository.list(&id, path, false).await, Err(Error::NoSuchFile));
        }
        for id in ["00000000", "latest"] {
            assert_eq!(repository.list(id, "/", false).await, Err(Error::NoSuchSnapshot));
        }
    });
}

#[test]
fn only_the_locks_of_one_holder_are_removed() {
    inside("restic::only_the_locks_of_one_holder_are_removed", |sandbox| async move {
        let repository = create(&sandbox).await;
        let trees = random_tree(&sandbox, "1M");
        let cancel = CancellationToken::new();
        let locks = Path::new(&repository.url).join("locks");
        let slow = |hostname: &str| {
            let hostname = hostname.to_owned();
            let slow = Repository { upload: Some(1024), hostname, ..repository.clone() };
            let trees = trees.clone();
            cancellable(cancel.clone(), async move { store(&slow, &trees, None).await })
        };
        let is_complete = |lock: &fs::DirEntry| lock.file_name().len() == 64;
        let inspect = async {
            let count = || fs::read_dir(&locks).unwrap().flatten().filter(is_complete).count();
            wait_until("both locks", || count() == 2).await;
            let commands = run("sh", &["-c", "cat /proc/[0-9]*/cmdline; true"]);
            assert!(commands.contains("backup\0--json") && !commands.contains(PASSWORD));
            assert!(!fs::read_to_string("/proc/self/mounts").unwrap().contains("restic"));
            cancel.cancel();
        };
        let (two, three, ()) =
            Box::pin(async { tokio::join!(slow("two"), slow("three"), inspect) }).await;
        assert_eq!((two, three), (Err(Error::Cancelled), Err(Error::Cancelled)));

        repository.unlock("two").await.unwrap();
        assert_eq!(repository.lock_holders().await.unwrap(), ["three"]);
        assert_eq!(repository.prune().await, Err(Error::Locked("three".to_owned())));
    });
}

#[test]
fn unusable_repositories_fail_with_their_cause_and_without_secrets() {
    let name = "restic::unusable_repositories_fail_with_their_cause_and_without_secrets";
    inside(name, |sandbox| async move {
        let trees = random_tree(&sandbox, "3M");
        let path = sandbox.scratch().join("repository");
        let missing = unopened(&sandbox, &path.display().to_string());
        assert_eq!(missing.open().await, Err(Error::Missing));
        assert_eq!(store(&missing, &trees, None).await, Err(Error::Missing));
        assert!(!path.exists());

        script(&sandbox, "mkdir repository; mount -t tmpfs -o size=1M tmpfs repository");
        let mut repository = create(&sandbox).await;
        let error = store(&repository, &trees, None).await.unwrap_err().to_string();
        assert!(error.ends_with("no space left on device"), "{error}");
        script(&sandbox, "mount -o remount,ro repository");
        let error = store(&repository, &trees, None).await.unwrap_err().to_string();
        assert!(error.ends_with("read-only file system"), "{error}");
        repository.secrets.password = "wrong".to_owned();
        assert_eq!(repository.open().await, Err(Error::WrongPassword));

        let mut remote = unopened(&sandbox, "s3:http://127.0.0.1:9/bucket");
        assert!(matches!(remote.open().await, Err(Error::InvalidSecrets(_))));
        (remote.secrets.access_key, remote.secrets.secret_key) =
            ("user-secret".into(), "se/cr@et".into());
        for url in ["rest:http://127.0.0.1:9/lxd", "sftp://backup@127.0.0.1:9//lxd"] {
            remote.url = url.to_owned();
            let error = remote.open().await.unwrap_err().to_string().to_lowercase();
            assert!(
                error.ends_with("connection refused") && !error.contains(['@', '%']),
                "{error}"
            );
        }
    });
}
