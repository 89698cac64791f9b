//! Rounds for moves, copies and refreshes. The receiver requests them, and stages their points until it activates the last
//! one. The volume of an instance has the id of the instance.

pub(crate) mod frames;
pub(crate) mod precopy;
mod progress;
mod receiver;
mod sender;

pub(crate) use frames::Sink;
pub(crate) use progress::reporter;
pub(super) use receiver::Fetch;
pub(crate) use receiver::{Delivery, fetch_iso, fetch_together};
pub(crate) use sender::Outgoing;
pub use sender::send_data;

use base::id::{MemberId, MoveId, TemporaryId};
use host::storage::volumes::points::Format;
use lxd_member::error::Error;
use serde::{Deserialize, Serialize};
use shared_api::instances::InstanceKind;

/// A request for the data of a volume, as members send it to the owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DataRequest {
    /// A new id for the stream.
    id: TemporaryId,
    /// The node id of the member that receives the data.
    receiver: MemberId,
    /// The names of snapshots, and `None` for the volume.
    pub parts: Vec<Option<String>>,
    /// The best format that the receiver accepts.
    pub format: Format,
    pub purpose: Purpose,
    is_compressed: bool,
    /// The project in which the receiver has found the volume.
    project: String,
    /// Whether the receiver describes its files in a stream with the same id.
    has_base: bool,
    #[serde(flatten)]
    preceding: PrecedingFields,
}

/// The fields without which an owner of release 0.6 rejects a request, or answers in another protocol. This release
/// ignores them, so the next one need not send them.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct PrecedingFields {
    #[serde(default)]
    has_frames: bool,
    #[serde(default)]
    fetches_backups: bool,
}

/// The reason for which data is sent.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Purpose {
    /// Whether the processes of a running instance would have to be copied, too.
    Copy { live: bool },
    /// The id of the move, during which the owner keeps the volume locked.
    Move(MoveId),
    /// A round in the move of a running instance, which stops before the last one.
    Precopy { id: MoveId, is_last: bool },
}

/// Returns the error for a transfer that includes the memory of an instance.
pub(crate) fn no_live_migration(kind: InstanceKind) -> Error {
    Error::invalid(format_args!(
        "Unable to perform {kind} live migration. This server does not support it; stop the instance or use --stateless"
    ))
}
