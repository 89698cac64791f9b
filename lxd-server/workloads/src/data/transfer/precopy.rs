//! The requests for the rounds of running instances, which the job of their move serves.

use super::{DataRequest, Sink};
use crate::data::moves::cancelled;
use base::id::{MoveId, VolumeId};
use lxd_member::error::Result;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use tokio::sync::mpsc;

/// A request for a round.
pub(crate) struct Request {
    /// The volume of an instance, or one that moves with it.
    pub volume: VolumeId,
    pub data: DataRequest,
    pub to: Sink,
}

/// The running instances that are leaving their place on this member, by the id of the move.
#[derive(Default)]
pub(crate) struct Precopies(Mutex<HashMap<MoveId, mpsc::Sender<Request>>>);

impl Precopies {
    /// Passes a request to the job of a move.
    pub(super) fn request(&self, id: MoveId, request: Request) -> Result<()> {
        let passed = self.lock().get(&id).and_then(|job| job.try_send(request).ok());
        passed.ok_or_else(cancelled)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<MoveId, mpsc::Sender<Request>>> {
        self.0.lock()
    }
}
