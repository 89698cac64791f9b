//! Files of backups, in LXD's format: `backup/index.yaml`, a directory for the instance or custom volume and one for each
//! snapshot. Each directory of a virtual machine is followed by its raw disk.

mod attached;
mod flags;
mod machine;
pub mod proxmox;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::{fs, io, slice};

use futures::Stream;
use shared_api::exports::{Compression, Config, Index};
use shared_api::instances::InstanceKind;
use shared_api::instances::application::DEFAULTS_FILE;
use shared_api::volumes::is_disk;
use tokio::process::ChildStdout;
use tokio_util::bytes::Bytes;

pub use super::tar::Source;
pub use attached::Rest;

use self::flags::Lists;
use super::allowance::Allowance;
use super::image::{EXIT_CODE, Error, FORMER_VOLUMES, check_data_in_root};
use super::storage::volumes::block;
use super::storage::volumes::flagged::Flagged;
use super::tar::{self, Archive, Reader, Room};
use base::limits;

/// The configuration, which LXD also expects in each volume of an instance.
const CONFIG: &str = "backup.yaml";

/// The directory with the instance or custom volume that a backup is named after.
const ROOT: &str = "backup";

/// The end of the name of a raw disk.
const DISK_SUFFIX: &str = ".img";

/// The kind of a backup of a custom volume.
pub const CUSTOM: &str = "custom";

/// The contents of a new backup.
#[derive(Clone, Debug)]
pub struct NewExport {
    pub index: Index,
    /// The directories of the snapshots and, last, that of the volume. Those of each attached volume follow.
    pub volumes: Vec<PathBuf>,
}

/// The kind of volume in a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A container.
    Instance,
    Machine,
    /// A custom volume with files.
    Files,
    /// A custom block volume.
    Block,
}

/// A backup whose volume and snapshots are read in the order in which it contains them, so that it is only read once.
pub struct Parts {
    reader: Reader,
    layout: Layout,
    /// The directory in the archive that has the parts.
    root: String,
    /// The numbers of the wanted parts by their names in the archive, or `None` for those that were found.
    numbers: HashMap<String, Option<usize>>,
    /// The name of the part whose files come next.
    current: String,
    /// Whether the whole archive is the root directory of an instance.
    is_proxmox: bool,
    /// The flags of the present part.
    flagged: Flagged,
}

/// Writes the file `backup` of an empty directory.
pub async fn write(
    contents: &NewExport,
    compression: &Compression,
    directory: &Path,
    allowance: &Allowance,
) -> Result<(), Error> {
    let archive = archive(contents, directory).await?;
    archive.write(&directory.join("backup"), compression, allowance).await?;
    for entry in fs::read_dir(directory).map_err(Error::file("read", directory))? {
        let path = entry.map_err(Error::file("read", directory))?.path();
        if path.extension().is_some() {
            fs::remove_file(&path).map_err(Error::file("delete", &path))?;
        }
    }
    Ok(())
}

/// Writes a backup to a file or a pipe. Its configuration is also written to `directory`.
pub async fn write_to(
    contents: &NewExport,
    compression: &Compression,
    directory: &Path,
    to: fs::File,
) -> Result<(), Error> {
    archive(contents, directory).await?.write_to(to, compression).await
}

/// Returns a backup without storing or compressing it. Only its configuration is written to `directory`.
pub async fn stream(
    contents: &NewExport,
    directory: &Path,
) -> Result<impl Stream<Item = io::Result<Bytes>> + use<>, Error> {
    Ok(archive(contents, directory).await?.stream())
}

/// Reads the index of a backup.
pub async fn read_index(file: impl Into<Source>) -> Result<Index, Error> {
    let text = Reader::open(file).await?.find(&["backup/index.yaml"]).await?;
    let text = text.ok_or(Error::NoIndex)?;
    let index = Index::parse(&text).map_err(Error::InvalidIndex)?;
    check_index(&index).map(|()| index)
}

/// Checks the limits of an index.
pub fn check_index(index: &Index) -> Result<(), Error> {
    let described = index.config.iter().flat_map(|c| [c.snapshots.len(), c.volume_snapshots.len()]);
    if described.chain([index.snapshots.len()]).any(|count| count > limits::BACKUP_SNAPSHOTS_MAX) {
        return Err(Error::TooManySnapshots);
    }
    index.attached.iter().try_for_each(check_index)
}

impl Parts {
    /// Opens a backup. `wanted` contains the names of snapshots, and `None` for the volume.
    pub async fn open(
        file: impl Into<Source>,
        layout: Layout,
        wanted: &[Option<&str>],
    ) -> Result<Self, Error> {
        let source: Source = file.into();
        let is_attached = matches!(source, Source::Rest(_));
        let reader = Reader::open(source).await?;
        let root = reader.name().filter(|_| is_attached).and_then(attached::root_of);
        let root = root.unwrap_or_else(|| ROOT.to_owned());

        let numbers =
            wanted.iter().zip(0..).map(|(part, number)| (layout.path(&root, *part), Some(number)));
        let numbers = numbers.collect();

        let is_proxmox = layout == Layout::Instance && proxmox::is_backup(&reader);
        let flagged = Flagged::default();
        Ok(Self { reader, layout, root, numbers, current: String::new(), is_proxmox, flagged })
    }

    /// Skips to the next wanted part, and returns its position among them. Skipped files count in the rooms.
    pub async fn advance(&mut self, rooms: &mut [Room]) -> Result<Option<usize>, Error> {
        if self.is_proxmox {
            return Ok(self.numbers.get_mut(&self.layout.path(ROOT, None)).and_then(Option::take));
        }

        while let Some(name) = self.reader.name() {
            if attached::root_of(name).is_some_and(|root| root != self.root)
                && self.numbers.values().all(Option::is_none)
            {
                break;
            }

            if flags::is_list(name, &self.root) {
                self.read_flags(rooms).await?;
                continue;
            }

            // The name of a volume has two components, and that of a snapshot three. Attached ones have two more.
            let name = String::from_utf8_lossy(name).into_owned();
            let components = Vec::from_iter(name.split('/').take(5));
            for part in (2..=components.len()).map(|length| components[..length].join("/")) {
                if let Some(number) = self.numbers.get_mut(&part) {
                    self.current.clone_from(&part);
                    // A second run of tar would follow the links that the first one has created.
                    return number.take().map(Some).ok_or(Error::Scattered(part));
                }
            }
            self.flagged = Flagged::default();
            self.reader.skip(rooms).await?;
        }
        Ok(None)
    }

    /// Extracts the present part into an empty directory.
    pub async fn extract(&mut self, into: &Path, rooms: &mut [Room]) -> Result<(), Error> {
        if self.is_proxmox {
            return Box::pin(proxmox::extract(&mut self.reader, into, rooms)).await;
        }

        let Self { reader, layout, current, .. } = self;
        let is_wanted = |name: &[u8]| is_in(name, current);
        let keep = match layout {
            Layout::Instance => keep_container_files,
            Layout::Machine => machine::keep_files,
            Layout::Files | Layout::Block => {
                return reader
                    .extract(tar::extract_directory(current, into), is_wanted, rooms)
                    .await;
            }
        };

        reader.extract(tar::extract(into), is_wanted, rooms).await?;
        keep(&find_directory(into, current)?, into)?;

        let rest = into.join("backup");
        fs::remove_dir_all(&rest).map_err(Error::file("delete", &rest))
    }

    /// Passes the data of the present part of a block volume to `write`. An error of `write` takes precedence.
    pub(super) async fn read_block<E: From<Error>, F: Future<Output = Result<(), E>>>(
        &mut self,
        write: impl FnOnce(ChildStdout) -> F,
    ) -> Result<(), E> {
        let mut tar = tar::print().spawn(Stdio::piped(), Stdio::piped()).map_err(Error::from)?;
        let input = tar.stdin();
        let output = tar.stdout();
        let Self { reader, current, .. } = self;
        // Zeros need no space, so the writer counts the bytes.
        let mut rooms = [Room::new("a block volume", u64::MAX).with_files(1)];
        let is_wanted = |name: &[u8]| name == current.as_bytes();
        let (written, read) =
            tokio::join!(write(output), reader.feed(tar, input, is_wanted, &mut rooms));
        written.and(read.map_err(E::from))
    }

    /// Checks that the parts are complete, after [`Self::advance`] has reached their end. If attached volumes follow, the
    /// caller has to continue with the result.
    pub async fn finish(self) -> Result<Option<Rest>, Error> {
        if self.reader.name().and_then(attached::root_of).is_some() && !self.is_proxmox {
            return Ok(Some(Rest(Box::new(self.reader))));
        }

        self.reader.finish().await?;
        let missing = self.numbers.into_iter().find(|(_, number)| number.is_some());
        missing.map_or(Ok(None), |(name, _)| Err(Error::InvalidPart(name.into())))
    }
}

impl Layout {
    /// Returns the name of a snapshot or of the volume in the archive.
    fn path(self, root: &str, snapshot: Option<&str>) -> String {
        match (self, snapshot) {
            (Self::Instance, None) => format!("{root}/container"),
            (Self::Instance, Some(name)) => format!("{root}/snapshots/{name}"),
            (Self::Machine, None) => format!("{root}/virtual-machine"),
            (Self::Machine, Some(name)) => format!("{root}/virtual-machine-snapshots/{name}"),
            (Self::Files, None) => format!("{root}/volume"),
            (Self::Files, Some(name)) => format!("{root}/volume-snapshots/{name}"),
            (Self::Block, _) => Self::Files.path(root, snapshot) + DISK_SUFFIX,
        }
    }
}

/// Returns whether an entry is a part or is in it.
fn is_in(name: &[u8], part: &str) -> bool {
    name.strip_prefix(part.as_bytes()).is_some_and(|rest| matches!(rest, [] | [b'/', ..]))
}

/// Returns the place of a directory that was extracted into `root`, unless the way to it has a link.
fn find_directory(root: &Path, name: &str) -> Result<PathBuf, Error> {
    // The option --strip-components would allow absolute paths.
    let mut folder = root.to_owned();
    for part in name.split('/') {
        folder.push(part);
        if !fs::symlink_metadata(&folder).is_ok_and(|found| found.is_dir()) {
            return Err(Error::InvalidPart(name.into()));
        }
    }
    Ok(folder)
}

fn keep_container_files(folder: &Path, volume: &Path) -> Result<(), Error> {
    check_data_in_root(folder)?;
    move_up(folder, volume, |name| {
        matches!(name, "metadata.yaml" | "rootfs" | "templates")
            || matches!(name, DEFAULTS_FILE | EXIT_CODE | FORMER_VOLUMES)
    })
}

/// Moves some files of an instance from their directory in the archive to the root of its volume.
fn move_up(folder: &Path, volume: &Path, is_kept: fn(&str) -> bool) -> Result<(), Error> {
    for entry in fs::read_dir(folder).map_err(Error::file("read", folder))? {
        let name = entry.map_err(Error::file("read", folder))?.file_name();
        if name.to_str().is_some_and(is_kept) {
            let path = folder.join(&name);
            fs::rename(&path, volume.join(name)).map_err(Error::file("move", &path))?;
        }
    }
    Ok(())
}

/// Returns an archive with the contents, and writes their configuration and the lists of their flags to `directory`.
async fn archive(contents: &NewExport, directory: &Path) -> Result<Archive, Error> {
    let index = directory.join("index.yaml");
    write_yaml(&index, &contents.index)?;
    let lists = Lists::write(&contents.volumes, directory).await?;
    let mut archive = Archive::new().add(&index, "backup/index.yaml");
    let mut volumes = contents.volumes.iter();
    if contents.index.kind == CUSTOM {
        return Ok(add_custom(archive, ROOT, &contents.index, &mut volumes, &lists));
    }

    let snapshots = contents.index.snapshots.iter().map(Some).chain([None]);
    let has_disk = contents.index.kind.parse().is_ok_and(InstanceKind::has_block_disks);
    let layout = if has_disk { Layout::Machine } else { Layout::Instance };
    for (number, (snapshot, volume)) in snapshots.zip(&mut volumes).enumerate() {
        let file = directory.join(format!("{number}.yaml"));
        write_yaml(&file, &config(&contents.index, snapshot))?;
        let name = layout.path(ROOT, snapshot.map(String::as_str));
        archive = lists.add(archive, ROOT, volume);
        archive = archive.without(&volume.join(CONFIG)).add(volume, &name);
        archive = archive.add(&file, &format!("{name}/{CONFIG}"));
        if has_disk {
            archive = archive.add_separately(&volume.join(block::FILE), &(name + DISK_SUFFIX));
        }
    }

    for (number, index) in contents.index.attached.iter().enumerate() {
        archive = add_custom(archive, &attached::root(number), index, &mut volumes, &lists);
    }
    Ok(archive)
}

/// Adds a custom volume and its snapshots, which are the next `directories`.
fn add_custom(
    mut archive: Archive,
    root: &str,
    index: &Index,
    directories: &mut slice::Iter<'_, PathBuf>,
    lists: &Lists,
) -> Archive {
    let described = index.config.as_ref().and_then(|config| config.volume.as_ref());
    let is_block = described.is_some_and(|volume| is_disk(&volume.content_type));

    let snapshots = index.snapshots.iter().map(|name| Some(name.as_str())).chain([None]);
    for (snapshot, volume) in snapshots.zip(directories) {
        archive = lists.add(archive, root, volume);
        archive = match is_block {
            true => archive.add(&volume.join(block::FILE), &Layout::Block.path(root, snapshot)),
            false => archive.add(volume, &Layout::Files.path(root, snapshot)),
        };
    }
    archive
}

/// Returns the configuration of the instance, or without the snapshots for one of them.
fn config(index: &Index, snapshot: Option<&String>) -> Config {
    let mut config = index.config.clone().unwrap_or_default();
    if snapshot.is_some() {
        config.snapshots.clear();
        config.volume_snapshots.clear();
    }
    config
}

fn write_yaml(path: &Path, value: &impl serde::Serialize) -> Result<(), Error> {
    let text = serde_yaml::to_string(value).map_err(Error::InvalidIndex)?;
    fs::write(path, text).map_err(Error::file("write", path))
}
