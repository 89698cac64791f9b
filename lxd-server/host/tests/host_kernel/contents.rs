//! One tree with every kind of file (`contents.sh`) takes every path of a volume's data.

use std::fs;
use std::path::{Path, PathBuf};

use base::id::TemporaryId;
use host::allowance::Allowance;
use host::export::{self, CUSTOM, NewExport};
use host::image::{self, Files};
use host::storage::{Pool, volumes};
use shared_api::exports::Index;
use volumes::points::{Description, Format, Staging};
use volumes::{BackupPart, Claim, Origin, Quota, Volume};

use crate::rounds::Move;
use crate::sandbox::{Sandbox, inside, run};
use crate::transfer::{Sections, bytes, present_files, receive, send, twin};
use crate::volumes::{IMAGE, claim, is_empty, pool, take_snapshot, volume};

/// A name that tar would decode, match as a pattern or take for a part of its expressions.
pub(crate) const AWKWARD: &str = r"-a\tb,&[*\1\057";

/// The tree in the volume `c1` of a pool, with the snapshot [`AWKWARD`].
pub(crate) struct Fixture {
    pool: Pool,
    volume: Volume,
    /// The directory to which links in the tree lead.
    outside: PathBuf,
}

impl Fixture {
    pub(crate) async fn new(sandbox: &Sandbox, pool: &Pool, volume: Volume) -> Self {
        let outside = sandbox.scratch().join("outside");
        fs::create_dir_all(&outside).unwrap();
        let root =
            volumes::create_volume(pool, &claim(pool, &volume), Origin::Empty, TemporaryId::new(1))
                .await
                .unwrap();
        fs::create_dir(root.join("rootfs")).unwrap();
        fs::write(root.join("metadata.yaml"), "architecture: x86_64\ncreation_date: 1\n").unwrap();
        let fixture = Self { pool: pool.clone(), volume, outside };
        fixture.run("create", &root);
        take_snapshot(pool, &fixture.volume, AWKWARD).await;
        fixture
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.volume.path(&self.pool.path())
    }

    /// Runs a function of the script in a volume.
    pub(crate) fn run(&self, function: &str, volume: &Path) -> String {
        let script = format!("cd \"$0\"/rootfs\n{}", include_str!("contents.sh"));
        let [volume, outside] = [volume, &self.outside].map(|path| path.display().to_string());
        run("sh", &["-euc", &script, &volume, function, &outside])
    }

    /// Checks that these functions of the script print the same for two volumes.
    pub(crate) fn compare(&self, functions: &[&str], original: &Path, copy: &Path) {
        for function in functions {
            let [expected, found] = [original, copy].map(|volume| self.run(function, volume));
            let differs = expected.lines().zip(found.lines()).find(|(line, other)| line != other);
            assert!(found == expected, "{function} of {original:?} and {copy:?}: {differs:#?}");
        }
        assert!(is_empty(&self.outside));
    }

    /// Compares the volume and its snapshot with a copy, and deletes that.
    async fn check_copy(&self, functions: &[&str], pool: &Pool, copy: &Claim) {
        let name = copy.volume_name();
        self.compare(functions, &self.root(), &name.path(&pool.path()));
        self.compare(functions, &snapshot(&self.pool, &self.volume), &snapshot(pool, name));
        copy.discard(pool, TemporaryId::new(9)).await.unwrap();
        assert!(is_empty(&pool.path().join(".new")) && is_empty(&self.pool.path().join(".new")));
    }

    /// Returns the points of these parts, for a receiver without files.
    async fn send(&self, parts: &[Option<String>], format: Format) -> Vec<Sections> {
        send(&self.pool, &self.volume, parts, format, Description::default()).await
    }
}

pub(crate) fn snapshot(pool: &Pool, volume: &Volume) -> PathBuf {
    volume.snapshots_path(&pool.path()).join(AWKWARD)
}

fn parts() -> [Option<String>; 2] {
    [Some(AWKWARD.to_owned()), None]
}

/// Returns the properties that streams keep between two pools.
pub(crate) fn kept(from: &Pool, to: &Pool) -> &'static [&'static str] {
    if to.driver == "btrfs" || from.driver == "dir" {
        &["describe", "subvolumes"]
    } else {
        &["describe"]
    }
}

#[test]
fn snapshots_restores_and_copies_keep_everything() {
    inside("contents::snapshots_restores_and_copies_keep_everything", |sandbox| async move {
        for (driver, kept) in
            [("dir", &["describe"][..]), ("btrfs", &["describe", "subvolumes", "flags"])]
        {
            let pool = pool(&sandbox, driver).await;
            let fixture = Fixture::new(&sandbox, &pool, volume("c1")).await;
            let root = fixture.root();
            let taken = snapshot(&pool, &fixture.volume);
            let described = fixture.run("describe", &root);
            assert!(described.contains("security.capability") && !described.contains("filled"));
            assert_eq!(fixture.run("subvolumes", &root).contains("ro=true"), driver == "btrfs");
            fixture.compare(kept, &root, &taken);
            fixture.run("change", &root);

            let copy = claim(&pool, &volume("c2"));
            let from = Origin::Snapshot(&fixture.volume, AWKWARD);
            volumes::copy_snapshot(&pool, from, &copy, AWKWARD, TemporaryId::new(2)).await.unwrap();
            volumes::create_volume(
                &pool,
                &copy,
                Origin::Volume(&fixture.volume),
                TemporaryId::new(2),
            )
            .await
            .unwrap();
            fixture.check_copy(kept, &pool, &copy).await;

            volumes::replace_volume(
                &pool,
                &fixture.volume,
                AWKWARD,
                None,
                None,
                TemporaryId::new(3),
            )
            .await
            .unwrap();
            fixture.compare(kept, &taken, &root);
            assert_eq!(fixture.run("describe", &root), described);
        }
    });
}

#[test]
fn transfers_and_refreshes_keep_everything() {
    inside("contents::transfers_and_refreshes_keep_everything", |sandbox| async move {
        let pools = [pool(&sandbox, "dir").await, pool(&sandbox, "btrfs").await];
        let targets = [twin(&pools[0]).await, twin(&pools[1]).await];
        for from in &pools {
            let fixture = Fixture::new(&sandbox, from, volume("c1")).await;
            fixture.run("change", &fixture.root());
            let formats = [Format::Tar, Format::Files];
            for (to, format) in targets.iter().flat_map(|to| formats.map(|format| (to, format))) {
                let copy = claim(to, &volume("c2"));
                let points = fixture.send(&parts(), format).await;
                receive(Staging::new(to, &copy, &parts()).unwrap(), &points).await.unwrap();
                if format != Format::Tar {
                    // The snapshot is sent again, as the differences to the changed volume.
                    volumes::delete_snapshots(to, copy.volume_name(), TemporaryId::new(4))
                        .await
                        .unwrap();
                    let first = &parts()[..1];
                    let mut staging = Staging::new(to, &copy, first).unwrap();
                    let present = present_files(&mut staging).await;
                    let points = send(from, &fixture.volume, first, format, present).await;
                    assert!(bytes(&points) < 1 << 20, "unchanged files were sent");
                    receive(staging, &points).await.unwrap();
                }
                fixture.check_copy(kept(from, to), to, &copy).await;
            }
        }
    });
}

#[test]
fn a_transfer_names_the_files_whose_attributes_do_not_fit() {
    inside(
        "contents::a_transfer_names_the_files_whose_attributes_do_not_fit",
        |sandbox| async move {
            // On ext4, all attributes of a file share one block.
            let mount =
                "truncate -s 1G \"$0.img\"; mkfs.ext4 -q \"$0.img\"; mount \"$0.img\" \"$0\"";
            run("sh", &["-euc", mount, sandbox.root().to_str().unwrap()]);
            let to = pool(&sandbox, "dir").await;

            let from = pool(&sandbox, "btrfs").await;
            let fixture = Fixture::new(&sandbox, &from, volume("c1")).await;
            let set = |name: &str, value: &str, file: &str| {
                let path = fixture.root().join("rootfs").join(file);
                run("setfattr", &["--name", name, "--value", value, path.to_str().unwrap()]);
            };
            set("security.NTACL", &"x".repeat(5000), "large");
            set("btrfs.compression", "zstd", "holes");

            // A single volume arrives as a tarball, and one with a snapshot in sections.
            for parts in [&[None][..], &parts()] {
                let copy = claim(&to, &volume("c2"));
                let points = fixture.send(parts, Format::Files).await;
                let received = receive(Staging::new(&to, &copy, parts).unwrap(), &points).await;

                let error = received.unwrap_err().to_string();
                assert!(error.contains("rootfs/large") && !error.contains("holes"), "{error}");
            }
        },
    );
}

#[test]
fn rounds_keep_everything() {
    inside("contents::rounds_keep_everything", check_rounds);
}

async fn check_rounds(sandbox: Sandbox) {
    let pools = [pool(&sandbox, "dir").await, pool(&sandbox, "btrfs").await];
    let targets = [twin(&pools[0]).await, twin(&pools[1]).await];

    for (from, to) in pools.iter().flat_map(|from| targets.iter().map(move |to| (from, to))) {
        let fixture = Fixture::new(&sandbox, from, volume(to.name.as_str())).await;
        let copy = claim(to, &fixture.volume);
        let snapshots = vec![AWKWARD.to_owned()];
        let mut moving = Move::with_snapshots(from, to, &copy, Format::Files, snapshots);

        moving.round().await;
        fixture.run("change", &fixture.root());
        moving.round().await;

        moving.last_round().await.unwrap();
        moving.end().await;
        fixture.check_copy(kept(from, to), to, &copy).await;
    }
}

#[test]
fn backups_and_images_keep_everything() {
    inside("contents::backups_and_images_keep_everything", |sandbox| async move {
        let pools = [pool(&sandbox, "dir").await, pool(&sandbox, "btrfs").await];
        let scratch = sandbox.scratch().join("new");
        let compression = "gzip -1".parse().unwrap();
        fs::create_dir(&scratch).unwrap();
        let file = scratch.join("backup");
        let allowance = Allowance::new("file");
        let quota = Quota::default();
        let temporary = TemporaryId::new(5);
        let names = [(volume("c1"), "container"), (Volume::custom("default", AWKWARD), CUSTOM)];
        for (from, to) in [(&pools[0], &pools[1]), (&pools[1], &pools[0])] {
            for (name, kind) in &names {
                let fixture = Fixture::new(&sandbox, from, name.clone()).await;
                let prepared =
                    volumes::prepare(from, name, &parts(), TemporaryId::new(10)).await.unwrap();
                let snapshots = vec![AWKWARD.to_owned()];
                let volumes = prepared.directories();
                let index = Index { snapshots, kind: (*kind).to_owned(), ..Index::default() };
                let contents = NewExport { index, volumes };
                export::write(&contents, &compression, &scratch, &allowance).await.unwrap();
                let mut copy = Volume::custom("default", "copy");
                if *kind != CUSTOM {
                    let root = &contents.volumes[1];
                    let path = sandbox.scratch().join("image");
                    image::pack(
                        root,
                        &image::metadata(root).unwrap(),
                        &compression,
                        &path,
                        &allowance,
                    )
                    .await
                    .unwrap();
                    let files = Files { metadata: path, rootfs: None };
                    volumes::unpack_image(to, &files, IMAGE, quota, temporary).await.unwrap();
                    fixture.compare(&["describe"], root, &to.path().join("images").join(IMAGE));
                    copy = volume("copy");
                }
                prepared.delete().await.unwrap();
                let wanted =
                    parts().map(|snapshot| BackupPart { snapshot, ..BackupPart::default() });
                let copy = claim(to, &copy);
                volumes::restore_backup(to, &copy, &file, &wanted, quota, temporary).await.unwrap();
                fixture.check_copy(&["describe"], to, &copy).await;
            }
        }
    });
}

#[test]
fn nested_subvolumes_are_not_sent_as_streams_of_btrfs() {
    inside("contents::nested_subvolumes_are_not_sent_as_streams_of_btrfs", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let fixture = Fixture::new(&sandbox, &pool, volume("c1")).await;
        let points = fixture.send(&parts(), Format::Btrfs).await;

        let copy = claim(&pool, &volume("c2"));
        receive(Staging::new(&pool, &copy, &parts()).unwrap(), &points).await.unwrap();
        fixture.check_copy(kept(&pool, &pool), &pool, &copy).await;
    });
}

#[test]
fn access_control_lists_keep_their_ids_between_hosts() {
    inside("contents::access_control_lists_keep_their_ids_between_hosts", |sandbox| async move {
        let name_user = |id: u32| {
            let users =
                format!("echo alice:x:{id}:1::/:/bin/sh >users; mount --bind users /etc/passwd");
            crate::images::script(&sandbox, &users);
        };
        let pool = pool(&sandbox, "dir").await;
        let fixture = Fixture::new(&sandbox, &pool, volume("c1")).await;
        name_user(1234);
        let points = fixture.send(&parts(), Format::Tar).await;
        name_user(4321);
        let copy = claim(&pool, &volume("c2"));
        receive(Staging::new(&pool, &copy, &parts()).unwrap(), &points).await.unwrap();
        fixture.check_copy(&["describe"], &pool, &copy).await;
    });
}

/// Stored snapshots can lack their subvolumes, which have left directories that cannot contain anything.
#[test]
fn snapshots_without_their_subvolumes_remain_usable() {
    inside("contents::snapshots_without_their_subvolumes_remain_usable", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let to = twin(&pool).await;
        let fixture = Fixture::new(&sandbox, &pool, volume("c1")).await;
        let name = &fixture.volume;
        let root = fixture.root();
        let old = name.snapshots_path(&pool.path()).join("old");
        run("chattr", &["-d", root.join("rootfs/flagged").to_str().unwrap()]);
        let [from, old] = [&root, &old].map(|path| path.display().to_string());
        run("btrfs", &["subvolume", "snapshot", "-r", &from, &old]);
        volumes::replace_volume(&pool, name, "old", None, None, TemporaryId::new(3)).await.unwrap();
        assert!(is_empty(&root.join("rootfs/locked")));
        let parts = [Some("old".to_owned()), None];
        for format in [Format::Btrfs, Format::Files] {
            let copy = claim(&to, name);
            let points = fixture.send(&parts, format).await;
            assert!(points.iter().flatten().all(|(header, _)| header.format == format));
            receive(Staging::new(&to, &copy, &parts).unwrap(), &points).await.unwrap();
            assert_eq!(fs::read(name.path(&to.path()).join("rootfs/file")).unwrap(), b".\n");
            copy.discard(&to, TemporaryId::new(4)).await.unwrap();
        }
        volumes::delete_snapshots(&pool, name, TemporaryId::new(4)).await.unwrap();
    });
}

/// The kernel lists at most 255 subvolumes at a time.
#[test]
fn hundreds_of_subvolumes_are_found() {
    inside("contents::hundreds_of_subvolumes_are_found", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let name = volume("c1");
        let whole = claim(&pool, &name);
        let root = volumes::create_volume(&pool, &whole, Origin::Empty, TemporaryId::new(1))
            .await
            .unwrap();
        let create = "cd \"$0\"; for n in $(seq 260); do btrfs subvolume create $n; done";
        run("sh", &["-euc", create, &root.display().to_string()]);
        whole.discard(&pool, TemporaryId::new(2)).await.unwrap();
        assert!(!root.exists() && is_empty(&pool.path().join(".new")));
    });
}
