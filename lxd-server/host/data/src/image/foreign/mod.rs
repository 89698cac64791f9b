//! The disks and virtual machines of other hypervisors.
//!
//! An upload is unpacked while it arrives, into sparse files outside of the pools, because `qemu-img` does not read a
//! disk in order.

mod input;
mod manifest;
mod ova;
mod staging;
mod vma;

pub use staging::Staging;

use std::collections::BTreeMap;

use foreign::{Destination, Machine};
use foreign::{ovf, proxmox};
use percent_encoding::percent_decode_str;
use shared_api::disks::ArchiveFormat;
use tokio::io::AsyncRead;

use super::{Disk, Error};
use input::Input;

/// The name of a disk that is not part of an archive.
const SINGLE: &str = "disk";

/// The body of a request.
pub type Data = Box<dyn AsyncRead + Send + Unpin>;

/// An archive that has been read up to the description of its machine.
pub struct Archive {
    description: String,
    reader: Reader,
    staging: Staging,
}

/// The files of a complete upload. They are deleted with this value, so it must outlive their disks.
pub struct UploadedFiles {
    staging: Staging,
    /// The format of the archive, or `None` for a single disk.
    format: Option<ArchiveFormat>,
}

enum Reader {
    Ova(Box<ova::Reader>),
    Vma(Box<vma::Reader>),
}

impl Archive {
    /// Opens an archive, which may be compressed.
    pub async fn open(
        format: ArchiveFormat,
        data: Data,
        mut staging: Staging,
    ) -> Result<Self, Error> {
        let (description, reader) = match format {
            ArchiveFormat::Ova => {
                let mut reader = Box::new(ova::Reader::open(data).await?);
                (reader.read_descriptor(&mut staging).await?, Reader::Ova(reader))
            }
            ArchiveFormat::Vma => {
                let reader = Box::new(vma::Reader::open(Input::open(data).await?).await?);
                (decode(vma::CONFIG, reader.config())?, Reader::Vma(reader))
            }
        };
        Ok(Self { description, reader, staging })
    }

    /// Returns the instance that corresponds to the machine. The borrow is exclusive because the upload is not `Sync`.
    pub async fn translate(&mut self, to: Destination) -> Result<Machine, Error> {
        let text = self.description.clone();
        let sizes: Option<BTreeMap<_, _>> = match &self.reader {
            Reader::Ova(_) => None,
            Reader::Vma(reader) => Some(reader.sizes()),
        };

        // A crafted descriptor can keep the parser busy for seconds.
        let translated = tokio::task::spawn_blocking(move || match sizes {
            None => ovf::translate(&text, &to),
            Some(sizes) => proxmox::translate_machine(&text, &sizes, &to),
        });
        Ok(translated.await.expect("translating does not panic and is not cancelled")?)
    }

    /// Stores the rest of the archive.
    pub async fn store(self) -> Result<UploadedFiles, Error> {
        let Self { reader, mut staging, .. } = self;
        let format = match reader {
            Reader::Ova(reader) => reader.store(&mut staging).await.map(|()| ArchiveFormat::Ova),
            Reader::Vma(reader) => reader.store(&mut staging).await.map(|()| ArchiveFormat::Vma),
        };
        Ok(UploadedFiles { staging, format: Some(format?) })
    }
}

impl UploadedFiles {
    /// Stores a single disk, which may be compressed.
    pub async fn store_disk(data: Data, mut staging: Staging) -> Result<Self, Error> {
        match Input::open(data).await?.store(&mut staging, SINGLE).await? {
            0 => Err(Error::EmptyDisk),
            _ => Ok(Self { staging, format: None }),
        }
    }

    /// Opens the disk of [`Self::store_disk`].
    pub async fn single_disk(&mut self) -> Result<Disk, Error> {
        self.disk(SINGLE).await
    }

    /// Compares the files with the checksums of an OVA, if it has any. This must precede [`Self::disk`].
    pub async fn verify(&self) -> Result<(), Error> {
        match self.format {
            Some(ArchiveFormat::Ova) => manifest::verify(&self.staging).await,
            _ => Ok(()),
        }
    }

    /// Opens a disk by its name in the description.
    pub async fn disk(&mut self, name: &str) -> Result<Disk, Error> {
        match self.format {
            None => Disk::open(self.staging.path(name)?).await,
            // The guest has written the first sector, so it must not decide the format.
            Some(ArchiveFormat::Vma) => Disk::raw(self.staging.path(name)?),
            Some(ArchiveFormat::Ova) => {
                let opened = Box::pin(self.disk_of_ova(name)).await;
                opened.map_err(|error| error.in_file(name))
            }
        }
    }

    async fn disk_of_ova(&mut self, reference: &str) -> Result<Disk, Error> {
        // The reference is a URL, but not all writers escape it.
        let name = match self.staging.path(reference) {
            Ok(_) => reference.into(),
            Err(_) => percent_decode_str(reference).decode_utf8_lossy(),
        };

        let path = self.staging.path(&name)?;
        let file = tokio::fs::File::open(path).await.map_err(Error::file("open", path))?;
        let input = Input::open(Box::new(file)).await?;
        if input.is_compressed() {
            input.store(&mut self.staging, &name).await?;
        }
        Disk::open(self.staging.path(&name)?).await
    }
}

/// Returns the text of a file in UTF-8 or UTF-16.
fn decode(name: &str, bytes: &[u8]) -> Result<String, Error> {
    let text = shared_api::text::decode(bytes);
    text.map_err(|error| Error::InvalidArchive(format!("{name:?} is not a text: {error}")))
}

#[cfg(test)]
mod tests;
