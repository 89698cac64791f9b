//! The transfer of a volume that is in use. Each round is a stream with the changes since the previous one.

use std::mem;

use tokio::io::AsyncWrite;

use super::Format;
use super::send::{Outgoing, Sender};
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::tree::version::{Activity, Horizon};
use crate::storage::volumes::{ChangedRanges, Volume, write_back};
use crate::storage::{Error, Pool};

/// The state of the volume in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Round {
    /// The files may change while they are sent. The next round has those that change after the horizon.
    InUse(Horizon),
    /// The files do not change.
    Last,
}

/// The sender's record of a transfer in rounds.
#[derive(Default)]
pub struct Sent {
    /// The volumes of the round before, from which btrfs computes the changes.
    previous: Option<Outgoing>,
    current: Option<Outgoing>,
    sender: Sender,
}

impl Round {
    /// Begins a round for a volume that is in use. The caller prepares the volume afterwards.
    pub async fn begin(pool: &Pool, volume: &Volume) -> Result<Self, Error> {
        let horizon = Horizon::now();
        write_back(pool, volume).await?;
        Ok(Self::InUse(horizon))
    }
}

impl Sent {
    /// Adds the volumes for the next round. After the first round, this is only the volume itself.
    pub async fn push(&mut self, next: Outgoing) -> Result<(), Error> {
        let outdated = mem::replace(&mut self.previous, self.current.replace(next));
        let Some(outdated) = outdated else { return Ok(()) };
        outdated.delete().await
    }

    /// Reports how the volume that was added last has changed since the previous round.
    pub fn report(&mut self, ranges: ChangedRanges) {
        // The first round compares the volume with a snapshot, or with nothing.
        let current = self.current.as_mut().filter(|_| self.previous.is_some());
        if let Some(volume) = current.and_then(|current| current.moments.last_mut()) {
            volume.ranges = ranges;
        }
    }

    /// Sends the volumes that were added last. As far as the format allows, it omits the data that the receiver has.
    pub async fn send(
        &mut self,
        round: Round,
        format: Format,
        to: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        let moments = self.current.as_mut().and_then(|current| current.moments.split_last_mut());
        let Some((volume, snapshots)) = moments else { return Ok(()) };
        let mut frames = Writer::new(to);

        for snapshot in snapshots {
            self.sender.send(snapshot, format, &mut frames).await?;
        }

        volume.activity = match round {
            Round::InUse(horizon) if volume.is_copy => Activity::Still(horizon),
            Round::InUse(horizon) => Activity::InUse(horizon),
            Round::Last => Activity::Still(Horizon::NONE),
        };
        self.sender.send(volume, format, &mut frames).await
    }

    /// Deletes temporary copies.
    pub async fn delete(self) -> Result<(), Error> {
        for outgoing in [self.previous, self.current].into_iter().flatten() {
            outgoing.delete().await?;
        }
        Ok(())
    }
}
