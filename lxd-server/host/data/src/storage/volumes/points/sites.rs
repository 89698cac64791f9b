//! The sender's side of a standby at another site, which only accepts changed files.

use base::id::PointId;

use super::cache::Cache;
use super::capture::Refresh;
use super::{Capture, DESCRIBED, Description, Format, Source, Store};
use crate::storage::volumes::Volume;
use crate::storage::{Error, Pool};

/// The files that a standby has of a volume.
pub enum Present {
    /// Those of a point that was sent from the same store.
    Point(PointId),
    Described(Description),
}

impl Store {
    /// Returns a new store for the bases of a standby. The next start of the pool deletes it, so nothing else has to.
    pub fn for_standby(pool: &Pool) -> Self {
        Self { is_transfer: false, ..Self::for_transfer(pool) }
    }

    /// Begins a point of a volume that may be in use.
    pub async fn begin_for_standby(
        &self,
        volume: &Volume,
        point: PointId,
        present: Present,
    ) -> Result<Capture, Error> {
        let base = if let Present::Point(base) = present { Some(base) } else { None };
        let source = Source::Volume(volume.clone());
        let mut capture = Box::pin(self.begin(source, point, base, Format::Files)).await?;

        let mut cache = Cache::default();
        if let Present::Described(Description { manifest: Some(manifest), .. }) = present {
            capture.compare_with(DESCRIBED, manifest);
            cache = Cache::of(&self.pool, volume);
        }
        capture.refresh = Some(Refresh { cache, lacks_subvolumes: true });
        Ok(capture)
    }
}
