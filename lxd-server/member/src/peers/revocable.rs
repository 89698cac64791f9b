//! Streams between replicas that end when their peer is no longer trusted. TLS only checks it in the handshake.

use crate::tls::ReplicaKeys;
use futures::FutureExt;
use futures::future::{BoxFuture, MaybeDone, maybe_done};
use rustls::pki_types::CertificateDer;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

/// A stream whose reads fail once a key rotation has revoked the certificate of its peer. The replica then closes it.
pub struct Revocable<S> {
    stream: S,
    revoked: MaybeDone<BoxFuture<'static, ()>>,
}

impl<S> Revocable<S> {
    pub(super) fn new(
        stream: S,
        peer: CertificateDer<'static>,
        mut keys: watch::Receiver<Arc<ReplicaKeys>>,
    ) -> Self {
        let revoked = async move {
            // Fails if the replica no longer exists, which also ends the stream.
            let _ = keys.wait_for(|keys| !keys.keeps_connection(&peer)).await;
        };
        Self { stream, revoked: maybe_done(revoked.boxed()) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.revoked.poll_unpin(context).is_ready() {
            return Poll::Ready(Err(io::Error::other("the certificate is no longer trusted")));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
