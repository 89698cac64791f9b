//! The check that a pool has room for copies, before they pause or stop an instance.

use std::io::{self, Write};

use base::limits::LIVE_COPY_RESERVE_BYTES;

use super::{Origin, copies_consistently, dir, unfinished_folder};
use crate::storage::{Error, Pool, blocking, resources};

/// The largest part of a small pool that has to stay free.
const RESERVE_DIVISOR: u64 = 100;

/// Returns an error if copies of some volumes and snapshots would fill their pool, which would also fail the writes of
/// its instances. Copies that share their data need no room.
pub async fn require_room(pool: &Pool, origins: &[Origin<'_>]) -> Result<(), Error> {
    if copies_consistently(pool) {
        return Ok(());
    }

    let space = resources(pool).await?;
    let reserve = LIVE_COPY_RESERVE_BYTES.min(space.space_total / RESERVE_DIVISOR);
    let available = space.space_available.saturating_sub(reserve);
    // The files are only counted if they could be too many.
    if space.space_used <= available || shares_blocks(pool).await {
        return Ok(());
    }

    // The copy itself reports a missing original.
    let mut needed = 0;
    for path in origins.iter().filter_map(|origin| origin.path(pool)).filter(|path| path.exists()) {
        needed += dir::count_bytes(&path).await?;
    }
    if needed > available {
        return Err(Error::NoRoom { pool: pool.name.to_string(), needed, available });
    }
    Ok(())
}

/// Returns whether the file system of a pool has reflinks.
async fn shares_blocks(pool: &Pool) -> bool {
    let folder = unfinished_folder(pool);
    let probe = move || -> io::Result<()> {
        let mut original = tempfile::tempfile_in(&folder)?;
        original.write_all(b"probe")?;
        Ok(rustix::fs::ioctl_ficlone(tempfile::tempfile_in(&folder)?, &original)?)
    };
    blocking(move || Ok(probe().is_ok())).await.unwrap_or(false)
}
