//! Volumes that are restored from off-site backups.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use base::id::TemporaryId;

use super::extras::{self, Extra, Repair, Totals};
use super::machine;
use crate::image::Room;
use crate::restic::{self, Problems, Repository};
use crate::storage::driver::{self, Kind};
use crate::storage::managed::contents;
use crate::storage::volumes::draft::place;
use crate::storage::volumes::flagged::Flagged;
use crate::storage::volumes::owners;
use crate::storage::volumes::subvolume::{self, Nested};
use crate::storage::volumes::tree::{Tree, holes};
use crate::storage::volumes::{Claim, Quota, Volume, block, close, pieces, quota, unfinished};
use crate::storage::{Error, Pool, blocking};

/// The bytes of holes from which a file is downloaded separately. restic fills the holes of the others until they are punched.
const HOLE_BYTES_MIN: u64 = 16 << 20;
/// The files that are downloaded separately. Each needs a process, and a pattern that restic compares with all paths.
const SEPARATE_FILES_MAX: usize = 256;

/// A tree in a snapshot of a repository.
#[derive(Clone, Debug)]
pub struct Saved {
    pub repository: Repository,
    /// The id of the snapshot.
    pub id: String,
    /// The [name](restic::Tree::name) of the tree.
    pub tree: PathBuf,
    /// The limit for the length of the disk, if the tree is the volume of a virtual machine.
    pub disk_bytes: Option<u64>,
}

/// Texts about the files that a restore has not written exactly.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// Lost files, contents and extended attributes.
    pub losses: Vec<String>,
    /// Flags of `chattr` that the pool cannot store, and subvolumes that are now directories.
    pub remarks: Vec<String>,
}

/// The preparations that the extras of a tree require.
#[derive(Default)]
struct Plan {
    /// The local copy of the extras.
    extras: PathBuf,
    totals: Totals,
    subvolumes: Vec<Nested>,
    /// The sparse files that are downloaded separately.
    separate: Vec<Sparse>,
    /// The paths that restic leaves out, which are all names of these files.
    except: Vec<PathBuf>,
    /// The bytes of holes that restic fills.
    filled: u64,
    disk: Option<Disk>,
}

/// A disk that is stored as pieces.
#[derive(Clone, Copy)]
struct Disk {
    size: u64,
    count: u64,
}

struct Sparse {
    path: PathBuf,
    size: u64,
}

/// Creates a volume, or a temporary snapshot that will replace its files. After an error, the caller discards the claim.
pub async fn restore_saved(
    pool: &Pool,
    claim: &Claim,
    snapshot: Option<&str>,
    saved: &Saved,
    quota: Quota,
    id: TemporaryId,
) -> Result<Differences, Error> {
    let driver = driver::of(pool)?;
    let new = unfinished(pool, &id);
    let scratch = saved.repository.scratch()?;
    let plan = Arc::new(Plan::download(saved, scratch.path()).await?);
    let mut rooms = [quota.for_volume(pool), quota::of_pool(pool).await?];
    Room::take(&mut rooms, plan.totals.files, plan.totals.data)?;
    Room::take(&mut rooms[1..], 0, plan.filled)?;
    driver.delete_volume(&new).await?;

    let restored = async {
        driver.create_volume(&new).await?;
        let tree = Tree::open(&contents(&new), matches!(driver, Kind::Btrfs))?;
        let differences = fill(saved, Arc::new(tree), plan).await?;
        if let Volume::Instance(_) = claim.volume_name() {
            let root = new.clone();
            let disk_bytes = saved.disk_bytes;
            blocking(move || complete_instance(&root, disk_bytes)).await?;
        }
        place(pool, &driver, claim, snapshot, &new).await.map(|_| differences)
    };

    let restored = Box::pin(restored).await;
    driver.delete_volume(&new).await?;
    restored
}

impl Plan {
    async fn download(saved: &Saved, scratch: &Path) -> Result<Self, Error> {
        let file = scratch.join(extras::FILE);
        let name = saved.tree.clone();
        let mut copy = File::create_new(&file).map_err(Error::host("create", &file))?;
        let write = move |mut data: BufReader<File>| io::copy(&mut data, &mut copy);
        saved.repository.download(&saved.id, &Path::new("/").join(extras::FILE), write).await?;
        blocking(move || {
            let mut plan = Self::default();
            let totals = extras::read(&file, &name, |path, extra| plan.add(path.as_ref(), extra))?;
            Ok(Self { extras: file, totals, ..plan })
        })
        .await
    }

    fn add(&mut self, path: &Path, extra: Extra) -> Result<(), Error> {
        if !path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            return Err(Error::host("restore", path)(ErrorKind::InvalidFilename.into()));
        }

        let path = path.to_owned();
        let has_room = self.except.len() < SEPARATE_FILES_MAX;
        match extra {
            Extra::Subvolume { is_read_only } => {
                self.subvolumes.push(Nested { path, is_read_only });
            }
            Extra::Holes { size, data } => match size.saturating_sub(data) {
                HOLE_BYTES_MIN.. if has_room => {
                    self.except.push(path.clone());
                    self.separate.push(Sparse { path, size });
                }
                holes => self.filled = self.filled.saturating_add(holes),
            },
            Extra::Link { original } => {
                match self.separate.iter().find(|file| file.path == original) {
                    Some(_) if has_room => self.except.push(path),
                    Some(file) => self.filled = self.filled.saturating_add(file.size),
                    None => {}
                }
            }
            Extra::Pieces { size, count } => self.disk = Some(Disk { size, count }),
            Extra::Attributes(_) | Extra::Special(_) | Extra::Flags(_) => {}
        }
        Ok(())
    }
}

/// Restores the files of an empty volume.
async fn fill(saved: &Saved, tree: Arc<Tree>, plan: Arc<Plan>) -> Result<Differences, Error> {
    let empty = Arc::clone(&tree);
    let planned = Arc::clone(&plan);
    blocking(move || create_subvolumes(&empty, &planned.subvolumes)).await?;

    let target =
        restic::Tree { name: saved.tree.clone(), directory: tree.path.clone(), disk: None };
    let mut problems = saved.repository.restore(&saved.id, &target, &plan.except).await?;
    for file in &plan.separate {
        if download_sparse(saved, Arc::clone(&tree), &file.path).await? != Some(file.size) {
            problems.push(format!("{:?} changed while it was backed up", file.path));
        }
    }

    if let Some(disk) = plan.disk {
        download_disk(saved, Arc::clone(&tree), disk).await?;
    }

    blocking(move || {
        let mut remarks = Problems::default();
        let mut flagged = Flagged::default();
        let mut repair = Repair {
            tree: &tree,
            written: &plan.except,
            problems: &mut problems,
            remarks: &mut remarks,
            flagged: &mut flagged,
        };
        extras::read(&plan.extras, &target.name, |path, extra| {
            repair.apply(path, extra);
            Ok(())
        })?;
        match flagged.apply_in(&tree) {
            Err(Error::LostAttributes(names)) => {
                problems.push(format!("The storage pool cannot store the flags of {names}"));
            }
            applied => applied?,
        }
        if tree.has_subvolumes {
            subvolume::lock(&tree.path, &plan.subvolumes)
                .map_err(Error::host("lock", &tree.path))?;
        }
        Ok(Differences { losses: problems.into_texts(), remarks: remarks.into_texts() })
    })
    .await
}

/// Creates the subvolumes into which restic restores. The volume has no links yet, so paths cannot lead out of it.
fn create_subvolumes(tree: &Tree, subvolumes: &[Nested]) -> Result<(), Error> {
    for nested in subvolumes.iter().filter(|_| tree.has_subvolumes) {
        let path = tree.path.join(&nested.path);
        let created = path.parent().map_or(Ok(()), fs::create_dir_all);
        created.and_then(|()| subvolume::create(&path)).map_err(Error::host("create", &path))?;
    }
    Ok(())
}

/// Writes a file with its holes. Returns its size, or `None` if it is not in the backup.
async fn download_sparse(
    saved: &Saved,
    tree: Arc<Tree>,
    path: &Path,
) -> Result<Option<u64>, Error> {
    let source = Path::new("/").join(&saved.tree).join(path);
    let path = path.to_owned();
    let write = move |mut data: BufReader<File>| {
        if data.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let file = tree.create_file(path.as_os_str())?;
        file.map(|file| holes::write_with_holes(data, &file)).transpose()
    };
    match saved.repository.download(&saved.id, &source, write).await {
        Err(restic::Error::NoSuchFile) => Ok(None),
        size => Ok(size?),
    }
}

async fn download_disk(saved: &Saved, tree: Arc<Tree>, disk: Disk) -> Result<(), Error> {
    let source = Path::new("/").join(pieces::directory(&saved.tree));
    let write = move |archive: BufReader<File>| {
        let file = tree.create_file(block::FILE.as_ref())?.ok_or(ErrorKind::NotFound)?;
        pieces::assemble(archive, &file, disk.size, disk.count)
    };
    Ok(saved.repository.download(&saved.id, &source, write).await?)
}

/// Checks the volume of an instance, and gives it the owners and the mode that volumes have here.
fn complete_instance(root: &Path, disk_bytes: Option<u64>) -> Result<(), Error> {
    machine::check(root, disk_bytes)?;
    let rootfs = root.join("rootfs");
    if rootfs.exists() {
        owners::unshift(&rootfs).map_err(Error::host("change the owners of", root))?;
    }
    close(root)
}
