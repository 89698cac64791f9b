//! Tests of the limits for images and backups, and of the way in which their files are read.

use std::fs;

use base::id::TemporaryId;
use host::export;
use host::image::{self, Files, Room};
use host::storage::{Pool, volumes};
use volumes::{BackupPart, Quota, Volume};

use crate::images::script;
use crate::sandbox::{Sandbox, inside, sh};
use crate::volumes::{IMAGE, claim, is_empty, pool};

/// Restores the custom volume in the file `backup.tar` with these snapshots. After an error, nothing may remain.
async fn restore(
    sandbox: &Sandbox,
    pool: &Pool,
    snapshots: &[&str],
    quota: Quota,
) -> Result<(), String> {
    let names = snapshots.iter().map(|name| Some((*name).to_owned())).chain([None]);
    let parts =
        Vec::from_iter(names.map(|snapshot| BackupPart { snapshot, ..BackupPart::default() }));
    let file = sandbox.scratch().join("backup.tar");
    let new = claim(pool, &Volume::custom("p", "v"));
    let restored =
        volumes::restore_backup(pool, &new, &file, &parts, quota, TemporaryId::new(1)).await;
    if restored.is_err() {
        new.discard(pool, TemporaryId::new(1)).await.unwrap();
        assert!(is_empty(&pool.path().join("custom")));
    }
    assert!(is_empty(&pool.path().join(".new")));
    restored.map(drop).map_err(|error| error.to_string())
}

#[test]
fn backups_must_fit_their_volume_project_and_pool() {
    inside("archives::backups_must_fit_their_volume_project_and_pool", |sandbox| async move {
        let pools = sandbox.root().join("storage-pools");
        fs::create_dir(&pools).unwrap();
        sh(&format!("mount -t tmpfs -o size=10M,nr_inodes=300 tmpfs {}", pools.display()));
        let pool = pool(&sandbox, "dir").await;
        let volume = Some(2 << 20);
        let project = Some(4 << 20);
        for (files, quota, expected) in [
            (
                "fill 3M volume/f",
                Quota { volume, project },
                "the size of the volume (2097152 bytes)",
            ),
            ("fill 5M $s/f", Quota { volume, project }, "\"limits.disk\" of the project"),
            (
                "fill 6M $s/f; fill 6M volume/f",
                Quota::default(),
                "exceeds the free space of the storage pool",
            ),
            ("fill 12M other", Quota::default(), "exceeds the free space of the storage pool"),
            ("cd volume; touch $(seq 300)", Quota::default(), "too many files for the free space"),
            // Holes need no space, and a snapshot may be larger than its volume.
            ("truncate --size 1T volume/f; fill 3M $s/f", Quota { volume, project }, ""),
        ] {
            let text = format!(
                "fill() {{ yes | head -c $1 >$2; }}; s=volume-snapshots/s; rm -rf backup; mkdir -p backup/volume backup/$s
                (cd backup; {files}); tar --sparse --zstd -cf backup.tar backup"
            );
            script(&sandbox, &text);
            let error = restore(&sandbox, &pool, &["s"], quota).await.err().unwrap_or_default();
            assert!(
                error.contains(expected) && error.is_empty() == expected.is_empty(),
                "{files}: {error}"
            );
        }
    });
}

#[test]
fn images_must_fit_their_instance() {
    inside("archives::images_must_fit_their_instance", |sandbox| async move {
        let pool = pool(&sandbox, "btrfs").await;
        script(
            &sandbox,
            "echo {} >metadata.yaml; tar -cf meta.tar metadata.yaml; mkdir large sparse
            yes | head -c 3M >large/file; truncate --size 30M sparse/file; touch sparse/a sparse/b
            for name in large sparse; do tar -cSzf $name.tar -C $name .; mksquashfs $name $name.squashfs -quiet; done",
        );
        let files = |name: &str| Files {
            metadata: sandbox.scratch().join("meta.tar"),
            rootfs: Some(sandbox.scratch().join(name)),
        };
        let quota = Quota { volume: Some(1 << 20), project: None };
        let temporary = TemporaryId::new(1);
        for format in ["tar", "squashfs"] {
            let [large, sparse] =
                ["large", "sparse"].map(|name| files(&format!("{name}.{format}")));
            let error =
                volumes::unpack_image(&pool, &large, IMAGE, quota, temporary).await.unwrap_err();
            let text = "The unpacked archive exceeds the size of the volume (1048576 bytes)";
            assert_eq!(error.to_string(), text);
            assert!(is_empty(&pool.path().join(".new")) && is_empty(&pool.path().join("images")));
            volumes::unpack_image(&pool, &sparse, IMAGE, quota, temporary).await.unwrap();
            volumes::delete_image(&pool, IMAGE).await.unwrap();

            let into = tempfile::tempdir().unwrap();
            let rooms = [Room::new("the test", u64::MAX).with_files(3)];
            let error = image::unpack(&sparse, into.path(), &rooms).await.unwrap_err();
            assert!(matches!(error, image::Error::TooManyFiles { .. }), "{error}");
        }
    });
}

#[test]
fn backups_of_all_tar_formats_are_read_once() {
    inside("archives::backups_of_all_tar_formats_are_read_once", |sandbox| async move {
        let pool = pool(&sandbox, "dir").await;
        let long = "s".repeat(90);
        // The decompressor counts its runs.
        let files = format!(
            "cp $(command -v gzip) gzip; printf '#!/bin/sh\\necho >>%s/runs; exec %s/gzip \"$@\"' $PWD $PWD >counter
            chmod +x counter; mount --bind counter $(command -v gzip)
            for part in volume volume-snapshots/a volume-snapshots/ab volume-snapshots/{long}; do
                mkdir -p backup/$part/d; echo $part >backup/$part/d/name
                for n in $(seq 40); do echo $n | dd of=backup/$part/holes bs=16K seek=$n status=none; done
            done"
        );
        script(&sandbox, &files);
        for options in ["-H gnu -S", "-H ustar", "-H pax -S", "-H pax --sparse-version=0.1"] {
            let only = "backup/volume backup/volume-snapshots/*/*";
            script(&sandbox, &format!("tar {options} -c {only} | ./gzip >backup.tar; : >runs"));
            restore(&sandbox, &pool, &[&long, "ab", "a"], Quota::default()).await.unwrap();
            let compare = "cd lxd/storage-pools/dir; diff -r custom/p_v ../../../backup/volume
                diff -r custom-snapshots/p_v ../../../backup/volume-snapshots; rm -r custom*/p_v; wc -l <../../../runs";
            assert_eq!(script(&sandbox, compare), "1\n", "{options}");
        }
    });
}

#[test]
fn invalid_backups_are_rejected() {
    inside("archives::invalid_backups_are_rejected", |sandbox| async move {
        let pool = pool(&sandbox, "dir").await;
        script(
            &sandbox,
            "mkdir -p backup/volume backup/volume-snapshots/s; seq 9999 >backup/volume/f",
        );
        let whole = "tar -c backup/volume-snapshots backup/volume";
        for (archive, expected) in [
            (format!("{whole} | head -c 20000"), "damaged or incomplete"),
            (format!("{whole} | head -c 1536"), "damaged or incomplete"),
            (format!("{whole} | sed s,volume/f,volume/g,"), "damaged or incomplete"),
            (format!("{whole} | gzip | head -c -4"), "unexpected end of file"),
            ("tar -c backup/volume".to_owned(), "\"backup/volume-snapshots/s\" is missing"),
            (format!("{whole} backup/volume-snapshots/s"), "are not consecutive"),
        ] {
            script(&sandbox, &format!("{archive} >backup.tar"));
            let error = restore(&sandbox, &pool, &["s"], Quota::default()).await.unwrap_err();
            assert!(error.contains(expected), "{archive}: {error}");
        }
        for (index, expected) in [
            (
                "echo \"snapshots: [$(seq -s ,s 5001)]\" | sed 's/\\[/[s/'",
                "contains more than 5000 snapshots",
            ),
            ("head -c 9M /dev/zero", "exceeds the limit for its description"),
        ] {
            script(&sandbox, &format!("{index} >backup/index.yaml; tar -cf backup.tar backup"));
            let error =
                export::read_index(&sandbox.scratch().join("backup.tar")).await.unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    });
}
