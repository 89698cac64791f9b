//! Keeps the data of an application when it gets the files of another image.

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use tokio::task::spawn_blocking;

use super::Defaults;
use crate::image::FORMER_VOLUMES;
use crate::instance::{Error, metadata};
use crate::storage::volumes::carry::{Carried, Route};
use crate::storage::volumes::owners;

/// Copies the directories that any image of a stopped application has declared as `Volumes` from its volume into the
/// unfinished volume `new`. Returns whether `new` has changed.
///
/// A disk at such a path makes no difference, because an empty volume only receives the data at the next start.
///
/// # Errors
/// The application has such data, and `new` is not from an OCI image.
pub async fn keep_data(volume: &Path, new: &Path) -> Result<bool, Error> {
    if !super::exists(volume) {
        return Ok(false);
    }
    let paths = declared(volume, new).map_err(|error| Error::Change(error.to_string()))?;
    let list = serde_json::to_vec(&paths).expect("the paths are UTF-8");

    let [old_root, new_root] = [volume, new].map(|volume| volume.join("rootfs"));
    let is_application = super::exists(new);
    let copy = move || {
        // A directory precedes its contents in the set.
        let mut done = Vec::new();
        paths
            .iter()
            .try_for_each(|path| carry(&old_root, &new_root, path, is_application, &mut done))
    };
    spawn_blocking(copy).await.expect("the work does not panic and is not cancelled")?;

    if is_application {
        let written =
            async { metadata::write_file(metadata::folder(new)?, FORMER_VOLUMES, &list).await };
        written.await.map_err(Error::host("record the directories with data"))?;
    }
    Ok(is_application)
}

/// Returns the absolute paths that the two images and earlier ones declare.
fn declared(old: &Path, new: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let former = super::read(old, FORMER_VOLUMES)?;
    let mut paths: Vec<String> =
        former.map_or(Ok(Vec::new()), |list| serde_json::from_slice(&list))?;

    // A rebuild can replace an image whose invalid file has kept the application from ever starting.
    let present = Defaults::read(old).or_else(|error| match error.kind() {
        io::ErrorKind::InvalidData => Ok(None),
        _ => Err(error),
    });
    for defaults in [present?, Defaults::read(new)?].into_iter().flatten() {
        paths.extend(defaults.volumes().cloned());
    }

    Ok(paths.iter().map(|path| absolute(path)).filter(|path| path.parent().is_some()).collect())
}

fn absolute(path: &str) -> PathBuf {
    let mut absolute = PathBuf::from("/");
    for part in Path::new(path).components() {
        match part {
            Component::Normal(name) => absolute.push(name),
            Component::ParentDir => _ = absolute.pop(),
            _ => {}
        }
    }
    absolute
}

fn carry(
    old: &Path,
    new: &Path,
    path: &Path,
    is_application: bool,
    done: &mut Vec<Route>,
) -> Result<(), Error> {
    let failed = |error| Error::Change(format!("Failed to keep the data in {path:?}: {error}"));
    let Some(data) = Carried::find(old, path).map_err(failed)? else { return Ok(()) };

    if !is_application {
        return Err(Error::Change(format!(
            "The application has data in {path:?}, which only a rebuild from an OCI image keeps; \
             to discard it, delete the instance"
        )));
    }
    let shift = owners::shift(old).map_err(failed)?;
    data.copy(new, shift, done).map_err(failed)
}
