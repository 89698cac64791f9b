//! Limits for the files that a member writes for clients outside of storage pools, such as uploads and stored exports.
//!
//! The files may share a disk with the database, so each piece is checked before it is written.

mod account;

pub use account::{Account, Folder};

use std::io::{self, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt};
use shared_api::storage::Usage;
use tokio::fs::File;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};

use crate::storage::volumes::holes;
use base::limits;
use host_system::disk;

/// The bytes that a file grows between two measurements of the free space.
const STEP_BYTES: u64 = 1 << 20;

/// The limit of an [`Account`], as errors name it.
const ACCOUNT: &str =
    "\"limits.disk\" of the project, together with its stored exports, recorded output and uploads";

/// The limits for the files of one request. Clones count together.
#[derive(Clone, Debug)]
pub struct Allowance {
    /// The contents of the files, as errors name them.
    noun: &'static str,
    bound: Bound,
    account: Option<Account>,
    written: Arc<AtomicU64>,
}

/// The most bytes that the files of one request may have, with the reason.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub bytes: u64,
    pub name: &'static str,
}

/// A new file that only grows within an [`Allowance`].
pub struct Writer {
    file: File,
    allowance: Allowance,
    /// The bytes since the last measurement of the free space.
    unmeasured: u64,
}

/// The reason why a file is incomplete.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("The {noun} exceeds {limit}")]
    Exceeded { noun: &'static str, limit: &'static str },
    /// The source of the data has failed.
    #[error("The {0} did not arrive completely")]
    Incomplete(&'static str),
    #[error("Failed to store the {noun}")]
    File {
        noun: &'static str,
        #[source]
        source: io::Error,
    },
}

impl Allowance {
    /// Returns an allowance that only leaves the reserve of the disk. Errors call the data `noun`.
    pub fn new(noun: &'static str) -> Self {
        let bound = Bound { bytes: u64::MAX, name: "the largest size" };
        Self { noun, bound, account: None, written: Arc::default() }
    }

    /// Adds a bound, unless a lower one applies.
    #[must_use]
    pub fn within(self, bound: Bound) -> Self {
        if bound.bytes < self.bound.bytes { Self { bound, ..self } } else { self }
    }

    /// Also counts the files towards the limit of a project.
    #[must_use]
    pub fn charged_to(self, account: Account) -> Self {
        Self { account: Some(account), ..self }
    }

    /// Returns the same limits for temporary files, which do not count towards the bound of the others.
    #[must_use]
    pub fn separate(&self) -> Self {
        Self { written: Arc::default(), ..self.clone() }
    }

    /// Returns the lowest bound.
    pub fn bound(&self) -> Bound {
        self.bound
    }

    /// Checks in advance that this many bytes are within the bound, and fit into a directory.
    pub fn require_room(&self, directory: &Path, bytes: u64) -> Result<(), Error> {
        if bytes > self.bound.bytes {
            return Err(self.exceeded(self.bound.name));
        }
        self.require_free(directory, bytes)
    }

    /// Creates an empty file of mode 0600.
    pub async fn create(&self, path: &Path) -> Result<Writer, Error> {
        self.require_free(path.parent().unwrap_or(path), 0)?;
        self.charge(account::FILE_BYTES_MIN)?;

        let mut options = File::options();
        let file = options.write(true).create(true).truncate(true).mode(0o600).open(path).await;
        let file = file.map_err(|source| self.failed(source))?;
        if let Some(account) = &self.account {
            account.add(path);
        }
        Ok(Writer { file, allowance: self.clone(), unmeasured: 0 })
    }

    /// Checks that the disk of a directory keeps its reserve if another program writes these bytes.
    pub(crate) fn require_free(&self, directory: &Path, bytes: u64) -> Result<(), Error> {
        self.require_reserve(disk::usage(directory), bytes)
    }

    fn require_reserve(&self, disk: io::Result<Usage>, bytes: u64) -> Result<(), Error> {
        let Usage { used, total } = disk.map_err(|source| self.failed(source))?;
        let reserve = limits::DISK_RESERVE_BYTES.min(total / 100 * limits::DISK_RESERVE_PERCENT);
        if (total - used).saturating_sub(bytes) < reserve {
            return Err(self.exceeded("the free space of the member"));
        }
        Ok(())
    }

    fn charge(&self, bytes: u64) -> Result<(), Error> {
        let fits = self.account.as_ref().is_none_or(|account| account.take(bytes));
        if fits { Ok(()) } else { Err(self.exceeded(ACCOUNT)) }
    }

    fn exceeded(&self, limit: &'static str) -> Error {
        Error::Exceeded { noun: self.noun, limit }
    }

    fn failed(&self, source: io::Error) -> Error {
        Error::File { noun: self.noun, source }
    }
}

impl Writer {
    /// Appends data, or nothing if it exceeds a limit.
    pub async fn write(&mut self, data: &[u8]) -> Result<(), Error> {
        self.admit(data.len() as u64).await?;
        self.file.write_all(data).await.map_err(|source| self.allowance.failed(source))
    }

    /// Like [`Self::write`], for a part of the file that has no data yet. Zeros remain holes, but count towards the limits.
    pub(crate) async fn write_sparse(&mut self, offset: u64, data: &[u8]) -> Result<(), Error> {
        self.admit(data.len() as u64).await?;

        let failed = |source| self.allowance.failed(source);
        for run in Vec::from_iter(holes::runs(offset, data).filter(|run| !run.is_zero)) {
            self.file.seek(SeekFrom::Start(run.offset)).await.map_err(failed)?;
            self.file.write_all(run.data).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Gives a sparse file its length, and [flushes](Self::flush) it.
    pub(crate) async fn end_at(mut self, length: u64) -> Result<(), Error> {
        self.flush().await?;
        self.file.set_len(length).await.map_err(|source| self.allowance.failed(source))
    }

    /// Appends a stream and [flushes](Self::flush) the file. Returns the length of the stream.
    pub async fn copy<Data: AsRef<[u8]>, Failure>(
        &mut self,
        mut data: impl Stream<Item = Result<Data, Failure>> + Unpin,
    ) -> Result<u64, Error> {
        let mut bytes = 0;
        while let Some(chunk) = data.next().await {
            let chunk = chunk.map_err(|_| Error::Incomplete(self.allowance.noun))?;
            self.write(chunk.as_ref()).await?;
            bytes += chunk.as_ref().len() as u64;
        }

        self.flush().await.map(|()| bytes)
    }

    /// Waits for the last write, and not for the disk.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.file.flush().await.map_err(|source| self.allowance.failed(source))
    }

    /// Waits until the file would survive a power failure.
    pub async fn sync(mut self) -> Result<(), Error> {
        self.flush().await?;
        self.file.sync_all().await.map_err(|source| self.allowance.failed(source))
    }

    /// Counts bytes that are about to be written.
    async fn admit(&mut self, bytes: u64) -> Result<(), Error> {
        // The measurements below must include the previous write.
        self.flush().await?;

        let allowance = &self.allowance;
        if allowance.written.fetch_add(bytes, Ordering::Relaxed) + bytes > allowance.bound.bytes {
            return Err(allowance.exceeded(allowance.bound.name));
        }
        allowance.charge(bytes)?;

        self.unmeasured += bytes;
        if self.unmeasured >= STEP_BYTES {
            self.unmeasured = 0;
            allowance.require_reserve(disk::usage_at(&self.file), bytes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    static PIECE: [u8; 100_000] = [1; 100_000];

    /// Returns a directory, and an allowance of 450 kB for it and for its files that begin with `kept`.
    fn limited() -> (tempfile::TempDir, Allowance) {
        let directory = tempfile::tempdir().unwrap();
        let account = Account::default();
        account.update(450_000, vec![Folder { path: directory.path().to_owned(), prefix: "kept" }]);
        (directory, Allowance::new("file").charged_to(account))
    }

    /// Returns the number of pieces that a file accepts.
    async fn fill(file: &mut Writer) -> usize {
        let mut pieces = 0;
        while pieces < 10 && file.write(&PIECE).await.is_ok() {
            pieces += 1;
        }
        pieces
    }

    #[tokio::test]
    async fn the_files_of_a_request_share_its_lowest_bound() {
        let directory = tempfile::tempdir().unwrap();
        let bounds = [(900_000, "high"), (300_000, "low"), (800_000, "high")];
        let bounds = bounds.map(|(bytes, name)| Bound { bytes, name });
        let allowance = bounds.into_iter().fold(Allowance::new("image"), Allowance::within);
        let mut first = allowance.create(&directory.path().join("a")).await.unwrap();
        let mut second = allowance.create(&directory.path().join("b")).await.unwrap();

        first.write(&PIECE).await.unwrap();
        assert_eq!(fill(&mut second).await, 2);
        assert_eq!(first.write(b"x").await.unwrap_err().to_string(), "The image exceeds low");
    }

    #[tokio::test]
    async fn stored_and_unfinished_files_count_until_they_are_deleted() {
        let (directory, allowance) = limited();
        let path = |name: &str| directory.path().join(name);
        fs::write(path("kept"), PIECE).unwrap();
        fs::write(path("foreign"), PIECE).unwrap();

        let mut first = allowance.create(&path("first")).await.unwrap();
        let mut second = allowance.create(&path("kept-second")).await.unwrap();
        assert_eq!(fill(&mut first).await, 3);
        assert_eq!(fill(&mut second).await, 0);

        fs::remove_file(path("first")).unwrap();
        assert_eq!(fill(&mut second).await, 3);
    }

    #[tokio::test]
    async fn empty_files_count_too() {
        let (directory, allowance) = limited();
        let mut files = 0;
        while files < 1000
            && allowance.create(&directory.path().join(files.to_string())).await.is_ok()
        {
            files += 1;
        }
        assert_eq!(files, 450_000 / account::FILE_BYTES_MIN);
    }

    #[test]
    fn each_disk_keeps_a_reserve() {
        const GIB: u64 = 1 << 30;

        for (total, free, bytes, fits) in [
            (1000 * GIB, 3 * GIB, GIB, true),
            (1000 * GIB, 3 * GIB, 2 * GIB + 1, false),
            (1000, 100, 50, true),
            (1000, 100, 51, false),
            (1000, 49, 0, false),
        ] {
            let disk = Ok(Usage { used: total - free, total });
            let checked = Allowance::new("file").require_reserve(disk, bytes);
            assert_eq!(checked.is_ok(), fits, "{bytes} bytes with {free} of {total}");
        }
    }
}
