//! The files of a volume in an off-site backup.

use base::id::TemporaryId;
use host::restic;
use host::storage::volumes::{self, Claim, Differences, Quota, Saved};
use host::storage::{self, Pool};
use lxd_member::error::Result;
use lxd_member::operations::Notes;
use lxd_resources::model::errors::host_error;
use parking_lot::Mutex;
use std::sync::Arc;

/// A tree of a backup that becomes the contents of a volume.
#[derive(Clone)]
pub struct Download {
    pub saved: Saved,
    pub notes: Notes,
    pub inexact: Inexact,
}

/// The descriptions of the data that downloads have lost.
#[derive(Clone, Default)]
pub struct Inexact(Arc<Mutex<Vec<String>>>);

impl Inexact {
    pub fn texts(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

impl Download {
    /// Creates the claimed volume, or one of its snapshots.
    pub(super) async fn fetch(
        &self,
        pool: &Pool,
        claim: &Claim,
        snapshot: Option<&str>,
        quota: Quota,
        id: TemporaryId,
    ) -> Result<()> {
        let restore =
            || Box::pin(volumes::restore_saved(pool, claim, snapshot, &self.saved, quota, id));
        let restored = match restore().await {
            // Reads take no lock, so a prune can move their data.
            Err(storage::Error::Restic(restic::Error::Vanished(_))) => restore().await,
            restored => restored,
        };

        let Differences { losses, remarks } = restored.map_err(host_error)?;
        remarks.into_iter().for_each(|text| self.notes.add(text));
        self.inexact.0.lock().extend(losses);
        Ok(())
    }
}
