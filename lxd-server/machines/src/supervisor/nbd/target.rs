//! The server to which QEMU mirrors a disk. It has no contents, and only learns of writes.

use std::io::{ErrorKind, Result};

use bytes::BufMut;
use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_buf, sink};

use super::{GREETING, HANDSHAKE_FLAGS, OPTION_BYTES_MAX, OPTION_GO, OPTION_REPLY_MAGIC};
use super::{REPLY_ACK, REPLY_ERROR_BIT, REQUEST_MAGIC, invalid, put_field, read_field};
use crate::writes::{DATA_BYTES_MAX, Header};

const SIMPLE_REPLY_MAGIC: u32 = 0x6744_6698;

const REPLY_INFO: u32 = 3;
const REPLY_UNSUPPORTED: u32 = REPLY_ERROR_BIT + 1;
const INFO_EXPORT: u16 = 0;
const INFO_BLOCK_SIZE: u16 = 3;

/// The flags for a writable disk with FUA, trimming and the writing of zeros. QEMU sends no flushes to it.
const EXPORT_FLAGS: u16 = 0b110_1001;

const COMMAND_WRITE: u16 = 1;
const COMMAND_DISCONNECT: u16 = 2;
const COMMAND_TRIM: u16 = 4;
const COMMAND_WRITE_ZEROES: u16 = 6;

/// A write for whose confirmation QEMU waits.
#[derive(Clone, Copy)]
pub(in crate::supervisor) struct Request {
    pub cookie: u64,
    pub header: Header,
}

/// Offers a disk of this size.
pub(in crate::supervisor) async fn negotiate(
    qemu: &mut (impl AsyncRead + AsyncWrite + Unpin),
    bytes: u64,
) -> Result<()> {
    qemu.write_all(&[&GREETING[..], &HANDSHAKE_FLAGS.to_be_bytes()].concat()).await?;
    let _flags = qemu.read_u32().await?;

    loop {
        let _magic = qemu.read_u64().await?;
        let option = qemu.read_u32().await?;
        read_field(qemu, OPTION_BYTES_MAX).await?;
        if option == OPTION_GO {
            break;
        }
        qemu.write_all(&reply(option, REPLY_UNSUPPORTED, &[])).await?;
    }

    let mut export = Vec::from(INFO_EXPORT.to_be_bytes());
    export.put_u64(bytes);
    export.put_u16(EXPORT_FLAGS);

    // With a minimum of one byte, QEMU never reads from the target to align a write.
    let mut sizes = Vec::from(INFO_BLOCK_SIZE.to_be_bytes());
    sizes.extend([1, 4096, DATA_BYTES_MAX].into_iter().flat_map(u32::to_be_bytes));

    qemu.write_all(&reply(OPTION_GO, REPLY_INFO, &export)).await?;
    qemu.write_all(&reply(OPTION_GO, REPLY_INFO, &sizes)).await?;
    qemu.write_all(&reply(OPTION_GO, REPLY_ACK, &[])).await
}

/// Returns the next write to the disk with this position, or `None` when QEMU disconnects. Its data follows.
pub(in crate::supervisor) async fn receive(
    qemu: &mut (impl AsyncRead + Unpin),
    disk: u16,
) -> Result<Option<Request>> {
    if qemu.read_u32().await? != REQUEST_MAGIC {
        return Err(invalid());
    }
    let _flags = qemu.read_u16().await?;
    let command = qemu.read_u16().await?;
    let cookie = qemu.read_u64().await?;
    let offset = qemu.read_u64().await?;
    let length = qemu.read_u32().await?;

    let has_data = match command {
        COMMAND_WRITE if length <= DATA_BYTES_MAX => true,
        COMMAND_TRIM | COMMAND_WRITE_ZEROES => false,
        COMMAND_DISCONNECT => return Ok(None),
        _ => return Err(invalid()),
    };
    Ok(Some(Request { cookie, header: Header { disk, offset, length, has_data } }))
}

/// Discards the data of a write.
pub(in crate::supervisor) async fn skip_data(
    qemu: &mut (impl AsyncBufRead + Unpin),
    header: Header,
) -> Result<()> {
    let bytes = header.data_bytes() as u64;
    let skipped = copy_buf(&mut qemu.take(bytes), &mut sink()).await?;
    if skipped == bytes { Ok(()) } else { Err(ErrorKind::UnexpectedEof.into()) }
}

/// Reports the success of a write. There is no reply for errors, because QEMU would ignore them.
pub(in crate::supervisor) async fn confirm(
    qemu: &mut (impl AsyncWrite + Unpin),
    cookie: u64,
) -> Result<()> {
    let mut message = Vec::from(SIMPLE_REPLY_MAGIC.to_be_bytes());
    message.put_u32(0);
    message.put_u64(cookie);
    qemu.write_all(&message).await
}

fn reply(option: u32, kind: u32, data: &[u8]) -> Vec<u8> {
    let mut message = Vec::from(OPTION_REPLY_MAGIC.to_be_bytes());
    message.put_u32(option);
    message.put_u32(kind);
    put_field(&mut message, data);
    message
}
