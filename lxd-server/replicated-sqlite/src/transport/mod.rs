//! The protocol between members, on streams that the application provides.
//!
//! Each member keeps a long-lived stream to every other member for calls. Snapshots use separate streams.
//! Every stream begins with a greeting, and streams that are meant for another member are rejected.

pub(crate) mod compression;
pub(crate) mod frame;
pub(crate) mod link;
pub(crate) mod links;
pub(crate) mod pace;
pub(crate) mod peer;
pub(crate) mod runtime;
pub(crate) mod wire;

use crate::types::NodeId;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// The connections between members, e.g. mutually authenticated TLS, or pipes in memory for tests.
pub trait Network: Clone + Send + Sync + 'static {
    /// A connection that carries ordered bytes in both directions.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Opens a stream to `target` at `address`. The other end passes it to [`Db::serve`](crate::Db::serve).
    ///
    /// The transport authenticates the other end as `target` of this group, and disables Nagle's algorithm.
    ///
    /// # Errors
    /// `ConnectionRefused` and `ConnectionReset` count as evidence that the process has ended; any other error counts
    /// as silence.
    fn connect(
        &self,
        target: NodeId,
        address: &str,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

/// Any stream.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Duplex for T {}

type Dial = dyn Fn(NodeId, String) -> BoxFuture<'static, io::Result<Box<dyn Duplex>>> + Send + Sync;

/// A [`Network`] of any type.
#[derive(Clone)]
pub(crate) struct Transport(Arc<Dial>);

impl Transport {
    pub(crate) fn new(network: impl Network) -> Self {
        Self(Arc::new(move |target, address| {
            let network = network.clone();
            async move {
                let stream = network.connect(target, &address).await?;
                Ok(Box::new(stream) as Box<dyn Duplex>)
            }
            .boxed()
        }))
    }

    pub(crate) async fn connect(
        &self,
        target: NodeId,
        address: String,
    ) -> io::Result<Box<dyn Duplex>> {
        (self.0)(target, address).await
    }
}

/// The way in which a connection was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    /// The other end does not respond.
    Silent,
    /// The other end refused or reset the connection, so its process has ended.
    Gone,
}

impl From<&io::Error> for Lost {
    fn from(error: &io::Error) -> Self {
        use io::ErrorKind::{
            BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, UnexpectedEof,
        };
        match error.kind() {
            ConnectionRefused | ConnectionReset | ConnectionAborted | BrokenPipe
            | UnexpectedEof => Self::Gone,
            _ => Self::Silent,
        }
    }
}
