//! Passes open files between processes through unix sockets.

use std::io::{ErrorKind, IoSlice, IoSliceMut, Result};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::cmsg_space;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

/// Sends one or two files.
pub fn send(socket: impl AsFd, files: &[BorrowedFd<'_>]) -> Result<()> {
    send_with(socket, 0, files)
}

/// Sends one or two files together with this byte.
pub fn send_with(socket: impl AsFd, byte: u8, files: &[BorrowedFd<'_>]) -> Result<()> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
    let mut buffer = SendAncillaryBuffer::new(&mut space);
    buffer.push(SendAncillaryMessage::ScmRights(files));
    sendmsg(socket, &[IoSlice::new(&[byte])], &mut buffer, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives the files of [`send`]. Fails if the other end was closed without them.
pub fn receive<const N: usize>(socket: impl AsFd) -> Result<[OwnedFd; N]> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(2))];
    let mut buffer = RecvAncillaryBuffer::new(&mut space);
    let mut byte = [0];
    recvmsg(socket, &mut [IoSliceMut::new(&mut byte)], &mut buffer, RecvFlags::CMSG_CLOEXEC)?;
    let received = buffer.drain().flat_map(|message| match message {
        RecvAncillaryMessage::ScmRights(files) => files.collect(),
        _ => Vec::new(),
    });
    Vec::from_iter(received).try_into().map_err(|_| ErrorKind::UnexpectedEof.into())
}
