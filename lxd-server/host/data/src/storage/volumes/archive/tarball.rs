//! A volume as a tarball in a stream between members. Each file with flags has a comment before it.

use std::path::Path;

use base::limits;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::storage::Error;
use crate::storage::driver::Kind;
use crate::storage::volumes::flagged::Flagged;
use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::nested;
use crate::tar::{self, Room};

/// The beginning of a comment, which a record of [`Flagged`] follows.
const FLAGS: &[u8] = b"flags ";

/// Sends a volume as one section.
pub(crate) async fn send(
    moment: &Moment,
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> Result<(), Error> {
    nested::send(&moment.driver, &moment.path, frames).await?;
    for record in Flagged::find(&moment.path).await?.records() {
        frames.send(tar::comment(&[FLAGS, record].concat()).into()).await?;
    }

    let program = tar::send(&moment.path);
    let is_in_use = moment.activity.is_in_use();
    match frames.send_output(program).await {
        // The next round sends those files again.
        Err(Error::Program(failed)) if is_in_use && failed.code() == Some(tar::FILES_CHANGED) => {}
        sent => sent?,
    }

    frames.end().await
}

/// Extracts the next section into an empty volume.
pub(crate) async fn receive(
    driver: &Kind,
    root: &Path,
    frames: &mut Reader<impl AsyncRead + Unpin>,
) -> Result<(), Error> {
    let subvolumes = nested::receive(driver, root, frames).await?;
    let flagged = receive_flags(frames).await?;
    frames.feed(tar::receive(root)).await?;

    flagged.apply(root).await?;
    nested::lock(driver, root, subvolumes).await
}

/// Reads the comments before a tarball, and returns the flags in them.
pub(super) async fn receive_flags(
    frames: &mut Reader<impl AsyncRead + Unpin>,
) -> Result<Flagged, Error> {
    let mut rooms = [Room::new("the limit for the flags of files", limits::FLAGS_BYTES_MAX)];
    let mut flagged = Flagged::default();

    while let Some(comment) = frames.next_if(|at| tar::parse_comment(at).map(Vec::from)).await? {
        if let Some(record) = comment.strip_prefix(FLAGS) {
            Room::take(&mut rooms, 0, comment.len() as u64)?;
            flagged.0.extend([record, b"\0"].concat());
        }
    }
    Ok(flagged)
}
