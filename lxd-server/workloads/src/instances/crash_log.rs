//! The log of an instance's last run before an automatic restart, because each start empties the other logs.

use base::id::InstanceId;
use host::instance;
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_resources::model::host_parts::OnHost;
use shared_api::instances::CRASH_LOG;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The number of bytes that are kept from the end of liblxc's log. The monitor limits the log of the console.
const TAIL_BYTES: u64 = 128 << 10;

/// Saves the logs of a locked instance that has ended. A failure, such as a full disk, must not prevent the restart.
pub(super) async fn save(ctx: &Context, id: InstanceId) {
    if let Err(error) = try_save(ctx, id).await {
        tracing::warn!(%id, "The log of an ended instance is lost: {}", error.chain());
    }
}

async fn try_save(ctx: &Context, id: InstanceId) -> Result<()> {
    let directory = instance::records(&ctx.dir, id);
    let access = ctx.runtime().access(id);
    let saved = tokio::task::spawn_blocking(move || {
        let console = access?.console_log()?;
        let runtime = tail(&directory.join("lxc.log"))?;

        let mut options = File::options();
        options.create(true).write(true).truncate(true).mode(0o600);
        let mut file = options.open(directory.join(CRASH_LOG))?;
        file.write_all(b"Console:\n")?;
        file.write_all(&console)?;
        file.write_all(b"\nlxc.log:\n")?;
        file.write_all(&runtime)
    });
    saved.await.context("wait for the log")?.context("save the log")
}

/// Returns the end of a file. `raw.lxc` can move the log, so a missing file is empty.
fn tail(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    if path.exists() {
        let mut file = File::open(path)?;
        let start = file.metadata()?.len().saturating_sub(TAIL_BYTES);
        file.seek(SeekFrom::Start(start))?;
        file.read_to_end(&mut text)?;
    }
    Ok(text)
}
