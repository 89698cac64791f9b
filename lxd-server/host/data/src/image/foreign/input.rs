//! An upload that is decompressed while it is read.

use std::io::{self, Cursor, ErrorKind};

use shared_api::disks::SECTOR_BYTES;
use tokio::io::AsyncReadExt;

use super::{Data, Staging};
use crate::allowance;
use crate::image::Error;
use crate::tar::Decompressor;
use host_system::programs;

/// The bytes that are stored at once.
const CHUNK_BYTES: usize = 1 << 20;

pub(super) struct Input {
    from: Data,
    /// The program that writes `from`, until it has ended.
    decompressor: Option<Decompressor>,
}

impl Input {
    pub(super) async fn open(mut data: Data) -> Result<Self, Error> {
        let mut head = Vec::new();
        (&mut data).take(SECTOR_BYTES).read_to_end(&mut head).await.map_err(incomplete)?;

        let program = Decompressor::program(&head);
        let data = AsyncReadExt::chain(Cursor::new(head), data);
        let Some(program) = program else {
            return Ok(Self { from: Box::new(data), decompressor: None });
        };

        let mut decompressor = Decompressor::start(program, data)?;
        Ok(Self { from: Box::new(decompressor.running.stdout()), decompressor: Some(decompressor) })
    }

    pub(super) fn is_compressed(&self) -> bool {
        self.decompressor.is_some()
    }

    /// Returns the next bytes. There are only fewer after the upload has proved to be complete.
    pub(super) async fn read(&mut self, bytes: usize) -> Result<Vec<u8>, Error> {
        if programs::is_cancelled() {
            return Err(Error::Cancelled);
        }

        let mut data = Vec::with_capacity(bytes);
        (&mut self.from).take(bytes as u64).read_to_end(&mut data).await.map_err(incomplete)?;
        if data.len() < bytes {
            self.end().await?;
        }
        Ok(data)
    }

    /// Writes all data to a new sparse file, and returns its length.
    pub(super) async fn store(mut self, staging: &mut Staging, name: &str) -> Result<u64, Error> {
        let mut file = staging.create(name).await?;
        let mut length = 0;
        loop {
            let data = self.read(CHUNK_BYTES).await?;
            file.write_sparse(length, &data).await?;
            length += data.len() as u64;

            if data.len() < CHUNK_BYTES {
                file.end_at(length).await?;
                return Ok(length);
            }
        }
    }

    async fn end(&mut self) -> Result<(), Error> {
        let Some(Decompressor { running, input }) = self.decompressor.take() else { return Ok(()) };
        running.finish(async { Ok(()) }).await.map_err(Error::of_decompressor)?;

        // A cut between two compressed frames looks like the end to the program.
        match input.await.expect("copying does not panic and is not cancelled") {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(incomplete(error)),
            _ => Ok(()),
        }
    }
}

fn incomplete(_: io::Error) -> Error {
    allowance::Error::Incomplete("upload").into()
}
