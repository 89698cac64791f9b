//! Tests of replicas between `dir` pools, which need no root.

mod foreign;
mod pauses;
mod reports;

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Cursor, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};

use proptest::prelude::{ProptestConfig, proptest};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use rustix::fs::{CWD, FileType, Mode, OFlags, XattrFlags};
use tempfile::TempDir;

use super::*;
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::changes::pass;
use crate::storage::volumes::changes::section::BLOCK_BYTES;
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{ChangedRanges, Claim, snapshot_path};

const INSTANCE: InstanceId = InstanceId::new(7);
/// Few names, so that edits often meet.
const NAMES: [&[u8]; 3] = [b"a", b"a b", b"\xff\n"];

/// A volume and the stores of its owner and of a holder.
struct Pair {
    root: TempDir,
    volume: Volume,
    path: PathBuf,
    owner: Store,
    holder: Store,
}

type Sections = Vec<(SectionHeader, Vec<u8>)>;

/// Edits a tree at random.
struct Editor {
    root: PathBuf,
    random: StdRng,
}

/// A stream that edits the tree while it is written.
struct Disturbed<'a>(&'a mut Editor, Vec<u8>);

impl Pair {
    fn new() -> Self {
        // /tmp can be a tmpfs, whose files are read in every round.
        let root = tempfile::tempdir_in("/var/tmp").unwrap();
        let volume = Volume::Instance("web".to_owned());
        let [owner, holder] = ["owner", "holder"].map(|name| {
            let pool = Pool::for_test(name, "dir", root.path());
            dir::create(&pool).unwrap();
            Store::new(&pool, INSTANCE, &volume)
        });
        let path = volume.path(&owner.pool.path());
        fs::create_dir(&path).unwrap();
        Self { root, volume, path, owner, holder }
    }

    async fn begin(&self, number: i64, base: Option<i64>) -> Capture {
        let source = Source::Volume(self.volume.clone());
        self.owner.begin(source, point(number), base.map(point), Format::Btrfs).await.unwrap()
    }

    async fn deliver(&self, sections: &Sections) -> Result<(), Error> {
        for (part, data) in sections {
            self.holder.receive(*part, Cursor::new(data.clone())).await?;
        }
        self.holder.seal(sections[0].0.point).await
    }

    /// Runs a round, checks its result and returns the bytes that were sent.
    async fn round(&self, number: i64, base: Option<i64>) -> usize {
        let sections = record(self.begin(number, base).await, || ()).await;
        self.deliver(&sections).await.unwrap();
        self.holder.settle(point(number)).await.unwrap();
        assert_eq!(self.replica(number), describe(&self.path));
        sections.iter().map(|(_, data)| data.len()).sum()
    }

    /// Applies a journal up to a random byte, as if the host had crashed there.
    async fn interrupt_settle(&self, number: i64, random: &mut StdRng) {
        let path = self.holder.journal(point(number));
        let Ok(journal) = fs::read(&path) else { return };
        fs::write(&path, &journal[..random.random_range(8..=journal.len())]).unwrap();
        let settled = self.holder.settle(point(number)).await;
        assert!(matches!(settled, Ok(()) | Err(Error::Interrupted)), "{settled:?}");
        fs::write(&path, journal).unwrap();
    }

    fn replica(&self, number: i64) -> BTreeMap<PathBuf, String> {
        describe(&self.holder.tree(point(number)))
    }
}

impl Editor {
    fn edit(&mut self, count: usize) {
        for _ in 0..count {
            // Many edits do not fit the present tree.
            let _ = self.try_edit();
        }
    }

    fn try_edit(&mut self) -> io::Result<()> {
        let path = self.path();
        let other = self.path();
        let random = &mut self.random;
        let open = || {
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK;
            rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR).map(File::from)
        };
        let mut length = || match random.random_range(0..4) {
            0 => random.random_range(0..100),
            1 => random.random_range(0..4) * BLOCK_BYTES,
            _ => random.random_range(0..3 * BLOCK_BYTES),
        };
        let offset = length();
        let size = usize::try_from(length()).unwrap();
        let byte = random.random_range(0..3u8);
        let name = ["user.a", "user.b"][size % 2];
        match random.random_range(0..16) {
            0..=3 => open()?.write_all_at(&vec![byte; size], offset),
            4 => open()?.set_len(offset),
            5..=6 => fs::create_dir(path),
            7 => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
            8..=9 => fs::rename(path, other),
            10..=11 => fs::hard_link(path, other),
            12 if byte == 0 => Ok(rustix::fs::mknodat(CWD, path, FileType::Fifo, Mode::RUSR, 0)?),
            12 => symlink(self.root.join("../../../../outside"), path),
            13 => open()?.set_permissions(fs::Permissions::from_mode(0o640 + u32::from(byte))),
            14 => Ok(rustix::fs::lsetxattr(path, name, &[byte], XattrFlags::empty())?),
            _ => Ok(rustix::fs::lremovexattr(path, name)?),
        }
    }

    /// Returns a path in an existing directory.
    fn path(&mut self) -> PathBuf {
        let mut path = self.root.clone();
        loop {
            path.push(OsStr::from_bytes(NAMES[self.random.random_range(0..NAMES.len())]));
            let is_directory = fs::symlink_metadata(&path).is_ok_and(|found| found.is_dir());
            if !is_directory || self.random.random_ratio(1, 4) {
                return path;
            }
        }
    }
}

impl Write for Disturbed<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if self.0.random.random_ratio(1, 8) {
            self.0.edit(1);
        }
        self.1.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn point(number: i64) -> PointId {
    PointId::new(number)
}

/// Returns the sections of a capture. `edit` runs after each live pass.
async fn record(mut capture: Capture, mut edit: impl FnMut()) -> Sections {
    let mut sections = Vec::new();
    while capture.wants_live_pass() {
        sections.push(section(&mut capture).await);
        edit();
    }
    capture.prepare().await.unwrap();
    sections.push(last_section(&mut capture).await);
    capture.finish().await.unwrap();
    sections
}

async fn section(capture: &mut Capture) -> (SectionHeader, Vec<u8>) {
    let header = capture.header;
    let mut data = Vec::new();
    capture.send(&mut data).await.unwrap();
    (header, data)
}

async fn last_section(capture: &mut Capture) -> (SectionHeader, Vec<u8>) {
    capture.fix().await.unwrap();
    section(capture).await
}

/// Returns everything about the entries of a tree that a replica keeps.
fn describe(root: &Path) -> BTreeMap<PathBuf, String> {
    let mut all = BTreeMap::new();
    let mut pending = vec![PathBuf::new()];
    let mut inodes = HashMap::new();
    while let Some(relative) = pending.pop() {
        let path = root.join(&relative);
        let found = fs::symlink_metadata(&path).unwrap();
        if found.is_dir() {
            let names = fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().file_name());
            let mut children = Vec::from_iter(names.map(|name| relative.join(name)));
            children.sort();
            pending.extend(children);
        }
        let contents = found.is_file().then(|| blake3::hash(&fs::read(&path).unwrap()));
        let extended = ["user.a", "user.b"].map(|name| {
            let mut value = [0u8];
            rustix::fs::lgetxattr(&path, name, &mut value[..]).ok().map(|_| value)
        });
        let first = inodes.entry(found.ino()).or_insert_with(|| relative.clone());
        let mode = found.mode();
        let time = found.modified();
        let target = fs::read_link(&path).ok();
        all.insert(
            relative,
            format!("{mode:o} {time:?} {contents:?} {target:?} {extended:?} {first:?}"),
        );
    }
    all
}

fn run(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn interrupted_rounds_keep_the_last_point_and_complete_ones_equal_the_source(seed: u64) {
        run(interrupted_rounds(seed));
    }

    #[test]
    fn edits_during_live_passes_are_corrected_by_the_last_pass(seed: u64) {
        run(disturbed_passes(seed));
    }
}

async fn interrupted_rounds(seed: u64) {
    let pair = Pair::new();
    let mut random = StdRng::seed_from_u64(seed);
    let mut editor = Editor { root: pair.path.clone(), random: StdRng::from_rng(&mut random) };
    editor.edit(60);
    pair.round(1, None).await;
    for number in 2..7 {
        let base = number - 1;
        let former = pair.replica(number - 1);
        editor.edit(random.random_range(0..20));
        let is_unchanged = pair.owner.is_unchanged(&pair.volume, point(base)).await.unwrap();
        assert!(!is_unchanged || describe(&pair.path) == former);
        let mut capture = pair.begin(number, Some(base)).await;
        let keeps_base = random.random_ratio(1, 4);
        if keeps_base {
            capture.keep_base();
        }
        let sections = record(capture, || editor.edit(10)).await;

        let mut cut = sections[..random.random_range(1..=sections.len())].to_vec();
        let data = &mut cut.last_mut().unwrap().1;
        data.truncate(random.random_range(0..data.len()));
        assert!(matches!(pair.deliver(&cut).await, Err(Error::Interrupted)));
        assert!(!pair.holder.has(point(number)));
        pair.deliver(&sections).await.unwrap();
        assert_eq!(pair.replica(base), former);

        pair.interrupt_settle(number, &mut random).await;
        pair.holder.settle(point(number)).await.unwrap();
        assert_eq!(pair.replica(number), describe(&pair.path));
        assert_eq!(pair.holder.has(point(base)), keeps_base);
    }
}

async fn disturbed_passes(seed: u64) {
    let pair = Pair::new();
    let mut random = StdRng::seed_from_u64(seed);
    let mut editor = Editor { root: pair.path.clone(), random: StdRng::from_rng(&mut random) };
    let tree = Tree::open(&pair.path, false).unwrap();
    let mut manifest = Manifest::default();
    let outside = pair.root.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("a"), "a file of the host").unwrap();
    let untouched = describe(&outside);
    editor.edit(40);
    for number in 1..5 {
        let base = (number > 1).then(|| point(number - 1));
        let format = Format::Files;
        let mut sections = Vec::new();
        for section in 0..3 {
            editor.edit(8);
            let mut to = Disturbed(&mut editor, Vec::new());
            let still = Activity::Still(Horizon::NONE);
            let ranges = &ChangedRanges::default();
            match section {
                2 => pass::send(&tree, still, ranges, &mut manifest, &mut to.1).unwrap(),
                _ => pass::send(
                    &tree,
                    Activity::InUse(Horizon::after_tick()),
                    ranges,
                    &mut manifest,
                    &mut to,
                )
                .unwrap(),
            };
            assert!(!String::from_utf8_lossy(&to.1).contains("of the host"));
            let point = point(number);
            let part = SectionHeader { point, base, format, number: section, replaces_base: true };
            sections.push((part, to.1));
        }
        pair.deliver(&sections).await.unwrap();
        pair.interrupt_settle(number, &mut random).await;
        pair.interrupt_settle(number, &mut random).await;
        pair.holder.settle(point(number)).await.unwrap();
        assert_eq!(pair.replica(number), describe(&pair.path));
        let file = pair.root.path().join("manifest");
        manifest.save(&file, &file.with_extension("new")).unwrap();
        manifest = Manifest::load(&file).unwrap();
    }
    assert_eq!(describe(&outside), untouched);
}

#[tokio::test]
async fn bytes_follow_the_change() {
    let pair = Pair::new();
    let block = usize::try_from(BLOCK_BYTES).unwrap();
    for number in 0..100 {
        fs::write(pair.path.join(number.to_string()), [1; 1000]).unwrap();
    }
    let large = File::create(pair.path.join("large")).unwrap();
    large.write_all_at(&vec![1; 20 * block], 0).unwrap();
    assert!(pair.round(1, None).await > 20 * block);
    assert!(pair.owner.is_unchanged(&pair.volume, point(1)).await.unwrap());
    assert!(pair.round(2, Some(1)).await < 20);

    large.write_all_at(b"changed", 5 * BLOCK_BYTES).unwrap();
    assert!(!pair.owner.is_unchanged(&pair.volume, point(2)).await.unwrap());
    assert!((block..block + 500).contains(&pair.round(3, Some(2)).await));
    fs::write(pair.path.join("5"), [2; 1000]).unwrap();
    assert!((1000..1500).contains(&pair.round(4, Some(3)).await));
    // Only the attributes of these files change.
    fs::write(pair.path.join("6"), [1; 1000]).unwrap();
    large.set_permissions(fs::Permissions::from_mode(0o600)).unwrap();
    assert!(pair.round(5, Some(4)).await < 500);
    fs::remove_file(pair.path.join("7")).unwrap();
    assert!(!pair.owner.is_unchanged(&pair.volume, point(5)).await.unwrap());
}

#[tokio::test]
async fn huge_holes_and_long_paths_are_replicated() {
    let pair = Pair::new();
    File::create(pair.path.join("sparse")).unwrap().write_all_at(b"end", 1 << 40).unwrap();
    let descend = |root: &Path| {
        (0..30).fold(File::open(root).unwrap(), |parent, _| {
            let name = "n".repeat(250);
            if root == pair.path {
                rustix::fs::mkdirat(&parent, &name, Mode::RWXU).unwrap();
            }
            rustix::fs::openat(&parent, &name, OFlags::RDONLY, Mode::empty()).unwrap().into()
        })
    };
    rustix::fs::symlinkat("bottom", descend(&pair.path), "link").unwrap();
    pair.deliver(&record(pair.begin(1, None).await, || ()).await).await.unwrap();
    let replica = pair.holder.tree(point(1));
    assert_eq!(
        rustix::fs::readlinkat(descend(&replica), "link", []).unwrap(),
        c"bottom".to_owned()
    );
    let sparse = fs::metadata(replica.join("sparse")).unwrap();
    assert!(sparse.len() == (1 << 40) + 3 && sparse.blocks() < 1000);
}

#[tokio::test]
async fn tree_that_is_too_deep_is_not_sent() {
    let pair = Pair::new();
    (0..=base::limits::TREE_DEPTH_MAX).fold(File::open(&pair.path).unwrap(), |parent, _| {
        rustix::fs::mkdirat(&parent, "d", Mode::RWXU).unwrap();
        rustix::fs::openat(&parent, "d", OFlags::RDONLY, Mode::empty()).unwrap().into()
    });
    let failed = pair.begin(1, None).await.send(tokio::io::sink()).await.unwrap_err();
    assert!(format!("{failed:?}").contains("nested too deeply"), "{failed}");
}

#[tokio::test]
async fn base_that_does_not_fit_is_reported() {
    let pair = Pair::new();
    let large = File::create(pair.path.join("large")).unwrap();
    large.write_all_at(b"one", 2 * BLOCK_BYTES).unwrap();
    pair.round(1, None).await;
    large.write_all_at(b"two", 0).unwrap();
    let sections = record(pair.begin(2, Some(1)).await, || ()).await;
    fs::remove_file(pair.holder.tree(point(1)).join("large")).unwrap();
    assert!(matches!(pair.deliver(&sections).await, Err(Error::NoBase)));
    pair.holder.prune(&[], &[point(1)]).await.unwrap();
    assert!(matches!(pair.deliver(&sections).await, Err(Error::NoBase)));

    fs::write(pair.owner.manifest(point(1)), "damaged").unwrap();
    assert_eq!(pair.begin(3, Some(1)).await.header.base, None);
    pair.round(3, Some(1)).await;
}

#[tokio::test]
async fn committed_journal_keeps_its_base_until_it_is_applied() {
    let pair = Pair::new();
    pair.round(1, None).await;
    for number in [2, 3] {
        fs::write(pair.path.join(number.to_string()), "data").unwrap();
        pair.deliver(&record(pair.begin(number, Some(number - 1)).await, || ()).await)
            .await
            .unwrap();
        pair.holder.prune(&[point(number)], &pair.holder.points().unwrap()).await.unwrap();
        assert_eq!(pair.holder.points().unwrap(), [point(number - 1), point(number)]);
    }
    let pool = &pair.holder.pool;
    let volume = &pair.volume;
    let claim = Claim::volume(pool, volume).unwrap();
    pair.holder.activate(point(3), &claim, None).await.unwrap();
    assert_eq!(describe(&volume.path(&pool.path())), describe(&pair.path));
    assert_eq!(pair.holder.points().unwrap(), []);
    for _ in 0..2 {
        pair.holder.deactivate(point(3), &claim, None).await.unwrap();
    }
    assert_eq!(pair.replica(3), describe(&pair.path));
}

#[tokio::test]
async fn snapshot_that_is_deleted_while_it_is_sent_fails() {
    let pair = Pair::new();
    let snapshot = snapshot_path(&pair.owner.pool, &pair.volume, "s1");
    fs::create_dir_all(snapshot.join("directory")).unwrap();
    let source = Source::Snapshot(pair.volume.clone(), "s1".to_owned());
    let mut capture = pair.owner.begin(source, point(1), None, Format::Files).await.unwrap();
    assert!(!capture.needs_pause() && !capture.wants_live_pass());
    capture.fix().await.unwrap();
    fs::remove_dir_all(snapshot).unwrap();
    let error = capture.send(tokio::io::sink()).await.unwrap_err().to_string();
    assert!(error.contains("s1"), "{error}");
    assert!(matches!(capture.finish().await, Err(Error::Interrupted)));
}

#[tokio::test]
async fn stores_are_deleted_except_for_the_kept_ones() {
    let pair = Pair::new();
    pair.round(1, None).await;
    let pool = &pair.holder.pool;
    let custom = Volume::custom("default", "data");
    let other = Store::new(pool, INSTANCE, &custom);
    other.create_folder().unwrap();
    fs::create_dir(other.tree(point(1))).unwrap();
    delete(pool, INSTANCE, &[Volume::Instance("renamed".to_owned())]).await.unwrap();
    assert!(pair.holder.has(point(1)) && !other.has(point(1)));
    assert_eq!(instances(pool).await.unwrap(), [INSTANCE]);
    delete(pool, INSTANCE, &[]).await.unwrap();
    assert_eq!(instances(pool).await.unwrap(), []);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn reported_ranges_give_the_same_replica(seed: u64) {
        run(reported_writes(seed));
    }
}

async fn reported_writes(seed: u64) {
    let pair = Pair::new();
    let mut random = StdRng::seed_from_u64(seed);
    let disk = File::create(pair.path.join("disk")).unwrap();
    pair.round(1, None).await;

    for number in 2..10 {
        disk.set_len(random.random_range(0..8 * BLOCK_BYTES)).unwrap();
        let size = disk.metadata().unwrap().len();
        let mut written = Vec::new();
        for _ in 0..random.random_range(0..4) {
            let start = random.random_range(0..=size);
            let data = vec![random.random_range(0..3); random.random_range(0..150_000)];
            disk.write_all_at(&data, start).unwrap();
            written.push(start..start + data.len() as u64);
        }

        let mut ranges = ChangedRanges::default();
        ranges.insert("disk".as_ref(), written);
        let mut capture = pair.begin(number, Some(number - 1)).await;
        capture.report(ranges);
        let sections = vec![last_section(&mut capture).await];
        capture.finish().await.unwrap();

        pair.deliver(&sections).await.unwrap();
        pair.holder.settle(point(number)).await.unwrap();
        assert_eq!(pair.replica(number), describe(&pair.path));
    }
}
