//! The parts of the protocol NBD with which QEMU passes on writes and dirty bitmaps.
//!
//! Both sides only talk to the local QEMU, and use the fixed newstyle negotiation.

pub(super) mod bitmap;
pub(super) mod target;

use std::io::{Error, ErrorKind, Result};

use tokio::io::{AsyncRead, AsyncReadExt};

const GREETING: &[u8; 16] = b"NBDMAGICIHAVEOPT";
/// The flags for the fixed newstyle negotiation without padding.
const HANDSHAKE_FLAGS: u16 = 0b11;

const OPTION_MAGIC: &[u8; 8] = b"IHAVEOPT";
const OPTION_REPLY_MAGIC: u64 = 0x0003_e889_0455_65a9;
const REQUEST_MAGIC: u32 = 0x2560_9513;

const OPTION_GO: u32 = 7;
const REPLY_ACK: u32 = 1;
const REPLY_ERROR_BIT: u32 = 1 << 31;

/// The most data of an option or of its reply.
const OPTION_BYTES_MAX: u32 = 8 << 10;

/// Reads a length in four bytes, and that many bytes.
async fn read_field(from: &mut (impl AsyncRead + Unpin), bytes_max: u32) -> Result<Vec<u8>> {
    let length = from.read_u32().await?;
    if length > bytes_max {
        return Err(invalid());
    }

    let mut field = vec![0; length as usize];
    from.read_exact(&mut field).await?;
    Ok(field)
}

/// Adds a field in the format of [`read_field`].
fn put_field(to: &mut Vec<u8>, field: &[u8]) {
    let length = u32::try_from(field.len()).expect("options are small");
    to.extend(length.to_be_bytes());
    to.extend(field);
}

fn invalid() -> Error {
    Error::new(ErrorKind::InvalidData, "QEMU has sent an unexpected NBD message")
}
