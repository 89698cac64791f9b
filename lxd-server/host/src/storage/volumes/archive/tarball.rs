//! A volume as a tarball in a stream between members.

use std::path::Path;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::storage::Error;
use crate::storage::driver::Kind;
use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::nested;
use crate::tar;

/// Sends a volume as one section.
pub(crate) async fn send(
    moment: &Moment,
    frames: &mut Writer<impl AsyncWrite + Unpin>,
) -> Result<(), Error> {
    nested::send(&moment.driver, &moment.path, frames).await?;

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
    frames.feed(tar::receive(root)).await?;
    nested::lock(driver, root, subvolumes).await
}
