//! The file in the store of a root volume that describes the replica of its instance.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use base::id::InstanceId;

use super::{ROOT, instance_folder};
use crate::storage::volumes::flush;
use crate::storage::{Error, Pool, blocking};
use host_system::path::Directory;

/// Returns the label of an instance, if the pool has one.
pub async fn read(pool: &Pool, instance: InstanceId) -> Result<Option<String>, Error> {
    let path = path(pool, instance);
    blocking(move || match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some).map_err(Error::host("read", &path)),
    })
    .await
}

/// Replaces the label of an instance durably and in one step.
pub async fn write(pool: &Pool, instance: InstanceId, text: String) -> Result<(), Error> {
    let path = path(pool, instance);
    blocking(move || {
        let new = path.with_extension("new");
        fs::write(&new, text).map_err(Error::host("write", &new))?;
        flush::entry(&new)?;

        fs::rename(&new, &path).map_err(Error::host("move", &new))?;
        path.parent().map_or(Ok(()), flush::entry)
    })
    .await
}

/// Deletes the label of an instance durably, if it exists.
pub async fn remove(pool: &Pool, instance: InstanceId) -> Result<(), Error> {
    let path = path(pool, instance);
    blocking(move || match fs::remove_file(&path) {
        Ok(()) => path.parent().map_or(Ok(()), flush::entry),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::host("remove", &path)(error)),
    })
    .await
}

fn path(pool: &Pool, instance: InstanceId) -> PathBuf {
    instance_folder(pool, instance).entry(ROOT).join("label")
}
