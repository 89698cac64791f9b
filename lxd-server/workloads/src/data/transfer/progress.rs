//! The progress of a transfer, as its operation shows it.

use lxd_member::operations::{Metadata, Progress};
use shared_api::size::Size;
use std::time::{Duration, Instant};

/// Time between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// Returns a function that counts received data and publishes the progress: `120.5MiB (98.2MiB/s)`.
pub(crate) fn reporter(progress: Progress) -> impl FnMut(&[u8]) {
    let show = |bytes| Size::from_bytes(bytes).unwrap_or(Size::MAX).rounded(1);
    let mut total = 0;
    let mut reported = 0;
    let mut since = Instant::now();
    move |data| {
        total += data.len() as u64;
        if since.elapsed() < REPORT_INTERVAL {
            return;
        }
        let millis = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        let text = format!("{} ({}/s)", show(total), show((total - reported) * 1000 / millis));
        progress.update_metadata(Metadata::from_iter([("fs_progress".to_owned(), text.into())]));
        reported = total;
        since = Instant::now();
    }
}
