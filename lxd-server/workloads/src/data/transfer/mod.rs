//! The data of volumes as streams to other members and pools, and as copies within a pool. The volume of an instance has the
//! id of the instance.

mod receiver;
mod sender;
mod stream;

pub(super) use receiver::Fetch;
pub(crate) use receiver::{fetch_iso, reporter};
pub(crate) use sender::{LocalVolume, Reading, read_together, read_volumes};
pub use sender::{is_unsendable, send_data};
pub(super) use stream::{Receiver, Stream};

use base::id::{MemberId, MoveId, TemporaryId};
use host::storage::volumes::Format;
use lxd_member::error::Error;
use serde::{Deserialize, Serialize};
use shared_api::instances::InstanceKind;

/// The formats of changes, for which members of 0.5 ask before a transfer.
pub const CHANGE_FORMATS: [Format; 1] = [Format::Files];

/// A request for the data of a volume, as members send it to the owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DataRequest {
    /// A new id for the stream, and for temporary copies at both ends.
    pub id: TemporaryId,
    /// The node id of the member that receives the data.
    receiver: MemberId,
    /// The names of snapshots, and `None` for the volume.
    pub parts: Vec<Option<String>>,
    pub format: Format,
    pub purpose: Purpose,
    is_compressed: bool,
    /// Always true. Members of 0.5 otherwise reject the move of a volume with stored backups.
    fetches_backups: bool,
    /// The project in which the receiver has found the volume.
    project: String,
    /// Whether the receiver describes its files in a stream with the same id.
    has_base: bool,
    /// Whether a volume in use may begin with passes. Members of 0.5 do not know them.
    #[serde(default)]
    accepts_passes: bool,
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

/// Returns the parts of a transfer or backup: the names of snapshots, and then the source of the volume's contents. That is
/// another snapshot, or `None` for the volume itself.
pub(crate) fn parts<'a>(
    snapshots: impl IntoIterator<Item = &'a String>,
    contents: Option<String>,
) -> Vec<Option<String>> {
    snapshots.into_iter().cloned().map(Some).chain([contents]).collect()
}

/// Returns the error for a transfer that includes the memory of an instance.
pub(crate) fn no_live_migration(kind: InstanceKind) -> Error {
    Error::invalid(format_args!(
        "Unable to perform {kind} live migration. This server does not support it; stop the instance or use --stateless"
    ))
}
