//! The client that reads a dirty bitmap, for which QEMU has no other interface.

use std::io::{Error, Result};
use std::ops::Range;

use bytes::{Buf, BufMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use super::{GREETING, HANDSHAKE_FLAGS, OPTION_BYTES_MAX, OPTION_GO, OPTION_MAGIC};
use super::{REPLY_ACK, REPLY_ERROR_BIT, REQUEST_MAGIC, invalid, put_field, read_field};

const STRUCTURED_REPLY_MAGIC: u32 = 0x668e_33ef;

const OPTION_STRUCTURED_REPLY: u32 = 8;
const OPTION_SET_META_CONTEXT: u32 = 10;
const COMMAND_BLOCK_STATUS: u16 = 7;
const CHUNK_BLOCK_STATUS: u16 = 5;

/// The bytes of the disk for which one request asks, and the size of the largest answer.
const STEP_BYTES: u32 = 1 << 30;
const ANSWER_BYTES_MAX: u32 = 1 << 20;

/// The most ranges of a result. Beyond that, reading the whole disk is about as fast.
const RANGES_MAX: usize = 1 << 18;

/// Returns the dirty ranges of a disk of this size, whose export has the name of the bitmap.
pub(in crate::supervisor) async fn read(
    socket: &str,
    name: &str,
    bytes: u64,
) -> Result<Vec<Range<u64>>> {
    let mut qemu = BufReader::new(UnixStream::connect(socket).await?);
    negotiate(&mut qemu, name).await?;

    let mut ranges = Vec::new();
    let mut offset = 0;
    while offset < bytes {
        let length = STEP_BYTES.min((bytes - offset).try_into().unwrap_or(STEP_BYTES));
        for mut extent in status(&mut qemu, offset, length).await?.chunks_exact(8) {
            let end = offset + u64::from(extent.get_u32());
            let is_dirty = extent.get_u32() & 1 != 0;
            if end == offset {
                return Err(invalid());
            }

            ranges.extend(is_dirty.then_some(offset..end));
            offset = end;
        }

        if ranges.len() > RANGES_MAX {
            return Err(Error::other("The disk has too many separate changes"));
        }
    }
    Ok(ranges)
}

async fn negotiate(qemu: &mut BufReader<UnixStream>, name: &str) -> Result<()> {
    qemu.read_exact(&mut [0; GREETING.len() + 2]).await?;
    qemu.write_u32(HANDSHAKE_FLAGS.into()).await?;
    choose(qemu, OPTION_STRUCTURED_REPLY, &[]).await?;

    let mut export = Vec::new();
    put_field(&mut export, name.as_bytes());

    let mut context = export.clone();
    context.put_u32(1);
    put_field(&mut context, format!("qemu:dirty-bitmap:{name}").as_bytes());
    choose(qemu, OPTION_SET_META_CONTEXT, &context).await?;

    export.put_u16(0);
    choose(qemu, OPTION_GO, &export).await
}

/// Sends an option, and waits until QEMU has accepted it.
async fn choose(qemu: &mut BufReader<UnixStream>, option: u32, data: &[u8]) -> Result<()> {
    let mut message = Vec::from(OPTION_MAGIC);
    message.put_u32(option);
    put_field(&mut message, data);
    qemu.write_all(&message).await?;

    loop {
        let _magic = qemu.read_u64().await?;
        let _option = qemu.read_u32().await?;
        let kind = qemu.read_u32().await?;
        read_field(qemu, OPTION_BYTES_MAX).await?;

        match kind {
            REPLY_ACK => return Ok(()),
            REPLY_ERROR_BIT.. => return Err(invalid()),
            _ => {}
        }
    }
}

/// Returns at least one extent from `offset` on. Each has its length and its flags in four bytes.
async fn status(qemu: &mut BufReader<UnixStream>, offset: u64, length: u32) -> Result<Vec<u8>> {
    let mut request = Vec::from(REQUEST_MAGIC.to_be_bytes());
    request.put_u16(0);
    request.put_u16(COMMAND_BLOCK_STATUS);
    request.put_u64(0);
    request.put_u64(offset);
    request.put_u32(length);
    qemu.write_all(&request).await?;

    // The answer for a single context is one chunk, which begins with the id of that context.
    let magic = qemu.read_u32().await?;
    let _flags = qemu.read_u16().await?;
    if magic != STRUCTURED_REPLY_MAGIC || qemu.read_u16().await? != CHUNK_BLOCK_STATUS {
        return Err(invalid());
    }
    let _cookie = qemu.read_u64().await?;

    let mut chunk = read_field(qemu, ANSWER_BYTES_MAX).await?;
    if chunk.len() < 12 { Err(invalid()) } else { Ok(chunk.split_off(4)) }
}
