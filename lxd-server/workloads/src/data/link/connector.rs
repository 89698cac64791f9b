//! The WebSockets of a link. After an interruption, the side that has connected does so again.

use super::lost;
use super::wire::{End, Wire};
use base::limits;
use futures::StreamExt;
use futures::stream::BoxStream;
use lxd_member::error::{Error, Result};
use lxd_member::operations::sockets::Socket;
use lxd_member::peers::dial::Dialer;
use std::future::pending;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// The way in which one side gets its WebSockets.
pub(crate) enum Connector {
    Dials(Dialer),
    /// The other server or a relay connects to the operation.
    Waits(BoxStream<'static, Socket>),
    /// The stream opens a WebSocket whenever it is polled.
    Calls(BoxStream<'static, Result<Socket>>),
}

/// The present state of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The other side has never answered.
    New,
    Connected,
    Interrupted {
        since: Instant,
    },
    /// The work no longer needs the connection.
    Complete,
}

impl Connector {
    /// Returns the first WebSocket.
    pub(super) async fn connect(&mut self) -> Result<Socket> {
        match self {
            Self::Dials(dialer) => Box::pin(dialer.connect()).await,
            Self::Calls(calls) => calls.next().await.unwrap_or_else(|| Err(lost())),
            Self::Waits(_) => timeout(limits::MIGRATION_SILENCE, self.accept())
                .await
                .map_err(|_| Error::invalid("Timed out waiting for websockets to connect")),
        }
    }

    /// Runs a link on `socket` and its successors, and returns the cause of its end. `socket` is empty during an
    /// interruption.
    pub(super) async fn serve(
        &mut self,
        socket: &mut Option<Socket>,
        wire: &mut Wire,
        state: &watch::Sender<State>,
        patience: Duration,
    ) -> Error {
        while let Some(present) = socket {
            let exchange = async {
                let position = match wire.greet(present).await {
                    Ok(position) => position,
                    Err(end) => return end,
                };
                State::change(state, State::Connected);
                wire.exchange(present, position).await
            };

            // The other side can notice an interruption first.
            let ended = tokio::select! {
                end = exchange => Err(end),
                next = self.accept() => Ok(next),
            };
            let next = match ended {
                Ok(next) => Ok(next),
                Err(End::Failed(error)) => Err(error),
                Err(End::Interrupted(cause)) => {
                    *socket = None;
                    self.resume(state, patience, cause).await
                }
            };
            match next {
                Ok(next) => *socket = Some(next),
                Err(error) => return error,
            }
        }
        lost()
    }

    /// Returns the next WebSocket after an interruption with this cause.
    async fn resume(
        &mut self,
        state: &watch::Sender<State>,
        patience: Duration,
        cause: Error,
    ) -> Result<Socket> {
        let present = *state.borrow();
        let since = match present {
            _ if patience.is_zero() => return Err(cause),
            State::New | State::Complete => return Err(cause),
            State::Connected => Instant::now(),
            State::Interrupted { since } => since,
        };
        State::change(state, State::Interrupted { since });
        tracing::warn!(%cause, "A copy between clusters was interrupted; waiting to resume it");

        let next = async {
            match self {
                Self::Dials(dialer) => Box::pin(dialer.reconnect()).await,
                Self::Waits(_) => Ok(self.accept().await),
                Self::Calls(_) => Box::pin(self.connect()).await,
            }
        };
        timeout_at(since + patience, next).await.unwrap_or(Err(cause))
    }

    /// Waits until the other side connects.
    async fn accept(&mut self) -> Socket {
        if let Self::Waits(sockets) = self
            && let Some(socket) = sockets.next().await
        {
            return socket;
        }
        pending().await
    }
}

impl State {
    /// Changes a state, unless it is final.
    fn change(state: &watch::Sender<Self>, new: Self) {
        if *state.borrow() != Self::Complete {
            state.send_replace(new);
        }
    }
}
