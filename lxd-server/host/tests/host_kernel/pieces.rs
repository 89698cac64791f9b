//! Tests of disks that are stored in pieces, with the real restic and FUSE.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use host::restic::{Error, Tree};
use host::storage::Pool;
use host::storage::volumes::pieces::{BYTES, Pieces, Versions};
use host::storage::volumes::{Differences, LiveCopy, Quota, Saved, Volume, block};
use jiff::Timestamp;

use crate::restic::{create, fill, restore, store};
use crate::sandbox::{Sandbox, inside, run};
use crate::volumes::{is_empty, pool};

/// The length of the disk, which restic could not read in the time of a test, and whose last piece is short.
const LENGTH: u64 = (1 << 40) + 8192;
/// The offsets with data in the tests. The second piece and the end of the disk are holes at first.
const PLACES: [u64; 5] = [0, BYTES + 7, 2 * BYTES, 300 * BYTES, LENGTH - 8];

/// A block volume in a `dir` pool, and the guest that writes to it.
struct Guest {
    pool: Pool,
    volume: Volume,
    directory: PathBuf,
    versions: Versions,
    changes: Vec<Range<u64>>,
}

impl Guest {
    async fn new(sandbox: &Sandbox) -> Self {
        let pool = pool(sandbox, "dir").await;
        let volume = Volume::custom("default", "disk");
        let files =
            format!("truncate --size {LENGTH} root.img; chown 5:6 root.img; echo old >nvram");
        let directory = fill(&pool, &volume, &files).await;

        let versions = Versions::new(Timestamp::UNIX_EPOCH);
        let mut guest = Self { pool, volume, directory, versions, changes: Vec::new() };
        [0, 2, 3].into_iter().for_each(|place| guest.write(place, 1));
        guest
    }

    fn write(&mut self, place: usize, value: u64) {
        let disk = File::options().write(true).open(self.directory.join(block::FILE)).unwrap();
        disk.write_all_at(&value.to_be_bytes(), PLACES[place]).unwrap();
        self.changes.push(PLACES[place]..PLACES[place] + 8);
    }

    fn take_changes(&mut self) -> Option<Vec<Range<u64>>> {
        self.versions.renew(&self.changes, Timestamp::UNIX_EPOCH);
        Some(std::mem::take(&mut self.changes))
    }

    async fn update(&mut self, live_copy: &mut LiveCopy) {
        live_copy.update(self.take_changes(), &self.versions).await.unwrap();
    }

    /// Returns the original files, as a first pass reads them.
    async fn in_place(&mut self) -> Tree {
        self.take_changes();
        let pieces = Pieces::open(&self.directory, self.versions.clone()).await.unwrap();
        tree(&self.directory, pieces)
    }

    /// Returns an empty live copy for the changes since a first pass.
    fn live_copy_after(&self, first: &Tree) -> LiveCopy {
        let base = first.disk.as_ref().map(|disk| disk.layout.clone());
        LiveCopy::new(&self.pool, &self.volume, base).unwrap()
    }

    async fn finish(&mut self, live_copy: &mut LiveCopy) -> Tree {
        self.update(live_copy).await;
        live_copy.complete().await.unwrap();
        tree(live_copy.directory(), live_copy.pieces(self.versions.clone()).await.unwrap())
    }
}

fn tree(directory: &Path, pieces: Pieces) -> Tree {
    Tree { name: "instance".into(), directory: directory.to_owned(), disk: Some(Arc::new(pieces)) }
}

fn values(directory: &Path) -> [u64; 5] {
    let disk = File::open(directory.join(block::FILE)).unwrap();
    assert_eq!(disk.metadata().unwrap().len(), LENGTH);

    PLACES.map(|offset| {
        let mut value = [0; 8];
        disk.read_exact_at(&mut value, offset).unwrap();
        u64::from_be_bytes(value)
    })
}

#[test]
fn a_second_pass_only_needs_the_changed_pieces() {
    inside("pieces::a_second_pass_only_needs_the_changed_pieces", |sandbox| async move {
        let repository = create(&sandbox).await;
        let mut guest = Guest::new(&sandbox).await;
        let first = [guest.in_place().await];
        let parent = store(&repository, &first, None).await.unwrap().id;

        let mut live_copy = guest.live_copy_after(&first[0]);
        guest.write(0, 2);
        guest.write(1, 2);
        guest.update(&mut live_copy).await;
        guest.write(0, 0);
        guest.write(1, 3);
        guest.write(4, 3);
        fs::write(guest.directory.join("nvram"), "new").unwrap();
        let second = [guest.finish(&mut live_copy).await];
        assert_eq!(values(live_copy.directory()), [0, 3, 0, 0, 3]);

        (0..PLACES.len()).for_each(|place| guest.write(place, 4));
        let stored = store(&repository, &second, Some(&parent)).await.unwrap();
        assert_eq!(stored.problems, [""; 0]);
        live_copy.delete().await.unwrap();

        let saved = Saved { repository, id: stored.id, tree: "instance".into(), disk_bytes: None };
        let copy = Volume::custom("default", "copy");
        assert_eq!(
            restore(&saved, &guest.pool, &copy, Quota::default()).await.unwrap(),
            Differences::default()
        );

        let copy = copy.path(&guest.pool.path());
        let disk = fs::metadata(copy.join(block::FILE)).unwrap();
        assert_eq!(values(&copy), [0, 3, 1, 1, 3]);
        assert_eq!(fs::read(copy.join("nvram")).unwrap(), b"new");
        assert!(disk.uid() == 5 && disk.blocks() < 1000, "{disk:?}");
    });
}

#[test]
fn a_second_pass_fails_without_its_first_one() {
    inside("pieces::a_second_pass_fails_without_its_first_one", |sandbox| async move {
        let repository = create(&sandbox).await;
        let mut guest = Guest::new(&sandbox).await;
        let first = guest.in_place().await;

        let mut live_copy = guest.live_copy_after(&first);
        let second = [guest.finish(&mut live_copy).await];
        let error = store(&repository, &second, Some("0123456789abcdef")).await.unwrap_err();
        assert!(error.to_string().contains("has lost its first pass"), "{error}");

        live_copy.delete().await.unwrap();
        assert!(is_empty(&guest.pool.path().join(".new")));
    });
}

#[test]
fn a_live_copy_copies_everything_after_unknown_changes() {
    inside("pieces::a_live_copy_copies_everything_after_unknown_changes", |sandbox| async move {
        let mut guest = Guest::new(&sandbox).await;
        let first = guest.in_place().await;
        let mut live_copy = guest.live_copy_after(&first);

        for value in [2, 0] {
            guest.write(1, value);
            guest.changes.clear();
            guest.versions = Versions::new(Timestamp::from_second(value as i64 + 1).unwrap());
            live_copy.update(None, &guest.versions).await.unwrap();
            assert_eq!(values(live_copy.directory()), [1, value, 1, 1, 0]);
        }

        guest.write(3, 5);
        guest.update(&mut live_copy).await;
        assert_eq!(values(live_copy.directory()), [1, 0, 1, 5, 0]);
    });
}

#[test]
fn the_commands_of_the_manual_recover_a_disk() {
    inside("pieces::the_commands_of_the_manual_recover_a_disk", |sandbox| async move {
        let mut repository = create(&sandbox).await;
        let link = sandbox.scratch().join("linked [data]");
        symlink(&repository.directory, &link).unwrap();
        repository.directory = link;

        let mut guest = Guest::new(&sandbox).await;
        let id = store(&repository, &[guest.in_place().await], None).await.unwrap().id;
        let whole = repository.list(&id, "/instance/root.img", false).await;
        assert_eq!(whole.unwrap_err(), Error::NoSuchFile);

        let page = include_str!("../../../../man/guide/backups.md");
        let block = page.split("```").find(|block| block.contains("root.img bs=")).unwrap();
        let (_, commands) = block.split_once('\n').unwrap();

        let directory = sandbox.scratch().display().to_string();
        let start =
            r#"cd "$0"; export RESTIC_REPOSITORY=$1 RESTIC_PASSWORD=$2 RESTIC_CACHE_DIR=cache"#;
        let script = format!("{start}\n{}", commands.replace("ID", &id));
        run("sh", &["-euc", &script, &directory, &repository.url, &repository.secrets.password]);
        assert_eq!(values(sandbox.scratch()), [1, 0, 1, 1, 0]);
    });
}
