//! The points that the owner of a volume keeps between rounds, as the bases of the next ones.

use std::io;

use base::id::PointId;

use super::{Capture, Format, Source, Store, exists, native, zfs};
use crate::storage::managed::contents;
use crate::storage::volumes::Volume;
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::changes::outline::Outline;
use crate::storage::volumes::changes::pass;
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::tree::Tree;
use crate::storage::volumes::tree::version::{Activity, Horizon, is_in_memory};
use crate::storage::{Error, blocking};

impl Store {
    /// Returns whether the store can send the changes since a point.
    pub fn can_send_from(&self, base: PointId) -> bool {
        exists(&self.manifest(base)) || self.has_btrfs_point(base) || self.has_zfs_point(base)
    }

    /// Returns whether a volume certainly has the contents of a point that was sent.
    ///
    /// The check pauses nothing, and only reads the contents of files that are in memory.
    pub async fn is_unchanged(&self, volume: &Volume, base: PointId) -> Result<bool, Error> {
        let store = self.clone();
        let path = volume.path(&self.pool.path());
        blocking(move || {
            if store.has_btrfs_point(base) {
                return native::is_unchanged(&path, &store.tree(base));
            }
            if store.has_zfs_point(base) {
                return zfs::is_unchanged(&store, &path, base);
            }

            let file = store.manifest(base);
            let origin = contents(&path);
            let open = || Tree::open(&path, store.is_btrfs());
            if !is_in_memory(&path) {
                let outline = Outline::load(&file);
                return outline.map_or(Ok(false), |outline| outline.describes(&origin, &open()?));
            }

            let Some(mut manifest) = Manifest::load(&file) else { return Ok(false) };
            let tree = open()?;
            manifest.set_origin(&origin, &tree);
            pass::is_empty(&tree, manifest)
        })
        .await
    }

    /// Begins a point for a receiver with this [`Self::best_format`]. A base that the store lacks in the chosen
    /// format is not used.
    pub async fn begin(
        &self,
        source: Source,
        point: PointId,
        base: Option<PointId>,
        accepted: Format,
    ) -> Result<Capture, Error> {
        self.create_folder()?;
        let mut capture = Capture::new(self, source, point, accepted).await?;
        let Some(base) = base else { return Ok(capture) };

        match capture.header.format {
            Format::Btrfs if self.has_btrfs_point(base) => capture.header.base = Some(base),
            Format::Zfs
                if self.has_zfs_point(base) && zfs::descends(self, &capture.path, base).await? =>
            {
                capture.header.base = Some(base);
            }
            // No stream of ZFS leads back to an older snapshot.
            Format::Files if self.has_zfs_point(base) => {
                capture.compare_with(base, Box::pin(self.read_manifest(base, point)).await?);
            }
            Format::Files => {
                let file = self.manifest(base);
                if let Some(manifest) = blocking(move || Ok(Manifest::load(&file))).await? {
                    capture.compare_with(base, manifest);
                }
            }
            _ => {}
        }
        Ok(capture)
    }

    /// Reads the files of a base in btrfs or ZFS, so that `point` can be sent as changed files.
    pub(super) async fn read_manifest(
        &self,
        base: PointId,
        point: PointId,
    ) -> Result<Manifest, Error> {
        let activity = Activity::Still(Horizon::NONE);
        let moment =
            Moment::capture(&self.pool, &self.tree(base), self.temporary(point), activity).await?;

        let reading = moment.open().await?;
        let read = blocking(move || {
            let mut manifest = Manifest::default();
            reading.send(&mut manifest, &mut io::sink()).map(|_| manifest)
        });
        let manifest = read.await?;

        moment.delete().await?;
        Ok(manifest)
    }

    pub(super) fn has_btrfs_point(&self, point: PointId) -> bool {
        self.is_btrfs() && native::is_base(&self.tree(point))
    }

    fn has_zfs_point(&self, point: PointId) -> bool {
        self.is_zfs() && exists(&self.tree(point))
    }
}
