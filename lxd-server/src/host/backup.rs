//! Files of backups, in LXD's format: `backup/index.yaml`, a directory for the instance or custom volume and one for each
//! snapshot.

use std::path::{Path, PathBuf};
use std::{fs, io};

use futures::Stream;
use shared_api::backups::{Compression, Config, Index};
use shared_api::volumes::BLOCK;
use tokio_util::bytes::Bytes;

use super::image::{self, Error};
use super::programs::Program;
use super::storage::volumes::block;
use super::tar::{self, Archive};
use crate::limits;

/// The configuration, which LXD also expects in each volume of an instance.
const CONFIG: &str = "backup.yaml";

/// The kind of a backup of a custom volume.
pub const CUSTOM: &str = "custom";

/// The contents of a new backup.
#[derive(Clone, Debug)]
pub struct Contents {
    pub index: Index,
    /// The directories of the snapshots and, last, that of the volume.
    pub volumes: Vec<PathBuf>,
}

/// Writes the file `backup` of an empty directory.
pub async fn write(
    contents: &Contents,
    compression: &Compression,
    directory: &Path,
) -> Result<(), Error> {
    let archive = Archive::new(&directory.join("backup"), compression);
    fill(archive, contents, directory)?.write().await?;
    for entry in fs::read_dir(directory).map_err(Error::file("read", directory))? {
        let path = entry.map_err(Error::file("read", directory))?.path();
        if path.extension().is_some() {
            fs::remove_file(&path).map_err(Error::file("delete", &path))?;
        }
    }
    Ok(())
}

/// Returns a backup without storing or compressing it. Only its configuration is written to `directory`.
pub fn stream(
    contents: &Contents,
    directory: &Path,
) -> Result<impl Stream<Item = io::Result<Bytes>> + use<>, Error> {
    let none = "none".parse().expect("this is a valid compression");
    Ok(fill(Archive::new(Path::new("-"), &none), contents, directory)?.stream())
}

/// Reads the index of a backup.
pub async fn read_index(file: &Path) -> Result<Index, Error> {
    let text = image::read_file(file, "backup/index.yaml").await?.ok_or(Error::NoIndex)?;
    serde_yaml::from_str(&text).map_err(Error::InvalidIndex)
}

/// Extracts the instance or a snapshot into an empty directory.
pub async fn extract(file: &Path, snapshot: Option<&str>, into: &Path) -> Result<(), Error> {
    let name = path(snapshot);
    let tar = tar::extract(into).arg("--file").arg(file).args(["--", &name]);
    tar.limit(limits::VOLUME_TIMEOUT).run().await?;
    // The option --strip-components would allow absolute paths.
    let mut folder = into.to_owned();
    for part in name.split('/') {
        folder.push(part);
        if !fs::symlink_metadata(&folder).is_ok_and(|found| found.is_dir()) {
            return Err(Error::InvalidPart(name.into()));
        }
    }
    for part in ["metadata.yaml", "rootfs", "templates"] {
        let path = folder.join(part);
        if fs::symlink_metadata(&path).is_ok() {
            fs::rename(&path, into.join(part)).map_err(Error::file("move", &path))?;
        }
    }
    let rest = into.join("backup");
    fs::remove_dir_all(&rest).map_err(Error::file("delete", &rest))
}

/// Extracts a custom volume or a snapshot of it into an empty directory.
pub async fn extract_custom(file: &Path, snapshot: Option<&str>, into: &Path) -> Result<(), Error> {
    let tar = tar::extract_directory(file, &custom_path(snapshot), into);
    tar.limit(limits::VOLUME_TIMEOUT).run().await?;
    Ok(())
}

/// Returns a program that writes the data of a block volume or of its snapshot to its standard output.
pub(super) fn read_block(file: &Path, snapshot: Option<&str>) -> Program {
    let tar = Program::new("tar").args(["--extract", "--to-stdout", "--force-local", "--file"]);
    tar.arg(file).args(["--", &block_path(snapshot)])
}

/// Adds the contents to an archive, and writes their configuration to `directory`.
fn fill(mut archive: Archive, contents: &Contents, directory: &Path) -> Result<Archive, Error> {
    let index = directory.join("index.yaml");
    write_yaml(&index, &contents.index)?;
    archive = archive.add(&index, "backup/index.yaml");
    let snapshots = contents.index.snapshots.iter().map(Some).chain([None]);
    let is_custom = contents.index.kind == CUSTOM;
    let described = contents.index.config.as_ref().and_then(|config| config.volume.as_ref());
    let is_block = described.is_some_and(|volume| volume.content_type == BLOCK);
    for (number, (volume, snapshot)) in contents.volumes.iter().zip(snapshots).enumerate() {
        if is_custom {
            let snapshot = snapshot.map(String::as_str);
            archive = match is_block {
                true => archive.add(&volume.join(block::FILE), &block_path(snapshot)),
                false => archive.add(volume, &custom_path(snapshot)),
            };
            continue;
        }
        let file = directory.join(format!("{number}.yaml"));
        write_yaml(&file, &config(&contents.index, snapshot))?;
        let name = path(snapshot.map(String::as_str));
        archive = archive.without(&volume.join(CONFIG)).add(volume, &name);
        archive = archive.add(&file, &format!("{name}/{CONFIG}"));
    }
    Ok(archive)
}

/// Returns the name of a directory in the archive of an instance.
fn path(snapshot: Option<&str>) -> String {
    snapshot.map_or("backup/container".to_owned(), |name| format!("backup/snapshots/{name}"))
}

/// Returns the name of a directory in the archive of a custom volume.
fn custom_path(snapshot: Option<&str>) -> String {
    snapshot.map_or("backup/volume".to_owned(), |name| format!("backup/volume-snapshots/{name}"))
}

/// Returns the name of a file in the archive of a block volume.
fn block_path(snapshot: Option<&str>) -> String {
    custom_path(snapshot) + ".img"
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
