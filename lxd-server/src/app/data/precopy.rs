//! The rounds in which the receiver of a move requests the data of a running instance.

use super::transfer::DataRequest;
use crate::error::{Error, Result};
use base::id::MoveId;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;

/// A request for a round, and the stream for its data.
pub(in crate::app) type Request = (DataRequest, DuplexStream);

/// The running instances that are leaving their place on this member, by the id of the move.
#[derive(Default)]
pub struct Precopies(Mutex<HashMap<MoveId, mpsc::Sender<Request>>>);

impl Precopies {
    /// Passes a request to the job of a move.
    pub(in crate::app) fn request(&self, id: MoveId, request: Request) -> Result<()> {
        let passed = self.lock().get(&id).and_then(|job| job.try_send(request).ok());
        passed.ok_or_else(|| Error::conflict("The move was cancelled"))
    }

    pub(in crate::app) fn lock(&self) -> MutexGuard<'_, HashMap<MoveId, mpsc::Sender<Request>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
