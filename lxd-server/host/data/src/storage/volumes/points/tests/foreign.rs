//! Tests of sections that another cluster has written without following the rules.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use base::id::{PointId, SnapshotId};
use base::limits::TREE_DEPTH_MAX;
use tempfile::TempDir;

use crate::storage::volumes::changes::section::{self, Action};
use crate::storage::volumes::points::{DESCRIBED, Format, SectionHeader, Staging};
use crate::storage::volumes::{Claim, Limits, Quota, Volume, snapshot_path, temporary};
use crate::storage::{Pool, dir};

/// A volume of at most 1 MiB with the file `kept`, and with the link `out` to an empty directory outside of it.
struct Target {
    root: TempDir,
    pool: Pool,
    volume: Volume,
}

impl Target {
    fn new() -> Self {
        let root = tempfile::tempdir_in("/var/tmp").unwrap();
        let pool = Pool::for_test("pool", "dir", root.path());
        dir::create(&pool).unwrap();

        let copy = Self { root, pool, volume: Volume::custom("default", "data") };
        fs::create_dir(copy.path()).unwrap();
        fs::create_dir(copy.outside()).unwrap();
        fs::write(copy.path().join("kept"), "old").unwrap();
        symlink(copy.outside(), copy.path().join("out")).unwrap();
        copy
    }

    fn path(&self) -> PathBuf {
        self.volume.path(&self.pool.path())
    }

    fn outside(&self) -> PathBuf {
        self.root.path().join("outside")
    }

    /// Receives one section as a refresh, and returns the directory with its result.
    async fn receive(&self, changes: &[(&str, Action, &[u8])]) -> Result<PathBuf, String> {
        let mut changed = Vec::new();
        for (path, action, data) in changes {
            section::write(&mut changed, OsStr::new(path), action, data).unwrap();
        }
        section::end(&mut changed).unwrap();

        let header = SectionHeader::first(PointId::new(1), Some(DESCRIBED), Format::Files);
        self.receive_section(header, &changed).await
    }

    async fn receive_section(&self, header: SectionHeader, data: &[u8]) -> Result<PathBuf, String> {
        let name = temporary(SnapshotId::random());
        let claim = Claim::snapshots(&self.pool, &self.volume, [&name]).unwrap();
        let quota = Quota { volume: Some(1 << 20), project: None };
        let limits = Limits { quota, block_bytes: None };
        let names = [Some(name.clone())];
        let mut staging = Staging::foreign(&self.pool, &claim, &names, limits).await.unwrap();
        staging.describe().await.unwrap();

        let received = async {
            staging.receive(header, data).await?;
            staging.complete().await?;
            staging.activate().await
        };
        let received = Box::pin(received).await;
        staging.delete().await.unwrap();
        received.map_err(|error| error.to_string())?;
        Ok(snapshot_path(&self.pool, &self.volume, &name))
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[tokio::test]
async fn no_path_leads_out_of_the_volume() {
    let copy = Target::new();
    let absolute = copy.outside().join("file").display().to_string();

    for path in ["./out/file", "../../../outside/file", "./../../../outside/file", &absolute] {
        let create = (path, Action::Create { size: 0 }, &[][..]);
        let new = copy.receive(&[create, ("./inside", Action::Directory, &[])]).await.unwrap();

        assert!(new.join("inside").is_dir(), "{path}");
        assert_eq!(fs::read_dir(copy.outside()).unwrap().count(), 0, "{path}");
    }
}

#[tokio::test]
async fn changes_do_not_reach_the_files_that_the_volume_shares_with_the_refresh() {
    let copy = Target::new();
    let write = |path| {
        [(path, Action::Patch { size: 3 }, &[][..]), ("", Action::Block { offset: 0 }, &b"new"[..])]
    };
    let link = ("./other", Action::Link { original: "./kept".into() }, &[][..]);

    for changes in
        [Vec::from(write("./kept")), [link].into_iter().chain(write("./other")).collect()]
    {
        let new = copy.receive(&changes).await.unwrap();
        assert_eq!([read(&new.join("kept")), read(&copy.path().join("kept"))], ["new", "old"]);
    }
}

#[tokio::test]
async fn scattered_bytes_count_as_the_pages_that_they_occupy() {
    let mut changes = vec![("./sparse", Action::Create { size: 0 }, &[][..])];
    changes.extend((0..300).map(|page| ("", Action::Block { offset: page << 12 }, &b"x"[..])));
    // An error before this change shows that the writes have ended at the limit.
    changes.push(("..", Action::Directory, &[]));

    let error = Target::new().receive(&changes).await.unwrap_err();
    assert!(error.contains("exceeds the size of the volume"), "{error}");
}

#[tokio::test]
async fn directories_that_are_too_deep_to_delete_are_rejected() {
    let path = format!(".{}", "/d".repeat(TREE_DEPTH_MAX + 1));
    let error = Target::new().receive(&[(&path, Action::Directory, &[])]).await.unwrap_err();
    assert!(error.contains("damaged"), "{error}");
}

#[tokio::test]
async fn no_stream_of_a_driver_is_accepted() {
    for format in [Format::Btrfs, Format::Zfs, Format::Clones] {
        let header = SectionHeader::first(PointId::new(1), None, format);
        let error = Target::new().receive_section(header, b"").await.unwrap_err();
        assert!(error.contains("damaged"), "{format:?}: {error}");
    }
}

#[tokio::test]
async fn a_section_only_applies_to_the_one_before() {
    let first = SectionHeader::first(PointId::new(1), Some(DESCRIBED), Format::Files);
    let other_base = SectionHeader { base: Some(PointId::new(2)), ..first };

    for header in [other_base, SectionHeader { number: 1, ..first }] {
        let error = Target::new().receive_section(header, &[0; 4]).await.unwrap_err();
        assert_eq!(error, "The data did not arrive completely", "{header:?}");
    }
}
