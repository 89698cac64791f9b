//! The files of all volumes of a new backup, from one moment.

use super::contents::{BackupContents, Batch, Source};
use base::id::{TemporaryId, VolumeId};
use host::restic::Tree;
use host::storage::volumes::pieces::{Layout, Pieces, Versions};
use host::storage::volumes::{self, LiveCopy, Prepared};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::errors::host_error;
use lxd_workloads::data::disks::{self, Disk};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// The pieces that a first pass has stored of each disk, by the name of its tree.
pub(super) type Layouts = BTreeMap<PathBuf, Layout>;

/// The preparations for a view.
pub(super) struct Capture<'a> {
    contents: &'a BackupContents,
    /// The disks that are stored in pieces, or that have a live copy.
    disks: BTreeMap<VolumeId, Disk<'a>>,
}

/// The files of all volumes. Copies among them need no lock.
pub(super) struct View(Vec<ViewedVolume>);

struct ViewedVolume {
    tree: PathBuf,
    files: Files,
    /// The versions of a disk that is stored in pieces.
    versions: Option<Versions>,
}

enum Files {
    /// A copy of the driver, or the original files.
    Prepared(Prepared),
    LiveCopy(LiveCopy),
}

impl<'a> Capture<'a> {
    /// Begins the captures of a locked batch. `first_passes` is empty unless these have already stored its volumes.
    pub(super) async fn begin_all(
        ctx: &'a Context,
        batch: &'a Batch,
        first_passes: &[&Layouts],
    ) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for (index, contents) in batch.0.iter().enumerate() {
            contents.require_unchanged(ctx).await?;
            all.push(Self::begin(ctx, contents, first_passes.get(index).copied()).await?);
        }
        Ok(all)
    }

    /// Returns the views of several captures, or none of them.
    pub(super) async fn finish_all(captures: Vec<Self>) -> Result<Vec<View>> {
        let mut views = Vec::<View>::new();
        for capture in captures {
            match capture.finish().await {
                Ok(view) => views.push(view),
                Err(error) => {
                    let parts = View(views.into_iter().flat_map(|view| view.0).collect());
                    return parts.delete().await.and(Err(error));
                }
            }
        }
        Ok(views)
    }

    /// Does the work that needs no pause. `first_pass` is `None` unless that has already stored the volumes.
    async fn begin(
        ctx: &'a Context,
        contents: &'a BackupContents,
        first_pass: Option<&Layouts>,
    ) -> Result<Self> {
        let mut disks = BTreeMap::new();
        for source in contents.sources.iter().filter(|source| source.is_block) {
            let original = source.with_users(&contents.users);
            let is_in_use = original.is_in_use(ctx);
            if !contents.has_pieces && !is_in_use {
                continue;
            }

            // With pieces, a first pass reads the disk in place, and the live copy only needs space for the later changes.
            let mut disk = Disk::new(ctx, original);
            let reads_in_place = contents.has_pieces && first_pass.is_none();
            if !volumes::copies_consistently(&source.pool) && !reads_in_place {
                let base = first_pass.and_then(|layouts| layouts.get(&source.tree));
                disk.add_live_copy(base.filter(|_| contents.has_pieces).cloned())?;
            }
            disks.insert(source.id, disk);
        }

        disks::catch_up(&mut disks).await?;
        Ok(Self { contents, disks })
    }

    /// Returns whether the view will stay as it is when the instances continue.
    pub(super) fn is_fixed(&self) -> bool {
        self.contents.sources.iter().all(|source| {
            volumes::copies_consistently(&source.pool)
                || self.disks.get(&source.id).is_some_and(Disk::has_live_copy)
        })
    }

    /// Returns a view, which the caller deletes. The users must be paused, except for a first pass.
    async fn finish(mut self) -> Result<View> {
        let mut view = View(Vec::new());
        for source in &self.contents.sources {
            match self.part(source).await {
                Ok(part) => view.0.push(part),
                Err(error) => return view.delete().await.and(Err(error)),
            }
        }
        Ok(view)
    }

    async fn part(&mut self, source: &Source) -> Result<ViewedVolume> {
        let mut live_copy = None;
        let mut versions = None;
        if let Some(disk) = self.disks.remove(&source.id) {
            let captured = disk.finish().await?;
            live_copy = captured.live_copy;
            versions = self.contents.has_pieces.then_some(captured.versions);
        }

        let files = match live_copy {
            Some(live_copy) => Files::LiveCopy(live_copy),
            None => {
                let id = TemporaryId::random();
                let prepared = volumes::prepare(&source.pool, &source.volume, &[None], id).await;
                Files::Prepared(prepared.map_err(host_error)?)
            }
        };
        Ok(ViewedVolume { tree: source.tree.clone(), files, versions })
    }
}

impl View {
    /// Opens the volumes for restic. The trees must be dropped before the view is deleted.
    pub(super) async fn trees(&self) -> Result<Vec<Tree>> {
        let mut trees = Vec::new();
        for ViewedVolume { tree, files, versions } in &self.0 {
            let directory = match files {
                Files::Prepared(prepared) => prepared.directories().remove(0),
                Files::LiveCopy(live_copy) => live_copy.directory().to_owned(),
            };

            let disk = match (files, versions.clone()) {
                (_, None) => None,
                (Files::Prepared(_), Some(versions)) => {
                    Some(Pieces::open(&directory, versions).await)
                }
                (Files::LiveCopy(live_copy), Some(versions)) => {
                    Some(live_copy.pieces(versions).await)
                }
            };
            let disk = disk.transpose().map_err(host_error)?.map(Arc::new);
            trees.push(Tree { name: tree.clone(), directory, disk });
        }
        Ok(trees)
    }

    pub(super) async fn delete(self) -> Result<()> {
        for part in self.0 {
            let deleted = match part.files {
                Files::Prepared(prepared) => prepared.delete().await,
                Files::LiveCopy(live_copy) => live_copy.delete().await,
            };
            deleted.map_err(host_error)?;
        }
        Ok(())
    }
}

/// Returns the layouts of the disks in these trees.
pub(super) fn layouts(trees: Vec<Tree>) -> Layouts {
    trees.into_iter().filter_map(|tree| Some((tree.name, tree.disk?.layout.clone()))).collect()
}
