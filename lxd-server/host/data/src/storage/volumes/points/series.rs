//! The sender's side of a transfer: the points of a volume and its snapshots, each as the changes since the one before.

use base::id::PointId;
use serde::{Deserialize, Serialize};

use super::cache::Cache;
use super::capture::Refresh;
use super::{Capture, Format, Source, Store};
use crate::storage::volumes::changes::manifest::Manifest;
use crate::storage::volumes::{Volume, copies_consistently};
use crate::storage::{Error, Pool};

/// The point that stands for the files in a [`Description`].
pub const DESCRIBED: PointId = PointId::new(0);

/// The receiver's description of the files that it has before a transfer. By default, it has none.
#[derive(Default, Serialize, Deserialize)]
pub struct Description {
    pub(super) manifest: Option<Manifest>,
    /// Whether the receiver has directories in the place of nested subvolumes.
    pub(super) lacks_subvolumes: bool,
}

/// The points that one receiver gets. The caller ends the transfer with [`Self::delete`].
pub struct Series {
    store: Store,
    /// The format of the latest point, or the best one that the receiver accepts.
    format: Format,
    /// The latest point that was sent.
    base: Option<PointId>,
    /// The files of that point, unless the pool has sent it in a format of its driver.
    manifest: Option<Manifest>,
    refresh: Option<Refresh>,
    capture: Option<Capture>,
}

impl Description {
    /// Returns whether there are no files to compare with.
    pub fn is_empty(&self) -> bool {
        self.manifest.is_none()
    }

    /// Returns the description for the sender. It is incomplete if its digests cannot be read.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).unwrap_or_default()
    }

    /// Parses the result of [`Self::encode`]. Returns `None` if it is incomplete.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let parsed: Self = postcard::from_bytes(bytes).ok()?;

        // Versions from another cluster could make the sender's cache describe files that it has never read.
        Some(Self { manifest: parsed.manifest.map(Manifest::for_sender), ..parsed })
    }
}

impl Series {
    /// Begins the transfer of a volume to a receiver that accepts a format, and has the `present` files.
    pub fn new(pool: &Pool, volume: &Volume, accepted: Format, present: Description) -> Self {
        let Description { manifest, lacks_subvolumes } = present;
        let refresh = || Refresh { cache: Cache::of(pool, volume), lacks_subvolumes };

        Self {
            store: Store::for_transfer(pool),
            format: accepted,
            base: manifest.is_some().then_some(DESCRIBED),
            refresh: manifest.is_some().then(refresh),
            manifest,
            capture: None,
        }
    }

    /// Begins the next point, after the one before was sent. `is_last` promises that no other follows.
    pub async fn next(&mut self, source: Source, is_last: bool) -> Result<&mut Capture, Error> {
        self.retire().await?;

        let point = PointId::random();
        let mut capture = Capture::new(&self.store, source, point, self.format).await?;
        capture.refresh.clone_from(&self.refresh);

        // A directory can also leave a pool that is full or read-only.
        if copies_consistently(&self.store.pool) || capture.is_live() {
            self.store.create_folder()?;
        }

        match (capture.header.format, self.base) {
            (Format::Btrfs, base) => capture.header.base = base,
            (Format::Files, Some(base)) => {
                let manifest = match self.manifest.take() {
                    Some(manifest) => manifest,
                    None => Box::pin(self.store.read_manifest(base, point)).await?,
                };
                capture.compare_with(base, manifest);
            }
            // A single section has no changes to find.
            (Format::Files, None) if is_last && !capture.is_live() => {
                capture.header.format = Format::Tar;
            }
            _ => {}
        }
        Ok(self.capture.insert(capture))
    }

    /// Deletes all temporary data. The receiver of [`Format::Clones`] must have cloned its points.
    pub async fn delete(self) -> Result<(), Error> {
        if let Some(capture) = self.capture {
            capture.end().await?;
        }
        self.store.delete().await
    }

    /// Makes the point that was sent last the base, and deletes the former one.
    async fn retire(&mut self) -> Result<(), Error> {
        let Some(capture) = self.capture.take() else { return Ok(()) };
        let header = capture.header;
        let manifest = capture.end().await?;

        self.format = header.format;
        self.manifest = (header.format == Format::Files).then_some(manifest);
        match self.base.replace(header.point) {
            Some(former) if header.format != Format::Clones => self.store.discard(former).await,
            _ => Ok(()),
        }
    }
}
