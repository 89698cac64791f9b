//! Bodies of requests that are rejected early.
//!
//! Closing a connection with unread data resets it, and a client that is still sending its body reports "broken pipe"
//! instead of the response. Therefore the rest of a short body is read and discarded before the response is sent.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tokio::time::timeout;

use base::limits;

type Slot = Arc<Mutex<Option<Incoming>>>;

/// A request body that returns itself to its [`Unread`] if it is dropped before its end.
pub(super) struct TrackedBody {
    body: Option<Incoming>,
    unread: Slot,
}

/// The part of a body that the handler did not read.
pub(super) struct Unread(Slot);

pub(super) fn track(body: Incoming) -> (TrackedBody, Unread) {
    let unread = Slot::default();
    (TrackedBody { body: Some(body), unread: unread.clone() }, Unread(unread))
}

impl Unread {
    /// Reads at most [`limits::DISCARDED_BODY_BYTES_MAX`] of the rest. A longer body ends its connection.
    pub(super) async fn discard(self) {
        let rest = self.0.lock().take();
        if let Some(rest) = rest {
            let rest = Limited::new(rest, limits::DISCARDED_BODY_BYTES_MAX);
            // The response is sent in any case.
            let _ = timeout(limits::DRAIN_TIMEOUT, rest.collect()).await;
        }
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        Pin::new(body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(SizeHint::default, Body::size_hint)
    }
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        if let Some(body) = self.body.take().filter(|body| !body.is_end_stream()) {
            *self.unread.lock() = Some(body);
        }
    }
}
