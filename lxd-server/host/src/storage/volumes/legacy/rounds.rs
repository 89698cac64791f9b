//! The rounds of a running move as tarballs. A changed file is sent completely.

use std::ffi::OsStr;

use tokio::io::AsyncWrite;

use super::kept::{self, Kept, Stamp};
use crate::storage::volumes::archive::tarball;
use crate::storage::volumes::frames::Writer;
use crate::storage::volumes::moment::Moment;
use crate::storage::volumes::tree::listing::Listing;
use crate::storage::{Error, blocking};

/// The files that had a reliable version at the start of the previous round, if there was one.
#[derive(Default)]
pub(crate) struct Tarballs(Option<Listing>);

impl Tarballs {
    /// Sends a round. All but the first begin with the list of the unchanged files.
    pub(crate) async fn send(
        &mut self,
        moment: &Moment,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        let reading = moment.open().await?;
        let earlier = self.0.take();
        let compared = blocking(move || {
            let rule = reading.activity.rule(reading.tree())?;
            let mut listing = Listing::read_if_small(reading.tree())?;
            let kept = earlier.map(|earlier| unchanged(&earlier, &listing));
            listing.entries.retain(|_, found| rule.accepts(found.version, found.numbering));
            Ok((kept, listing))
        });
        let (kept, listing) = compared.await?;
        self.0 = Some(listing);

        let Some(kept) = kept else { return tarball::send(moment, &[], frames).await };
        kept.send(frames).await?;
        tarball::send(moment, &kept.paths(), frames).await
    }
}

/// Returns the files that are the same in two listings, under all of their names.
fn unchanged(earlier: &Listing, later: &Listing) -> Kept {
    let mut kept = Kept::default();

    for file in kept::candidates(later) {
        let is_same = |name: &String| {
            let old = earlier.entries.get(OsStr::new(name));
            old.is_some_and(|old| {
                old.version == file.found.version && old.links == file.found.links
            })
        };
        if file.names.iter().all(is_same) {
            kept.add(&file.names, Stamp::of_version(file.found.version));
        }
    }

    kept
}
