//! Single files and directories of backups.

use super::access::Access;
use super::catalog::Entry;
use super::manifest::{DATABASE, INSTANCE, volume_tree};
use super::{check, choice};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use lxd_member::access::{Action, Caller, Object, Permit};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Kind as ErrorKind, Result};
use shared_api::backups::{Backup, File, FileKind, FilesPost, Kind};
use shared_api::instances::InstanceKind;
use std::io;
use std::path::{Component, Path, PathBuf};
use tokio_util::bytes::Bytes;

/// A file of a backup, or the tarball of a directory.
pub struct Downloaded {
    /// Its path is that in the snapshot, as in the entries of the tarball.
    pub file: File,
    pub source: Backup,
    /// The right to read the backup, whose project can differ from that of the request.
    pub permit: Permit,
    pub data: BoxStream<'static, io::Result<Bytes>>,
}

/// A path that a client has named.
#[derive(Clone)]
struct Located {
    access: Access,
    backup: Backup,
    /// The object whose permissions apply to the backup.
    scope: Object,
    /// The path in the instance or volume.
    named: PathBuf,
    /// The path in the snapshot.
    stored: String,
}

/// Returns the entries of a directory in a backup, or a file.
pub async fn list_files(
    ctx: &Context,
    who: &Caller,
    target: &str,
    request: &FilesPost,
) -> Result<Vec<File>> {
    let located = Located::find(ctx, who, target, request).await?;
    let mut files = located.list(ctx, request.recursive).await?;
    files.retain(|file| file.path != located.stored || file.kind != FileKind::Directory);

    for file in &mut files {
        let rest =
            Path::new(&file.path).strip_prefix(&located.stored).context("list the backup")?;
        file.path = PathBuf::from_iter(located.named.iter().chain(rest)).display().to_string();
    }
    Ok(files)
}

/// Returns the contents of a file or directory in a backup.
pub async fn download(
    ctx: &Context,
    who: &Caller,
    target: &str,
    request: &FilesPost,
) -> Result<Downloaded> {
    let located = Located::find(ctx, who, target, request).await?;
    let Located { access, backup, scope, named, stored } = &located;

    // Both processes need most of their time to open the repository, so they start together.
    let mut data = located.dump(ctx);
    let file = located.list(ctx, false).await?.into_iter().next().context("find the file")?;

    match file.kind {
        FileKind::File => {}
        FileKind::Directory => {
            // The tarball starts again once the directories are in restic's cache, because restic can end it silently
            // at an unreadable one.
            drop(data);
            let loaded = access.repository.load_directories(&backup.id, stored).await;
            let loaded = check::observe(ctx, access, backup, loaded).await;
            loaded.map_err(|error| access.error(&error))?;
            data = located.dump(ctx);
        }
        _ => {
            return Err(Error::invalid(format_args!(
                "{named:?} is neither a regular file nor a directory"
            )));
        }
    }

    let permit = Permit::new(who, Action::Operate, scope);
    Ok(Downloaded { file, source: backup.clone(), permit, data })
}

impl Located {
    /// Chooses the backup of a request, and translates its path.
    async fn find(ctx: &Context, who: &Caller, target: &str, request: &FilesPost) -> Result<Self> {
        if request.path.contains('\0') {
            return Err(Error::invalid("NUL is not allowed in a path"));
        }

        let access = Access::open(ctx, target).await?;
        let entry = choice::select(ctx, who, &access, &request.source, None).await?;

        let named = absolute(&request.path);
        let stored = stored_path(&entry, &named).display().to_string();
        Ok(Self { access, scope: entry.scope(), backup: entry.backup, named, stored })
    }

    /// Starts the download of the path. Damage that it meets is recorded.
    fn dump(&self, ctx: &Context) -> BoxStream<'static, io::Result<Bytes>> {
        let ctx = ctx.clone();
        let located = self.clone();
        let observe = move |error| {
            let ctx = ctx.clone();
            let Self { access, backup, .. } = located.clone();
            async move { check::observe(&ctx, &access, &backup, Err(error)).await }
        };
        self.access.repository.dump(&self.backup.id, &self.stored).or_else(observe).boxed()
    }

    /// Returns the entry of the path, followed by those in it. Damage that the listing meets is recorded.
    async fn list(&self, ctx: &Context, is_recursive: bool) -> Result<Vec<File>> {
        let listed = self.access.repository.list(&self.backup.id, &self.stored, is_recursive).await;
        let listed = check::observe(ctx, &self.access, &self.backup, listed).await;
        if listed.as_ref().is_err_and(|error| self.access.error(error).kind == ErrorKind::NotFound)
            && Box::pin(self.is_inside_disk()).await
        {
            return Err(Error::invalid(
                "The files in the disk of a virtual machine cannot be read from its backup; restore it under another name",
            ));
        }

        listed.map_err(|error| match self.access.error(&error) {
            error if error.kind != ErrorKind::NotFound => error,
            _ if self.stored == format!("/{DATABASE}") => {
                Error::not_found("The backup is from a standalone server, and has no database file")
            }
            _ => Error::not_found(format_args!("The backup has no file {:?}", self.named)),
        })
    }

    /// Returns whether the path is in the root disk of a virtual machine.
    async fn is_inside_disk(&self) -> bool {
        if !self.stored.starts_with(&format!("/{INSTANCE}/")) {
            return false;
        }

        let index = self.access.manifest(&self.backup).await.ok().and_then(|found| found.instance);
        index.is_some_and(|index| index.kind.parse().is_ok_and(InstanceKind::has_block_disks))
    }
}

/// Returns a path from the root, without `.` and `..`.
fn absolute(path: &str) -> PathBuf {
    let mut clean = PathBuf::from("/");
    for component in Path::new(path).components() {
        match component {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => drop(clean.pop()),
            _ => {}
        }
    }
    clean
}

/// Returns the place of an [`absolute`] path in a snapshot.
fn stored_path(Entry { backup, mounts, .. }: &Entry, named: &Path) -> PathBuf {
    let subject = &backup.subject;
    let root = match subject.kind {
        Kind::Instance => Path::new(INSTANCE).join("rootfs"),
        Kind::Volume => volume_tree(&format!("{}/{}", subject.pool, subject.name)),
        Kind::Database => DATABASE.into(),
    };

    // The innermost mount leaves the shortest rest of the path.
    let mounts = mounts.iter().map(|(path, key)| (absolute(path), volume_tree(key)));
    let places = mounts
        .chain([("/".into(), root)])
        .filter_map(|(path, tree)| Some((named.strip_prefix(path).ok()?, tree)));
    let (rest, tree) =
        places.min_by_key(|(rest, _)| rest.iter().count()).unwrap_or((named, PathBuf::new()));
    PathBuf::from_iter(Path::new("/").iter().chain(&tree).chain(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_in_the_root_disk_or_the_innermost_volume() {
        let mounts = [("/srv", "local/a"), ("srv/b/", "local/b")];
        let mounts = mounts.map(|(path, key)| (path.to_owned(), key.to_owned())).into();
        let entry = Entry { mounts, ..Entry::default() };
        for (named, stored) in [
            ("", "/instance/rootfs"),
            ("etc//./hosts/", "/instance/rootfs/etc/hosts"),
            ("/../../backup.json", "/instance/rootfs/backup.json"),
            ("/srv", "/volumes/local/a"),
            ("/srv2", "/instance/rootfs/srv2"),
            ("/srv/b/c", "/volumes/local/b/c"),
        ] {
            assert_eq!(stored_path(&entry, &absolute(named)).to_str(), Some(stored));
        }
    }
}
