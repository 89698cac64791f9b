//! The changes between two read-only subvolumes, as btrfs itself reports them.

use std::path::Path;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::storage::Error;
use crate::storage::volumes::frames::{Reader, Writer};
use host_system::programs::Program;

/// Sends a subvolume as one section, without the subvolumes and flags in it. The receiver must have received `base` before.
pub(crate) async fn send(
    subvolume: &Path,
    base: Option<&Path>,
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> Result<(), Error> {
    let mut program = Program::worker("btrfs").args(["send", "--quiet"]);
    if let Some(base) = base {
        program = program.arg("-p").arg(base);
    }

    frames.send_output(program.arg(subvolume)).await?;
    frames.end().await
}

/// Creates the subvolume of the next section in a folder, with the name that it has at the sender.
pub(crate) async fn receive(
    folder: &Path,
    frames: &mut Reader<impl AsyncRead + Unpin>,
) -> Result<(), Error> {
    frames.feed(Program::worker("btrfs").args(["receive", "--quiet"]).arg(folder)).await
}
