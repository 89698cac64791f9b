//! The custom volumes in the backup of an instance. Each follows the instance in `backup/attached/NUMBER`, with the
//! layout that its separate backup has in `backup`.

use std::fmt;

use crate::image::Error;
use crate::tar::{Reader, Room, Source};

const DIRECTORY: &str = "backup/attached/";

/// The unread end of a backup, which begins with an attached volume.
pub struct Rest(pub(crate) Box<Reader>);

impl Rest {
    /// Skips to the volume with this position in the index.
    pub async fn seek(mut self, number: usize) -> Result<Source, Error> {
        let wanted = root(number);
        self.skip_to(Some(&wanted)).await?;

        match self.0.name() {
            Some(_) => Ok(Source::Rest(self)),
            None => Err(Error::InvalidPart(wanted.into())),
        }
    }

    /// Skips the remaining volumes, and checks that the backup is complete.
    pub async fn finish(mut self) -> Result<(), Error> {
        self.skip_to(None).await?;
        self.0.finish().await
    }

    async fn skip_to(&mut self, wanted: Option<&str>) -> Result<(), Error> {
        let mut rooms =
            [Room::new("the limit for skipped volumes", base::limits::IMAGE_DISK_BYTES_MAX)];
        while self
            .0
            .name()
            .is_some_and(|name| wanted.is_none() || root_of(name).as_deref() != wanted)
        {
            self.0.skip(&mut rooms).await?;
        }
        Ok(())
    }
}

impl fmt::Debug for Rest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Rest").finish_non_exhaustive()
    }
}

/// Returns the directory of an attached volume.
pub(super) fn root(number: usize) -> String {
    format!("{DIRECTORY}{number}")
}

/// Returns the directory of the attached volume that contains an entry.
pub(super) fn root_of(name: &[u8]) -> Option<String> {
    let number = name.strip_prefix(DIRECTORY.as_bytes())?.split(|byte| *byte == b'/').next()?;
    str::from_utf8(number).ok()?.parse().ok().map(root)
}
