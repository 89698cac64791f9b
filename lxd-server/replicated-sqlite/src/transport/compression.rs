//! Compressed requests.
//!
//! The transcripts of a batch repeat the same statements. A stream that loses many packets carries a few kB per second, so
//! a plain batch would hold up the reads and pings behind it until their deadline.

use crate::codec::{decode, encode};
use crate::transport::frame;
use crate::transport::wire::{Request, Response};
use flate2::Compression;
use flate2::bufread::{DeflateDecoder, DeflateEncoder};
use std::io::{Read, Result};
use std::ops::Range;

/// The frame without which a member of release 0.6 does not compress its requests. No call has the number 0.
pub(crate) const OFFER: (u64, Response) = (0, Response::Pong);
/// Sizes in bytes at which requests are compressed. Smaller ones fit into two packets, and larger ones would occupy the
/// thread for too long.
const SIZES: Range<usize> = 2_800..(1 << 20);
const LEVEL: Compression = Compression::new(3);

/// Returns a request in the form in which it is sent.
pub(super) fn pack(request: Request) -> Request {
    let Request::Submit(batch) = &request else { return request };
    let size: usize = batch.iter().map(|submission| submission.transcript.size()).sum();
    if !SIZES.contains(&size) {
        return request;
    }

    let Ok(plain) = encode(&request) else { return request };
    let mut packed = Vec::new();
    match DeflateEncoder::new(plain.as_slice(), LEVEL).read_to_end(&mut packed) {
        Ok(_) => Request::Compressed(packed),
        Err(_) => request,
    }
}

/// Reverses [`pack`].
pub(crate) fn unpack(request: Request) -> Result<Request> {
    let Request::Compressed(packed) = request else { return Ok(request) };

    let mut plain = Vec::new();
    DeflateDecoder::new(packed.as_slice()).take(frame::MAX as u64).read_to_end(&mut plain)?;
    decode(&plain)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::types::{Step, Submission, Transcript, TxId};

    /// Returns a request with this many transactions.
    pub(in crate::transport) fn batch(count: u8) -> Request {
        let submission = |number: u8| {
            let sql = "SELECT id, name, description FROM profiles WHERE project = ? AND name = ?";
            let step = Step { sql: sql.to_owned(), params: None, seen: [number; 16] };
            let transcript = Transcript { steps: vec![step; 5], failed: false };
            let id = TxId { node: 2, boot: 1, sequence: number.into() };
            Submission { id, oldest: 0, attempt: 0, base: None, conflicts: 0, transcript }
        };
        Request::Submit((0..count).map(submission).collect())
    }

    #[test]
    fn a_large_batch_shrinks_and_arrives_unchanged() {
        let plain = encode(&batch(128)).unwrap();
        let packed = pack(batch(128));

        assert!(encode(&packed).unwrap().len() * 10 < plain.len());
        assert_eq!(encode(&unpack(packed).unwrap()).unwrap(), plain);
    }

    #[test]
    fn a_small_batch_stays_plain() {
        assert!(matches!(pack(batch(1)), Request::Submit(_)));
    }

    #[test]
    fn a_damaged_request_is_an_error() {
        assert!(unpack(Request::Compressed(vec![0xff; 8])).is_err());
    }
}
