//! OVA files: tarballs with a descriptor, disks and optional checksums.
//!
//! The standard puts the descriptor first, but users pack the files again in any order.

use super::{Data, Staging};
use crate::image::Error;
use crate::tar::{self, Source};

const DESCRIPTOR: &str = "ovf";

pub(super) struct Reader(tar::Reader);

impl Reader {
    pub(super) async fn open(data: Data) -> Result<Self, Error> {
        match tar::Reader::open(Source::Stream(data)).await {
            Err(Error::UnknownFormat) => Err(invalid("an OVA must be a tarball")),
            opened => opened.map(Self),
        }
    }

    /// Stores the files up to the descriptor, and returns its text.
    pub(super) async fn read_descriptor(&mut self, staging: &mut Staging) -> Result<String, Error> {
        loop {
            if let Some(name) = staging.find(DESCRIPTOR) {
                return staging.read_text(name).await;
            }
            if self.0.name().is_none() {
                return Err(invalid("it has no descriptor (.ovf)"));
            }
            self.store_next(staging).await?;
        }
    }

    /// Stores the remaining files.
    pub(super) async fn store(mut self, staging: &mut Staging) -> Result<(), Error> {
        while self.0.name().is_some() {
            self.store_next(staging).await?;
        }
        self.0.finish().await
    }

    async fn store_next(&mut self, staging: &mut Staging) -> Result<(), Error> {
        let path = String::from_utf8_lossy(self.0.name().unwrap_or_default()).into_owned();
        let name = path.rsplit('/').next().unwrap_or_default();
        let sparse = || invalid(&format!("{name:?} is a sparse entry; pack it without --sparse"));
        let length = self.0.dense_length().ok_or_else(sparse)?;

        // macOS adds the attributes of `a.ovf` as `._a.ovf`.
        let mut file = staging.create(if name.starts_with("._") { "" } else { name }).await?;
        let mut offset = 0;
        while let Some(data) = self.0.read_piece().await? {
            file.write_sparse(offset, &data).await?;
            offset += data.len() as u64;
        }
        Ok(file.end_at(length).await?)
    }
}

fn invalid(cause: &str) -> Error {
    Error::InvalidArchive(cause.to_owned())
}
