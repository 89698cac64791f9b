//! Limits for the contents of an archive.

use crate::image::Error;
use base::limits;

/// The bytes and files that may be unpacked to one place, and those that were counted so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// The place or limit, as errors name it.
    name: &'static str,
    bytes_max: u64,
    files_max: u64,
    bytes: u64,
    files: u64,
}

impl Room {
    /// The limits of every image.
    pub const IMAGE: Self = Self::new("the limit for images", limits::IMAGE_UNPACKED_BYTES_MAX)
        .with_files(limits::IMAGE_FILES_MAX);

    /// Returns room for these bytes and for the files of one volume.
    pub const fn new(name: &'static str, bytes_max: u64) -> Self {
        Self { name, bytes_max, files_max: limits::VOLUME_FILES_MAX, bytes: 0, files: 0 }
    }

    /// Sets the number of files.
    #[must_use]
    pub const fn with_files(self, files_max: u64) -> Self {
        Self { files_max, ..self }
    }

    /// Counts files and their bytes in each room.
    ///
    /// # Errors
    /// One of the rooms is exceeded.
    pub(crate) fn take(rooms: &mut [Self], files: u64, bytes: u64) -> Result<(), Error> {
        for room in rooms {
            room.files = room.files.saturating_add(files);
            room.bytes = room.bytes.saturating_add(bytes);
            if room.bytes > room.bytes_max {
                return Err(Error::TooLarge { limit: room.name, bytes: room.bytes_max });
            }
            if room.files > room.files_max {
                return Err(Error::TooManyFiles { limit: room.name, files: room.files_max });
            }
        }
        Ok(())
    }
}
