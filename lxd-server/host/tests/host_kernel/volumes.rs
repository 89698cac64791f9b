//! Tests of instance volumes on `dir` and `btrfs` pools.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use base::id::TemporaryId;
use host::storage::{self, Pool, volumes};
use volumes::{Claim, Origin, Quota, Volume};

use crate::images::{describe, unified};
use crate::sandbox::{Sandbox, inside, run};

pub(crate) const IMAGE: &str = "0123abcd";

pub(crate) async fn pool(sandbox: &Sandbox, driver: &str) -> Pool {
    let mut pool = Pool {
        name: driver.parse().unwrap(),
        driver: driver.to_owned(),
        config: [("size".to_owned(), "400MiB".to_owned())].into(),
        root: sandbox.root(),
    };
    pool.config = storage::plan(&pool).await.unwrap();
    storage::create(&pool).await.unwrap();
    pool
}

/// Returns the volume of an instance.
pub(crate) fn volume(name: &str) -> Volume {
    Volume::Instance(name.to_owned())
}

pub(crate) fn claim(pool: &Pool, volume: &Volume) -> Claim {
    Claim::volume(pool, volume).unwrap()
}

pub(crate) async fn take_snapshot(pool: &Pool, volume: &Volume, name: &str) {
    let claim = Claim::snapshots(pool, volume, [name]).unwrap();
    volumes::copy_snapshot(pool, Origin::Volume(volume), &claim, name, id(3)).await.unwrap();
}

fn btrfs(args: &[&str], path: &Path) {
    run("btrfs", &[args, &[&path.display().to_string()]].concat());
}

pub(crate) fn is_empty(folder: &Path) -> bool {
    fs::read_dir(folder).unwrap().next().is_none()
}

fn id(number: i64) -> TemporaryId {
    TemporaryId::new(number)
}

#[test]
fn volumes_are_created_copied_restored_and_deleted() {
    inside("volumes::volumes_are_created_copied_restored_and_deleted", |sandbox| async move {
        let files = unified(&sandbox);
        let original = describe(&sandbox.scratch().join("image/rootfs"));
        for driver in ["dir", "btrfs"] {
            let pool = pool(&sandbox, driver).await;
            volumes::unpack_image(&pool, &files, IMAGE, Quota::default(), id(1)).await.unwrap();
            volumes::unpack_image(&pool, &files, IMAGE, Quota::default(), id(1)).await.unwrap();
            let c1 = volumes::create_volume(
                &pool,
                &claim(&pool, &volume("c1")),
                Origin::Image(IMAGE),
                id(2),
            )
            .await
            .unwrap();
            assert_eq!(c1, pool.path().join("containers/c1"));
            assert_eq!(describe(&c1.join("rootfs")), original, "{driver}");
            let found = fs::metadata(&c1).unwrap();
            assert_eq!((found.uid(), found.permissions().mode() & 0o7777), (0, 0o100));

            take_snapshot(&pool, &volume("c1"), "s1").await;
            fs::write(c1.join("rootfs/new"), "").unwrap();
            take_snapshot(&pool, &volume("c1"), "s2").await;
            volumes::rename_volume(&pool, &volume("c1"), &volume("c2")).await.unwrap();
            volumes::rename_snapshot(&pool, &volume("c2"), "s1", "s3").await.unwrap();
            let second = volume("c2");
            let third = volume("c3");
            let from = Origin::Snapshot(&second, "s3");
            let c3 =
                volumes::create_volume(&pool, &claim(&pool, &third), from, id(4)).await.unwrap();
            fs::write(c3.join("rootfs/writable"), "").unwrap();
            let from = Origin::Volume(&second);
            let c4 = volumes::create_volume(&pool, &claim(&pool, &volume("c4")), from, id(5))
                .await
                .unwrap();
            assert!(c4.join("rootfs/new").exists());
            volumes::replace_volume(&pool, &volume("c2"), "s3", None, None, id(6)).await.unwrap();
            let c2 = pool.path().join("containers/c2");
            assert_eq!(describe(&c2.join("rootfs")), original, "{driver}");
            fs::write(c2.join("rootfs/writable"), "").unwrap();

            let taken = Claim::volume(&pool, &volume("c4"));
            assert!(matches!(taken, Err(storage::Error::Occupied(_))));
            assert!(c4.join("rootfs/new").exists());
            for name in ["c2", "c3", "c4", "c4"] {
                volumes::delete_volume(&pool, &volume(name), id(8)).await.unwrap();
            }
            for name in ["s2", "s3", "s3"] {
                volumes::delete_snapshot(&pool, &volume("c2"), name, id(9)).await.unwrap();
            }
            volumes::delete_image(&pool, IMAGE).await.unwrap();
            for folder in [".new", "containers", "containers-snapshots", "images"] {
                assert!(is_empty(&pool.path().join(folder)), "{driver} {folder}");
            }
            storage::delete(&pool).await.unwrap();
        }
    });
}

#[test]
fn a_claim_only_covers_names_without_data() {
    inside("volumes::a_claim_only_covers_names_without_data", |sandbox| async move {
        for driver in ["dir", "btrfs"] {
            let pool = pool(&sandbox, driver).await;
            let name = volume("c1");
            let whole = claim(&pool, &name);
            let snapshots = name.snapshots_path(&pool.path());
            let root = volumes::create_volume(&pool, &whole, Origin::Empty, id(1)).await.unwrap();
            fs::create_dir_all(snapshots.join("foreign")).unwrap();
            let error =
                format!("{:?}", Claim::snapshots(&pool, &name, ["new", "foreign"]).unwrap_err());
            assert!(error.contains("Occupied"), "{error}");

            let part = Claim::snapshots(&pool, &name, ["new"]).unwrap();
            let other = volumes::copy_snapshot(&pool, Origin::Volume(&name), &part, "other", id(2));
            let error = format!("{:?}", other.await.unwrap_err());
            assert!(error.contains("PermissionDenied"), "{error}");
            volumes::copy_snapshot(&pool, Origin::Volume(&name), &part, "new", id(2))
                .await
                .unwrap();
            part.discard(&pool, id(3)).await.unwrap();
            assert_eq!(volumes::snapshot_names(&pool, &name).unwrap(), ["foreign"]);
            assert!(root.exists());

            // Snapshots stay with their volume if it cannot be renamed.
            fs::create_dir(volume("c2").path(&pool.path())).unwrap();
            let error = volumes::rename_volume(&pool, &name, &volume("c2")).await.unwrap_err();
            assert!(format!("{error:?}").contains("AlreadyExists"), "{error:?}");
            assert!(snapshots.join("foreign").exists());

            // Snapshots without a volume occupy its name, too.
            volumes::delete_volume(&pool, &name, id(4)).await.unwrap();
            let error = Claim::volume(&pool, &name).unwrap_err().to_string();
            assert!(error.contains("c1/foreign") && error.contains("lxd recover"), "{error}");
        }
    });
}

#[test]
fn subvolumes_of_containers_are_deleted() {
    inside("volumes::subvolumes_of_containers_are_deleted", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let c1 = volumes::create_volume(&pool, &claim(&pool, &volume("c1")), Origin::Empty, id(1))
            .await
            .unwrap();
        btrfs(&["subvolume", "create"], &c1.join("outer"));
        fs::create_dir(c1.join("outer/folder")).unwrap();
        btrfs(&["subvolume", "create"], &c1.join("outer/folder/inner\n subvolume"));
        let read_only = ["property", "set", "-t", "subvol"];
        let outer = c1.join("outer").display().to_string();
        run("btrfs", &[&read_only[..], &[&outer, "ro", "true"]].concat());
        volumes::delete_volume(&pool, &volume("c1"), id(1)).await.unwrap();
        assert!(is_empty(&pool.path().join("containers")) && is_empty(&pool.path().join(".new")));

        // A pool in a directory of a btrfs file system is deleted with its volumes.
        let source = pool.path().join("custom/source");
        fs::create_dir(&source).unwrap();
        let mut inner = Pool { name: "inner".parse().unwrap(), ..pool.clone() };
        inner.root = sandbox.scratch().join("other");
        fs::create_dir(&inner.root).unwrap();
        inner.config = [("source".to_owned(), source.display().to_string())].into();
        inner.config = storage::plan(&inner).await.unwrap();
        storage::create(&inner).await.unwrap();
        volumes::unpack_image(&inner, &unified(&sandbox), IMAGE, Quota::default(), id(1))
            .await
            .unwrap();
        btrfs(&["subvolume", "create"], &source.join("foreign"));
        storage::delete(&inner).await.unwrap();
        btrfs(&["subvolume", "delete"], &source.join("foreign"));
        assert!(is_empty(&source));
    });
}

#[test]
fn unfinished_volumes_are_removed() {
    inside("volumes::unfinished_volumes_are_removed", |sandbox| async move {
        for driver in ["dir", "btrfs"] {
            let pool = pool(&sandbox, driver).await;
            let new = pool.path().join(".new");
            // An interrupted copy, deletion and creation.
            fs::create_dir_all(new.join("1/rootfs")).unwrap();
            volumes::create_volume(&pool, &claim(&pool, &volume("c1")), Origin::Empty, id(1))
                .await
                .unwrap();
            assert!(is_empty(&new));
            fs::rename(pool.path().join("containers/c1"), new.join("2")).unwrap();
            fs::create_dir_all(new.join("3/rootfs")).unwrap();
            volumes::clean(&pool).await.unwrap();
            assert!(is_empty(&new), "{driver}");
        }
    });
}

#[test]
fn size_of_btrfs_volumes_is_limited() {
    inside("volumes::size_of_btrfs_volumes_is_limited", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        let c1 = volumes::create_volume(&pool, &claim(&pool, &volume("c1")), Origin::Empty, id(1))
            .await
            .unwrap();
        volumes::set_volume_size(&pool, &volume("c1"), None).await.unwrap();
        assert_eq!(volumes::volume_usage(&pool, &volume("c1")).await.unwrap(), None);
        volumes::set_volume_size(&pool, &volume("c1"), Some(10 << 20)).await.unwrap();
        let large = vec![1; 20 << 20];
        let full = fs::write(c1.join("file"), &large).unwrap_err();
        assert_eq!(full.kind(), std::io::ErrorKind::QuotaExceeded);
        volumes::set_volume_size(&pool, &volume("c1"), None).await.unwrap();
        fs::write(c1.join("file"), &large).unwrap();
        btrfs(&["filesystem", "sync"], &pool.path());
        let usage = volumes::volume_usage(&pool, &volume("c1")).await.unwrap();
        assert!(usage.is_some_and(|bytes| bytes >= 20 << 20), "{usage:?}");
    });
}

#[test]
fn size_of_dir_volumes_is_accepted_without_project_quotas() {
    inside(
        "volumes::size_of_dir_volumes_is_accepted_without_project_quotas",
        |sandbox| async move {
            let pool = pool(&sandbox, "dir").await;
            volumes::create_volume(&pool, &claim(&pool, &volume("c1")), Origin::Empty, id(1))
                .await
                .unwrap();
            volumes::set_volume_size(&pool, &volume("c1"), None).await.unwrap();
            volumes::set_volume_size(&pool, &volume("c1"), Some(1)).await.unwrap();
            assert!(!volumes::enforces_sizes(&pool));
            assert_eq!(volumes::volume_usage(&pool, &volume("c1")).await.unwrap(), None);
        },
    );
}
