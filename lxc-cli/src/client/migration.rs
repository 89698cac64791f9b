//! Copies between two servers. One waits with an operation and the other connects to it, or this program connects both.

use std::future::pending;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use serde_json::Value;
use shared_api::config::Map;
use shared_api::migration::{Peer, SOCKET};
use shared_api::operations::Operation;
use shared_api::reason::Reason;
use shared_api::server::Server as Description;
use shared_api::{extensions, paths};
use tokio::time::{Instant, sleep};
use tokio_tungstenite::tungstenite::Message;
use tokio_util::task::AbortOnDropHandle;

use super::connection_errors::is_interruption;
use super::{Client, WebSocket};

/// The longest outage of the network that a copy survives. The servers wait as long.
const INTERRUPTION_MAX: Duration = Duration::from_secs(120);
/// The pause before each attempt to reach a server again.
const PAUSE: Duration = Duration::from_millis(250);

/// The way in which data reaches another remote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Mode {
    Pull,
    Push,
    Relay,
}

/// The sender or the receiver of a copy.
pub(crate) struct Side<'a> {
    pub(crate) client: &'a Client,
    /// The path of the request that starts its operation.
    pub(crate) path: String,
    /// Returns the body of that request, for the operation to connect to, or for waiting.
    pub(crate) request: &'a dyn Fn(Option<Peer>) -> Value,
}

/// An operation that waits for its WebSocket.
struct Waiting<'a> {
    client: &'a Client,
    operation: Operation,
    secret: String,
}

/// Returns whether two servers can copy to each other. LXD has another protocol.
pub(crate) async fn can_migrate(one: &Client, other: &Client) -> anyhow::Result<bool> {
    let extension = extensions::COPY_BETWEEN_CLUSTERS;
    Ok(one.supports(extension).await? && other.supports(extension).await?)
}

/// Runs a copy to its end. Without a mode, it uses the first one in which the servers can connect.
///
/// Returns the finished operation of the receiver, unless that server has stopped responding after it stored the copy.
pub(crate) async fn migrate(
    sender: &Side<'_>,
    receiver: &Side<'_>,
    mode: Option<Mode>,
) -> anyhow::Result<Option<Operation>> {
    for (direct, waiting, active) in
        [(Mode::Pull, sender, receiver), (Mode::Push, receiver, sender)]
    {
        if mode.is_none_or(|mode| mode == direct) {
            match connect(waiting, active, direct).await {
                Err(error) if mode.is_none() && needs_relay(&error) => {
                    sender.client.ui.debug(format_args!("{direct:?}: {error}"));
                }
                done => return done,
            }
        }
    }
    let from = sender.wait().await?;
    let relayed = async {
        let to = receiver.wait().await?;
        let relayed = relay(&from, &to).await;
        to.unless_done(relayed).await
    };
    from.unless_done(relayed.await).await.map(Some)
}

impl Client {
    /// Returns whether the server has an API extension.
    pub(crate) async fn supports(&self, extension: &str) -> anyhow::Result<bool> {
        let server: Description = self.get(paths::API).await?;
        Ok(server.supports(extension))
    }

    /// Returns an error that names the `feature` if the server lacks its API extension.
    pub(crate) async fn require(&self, extension: &str, feature: &str) -> anyhow::Result<()> {
        ensure!(
            self.supports(extension).await?,
            "The server does not support {feature} (API extension \"{extension}\")"
        );
        Ok(())
    }
}

impl Side<'_> {
    async fn start(&self, peer: Option<Peer>) -> anyhow::Result<Operation> {
        let started = self.client.post(&self.path, &(self.request)(peer)).await?;
        started.context("The response contains no operation")
    }

    async fn wait(&self) -> anyhow::Result<Waiting<'_>> {
        let operation = self.start(None).await?;
        let secret = operation.metadata.as_ref().and_then(|all| all.get(SOCKET)?.as_str());
        let secret = secret.context("The server has sent no secret; upgrade all of its members")?;
        Ok(Waiting { client: self.client, secret: secret.to_owned(), operation })
    }
}

impl Waiting<'_> {
    fn path(&self) -> String {
        paths::operation(self.operation.id.to_string())
    }

    async fn open(&self) -> anyhow::Result<WebSocket> {
        let path = format!("{}/websocket", self.path());
        self.client.websocket(&paths::with_query(&path, &[("secret", &self.secret)])).await
    }

    /// Returns the operation of a receiver that has confirmed the copy and prints its warnings, unless it no longer responds.
    async fn end(&self) -> anyhow::Result<Option<Operation>> {
        let Ok(end) = self.client.end(&self.operation).await else { return Ok(None) };
        self.client.print_warnings(&end)?;
        Ok(Some(end))
    }

    /// Cancels the operation if the copy has failed, and waits until it has cleaned up.
    async fn unless_done(&self, result: anyhow::Result<Operation>) -> anyhow::Result<Operation> {
        if result.is_err() {
            // The operation may have ended, or its server may be lost.
            let _ = self.client.delete(&self.path()).await;
        }
        result
    }
}

/// Lets one server connect to the other one, at the first of its addresses that responds.
async fn connect(
    waiting: &Side<'_>,
    active: &Side<'_>,
    mode: Mode,
) -> anyhow::Result<Option<Operation>> {
    let server = waiting.client.get::<Description>(paths::API).await?.environment;
    let mut addresses = server.addresses;
    if let Some(known) = waiting.client.address() {
        let known = known.to_string();
        addresses.retain(|address| *address != known);
        addresses.insert(0, known);
    }
    let mut first = None;
    for address in addresses {
        let offer = waiting.wait().await?;
        let peer = Peer {
            certificate: server.certificate.clone(),
            operation: format!("https://{address}{}", offer.path()),
            secrets: Map::from([(SOCKET.to_owned(), offer.secret.clone())]),
        };
        let done = async { follow(active.client, &active.start(Some(peer)).await?).await };
        match offer.unless_done(done.await).await {
            Err(error) if needs_relay(&error) => first = first.or(Some(error)),
            Ok(_) if mode == Mode::Push => return offer.end().await,
            done => return done.map(Some),
        }
    }
    let text = "The server that has to accept the connection has no \"core.https_address\"";
    Err(first.unwrap_or_else(|| anyhow::anyhow!("{text}. {}", Reason::NeedsRelay)))
}

/// Waits until an operation has succeeded, also across outages of the network.
async fn follow(client: &Client, operation: &Operation) -> anyhow::Result<Operation> {
    let path = paths::operation(operation.id.to_string());
    loop {
        match client.conclude(operation).await {
            Err(error) if is_interruption(&error) => {
                client.ui.remark(format_args!("{error}; waiting to resume the copy"))?;
                after_outage(|| client.get::<Operation>(&path)).await?;
            }
            done => return done,
        }
    }
}

/// Repeats a request until a server answers it, or until the outage has lasted too long.
async fn after_outage<T>(request: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        sleep(PAUSE).await;
        match request().await {
            Err(error) if is_interruption(&error) && started.elapsed() < INTERRUPTION_MAX => {}
            answer => return answer,
        }
    }
}

/// Connects both servers until the receiver has ended, and again after each interruption.
async fn relay(sender: &Waiting<'_>, receiver: &Waiting<'_>) -> anyhow::Result<Operation> {
    let open = async || anyhow::Ok((sender.open().await?.split(), receiver.open().await?.split()));
    let mut sockets = Ok(open().await?);

    let relayed = async {
        while let Ok(((to_sender, from_sender), (to_receiver, from_receiver))) = sockets {
            let passed = tokio::spawn(async {
                tokio::join!(pass(from_sender, to_receiver), pass(from_receiver, to_sender));
            });
            AbortOnDropHandle::new(passed).await?;
            sockets = after_outage(&open).await;
        }

        // A sender that has ended has also informed the receiver, unless its daemon has stopped.
        sender.client.end(&sender.operation).await?;
        pending().await
    };
    tokio::select! {
        biased;
        done = follow(receiver.client, &receiver.operation) => done,
        failed = Box::pin(relayed) => failed,
    }
}

/// Passes on messages until one of the servers disconnects, which the other one then notices.
async fn pass(mut from: SplitStream<WebSocket>, mut to: SplitSink<WebSocket, Message>) {
    while let Some(Ok(message)) = from.next().await {
        if (message.is_binary() || message.is_text()) && to.send(message).await.is_err() {
            break;
        }
    }
    let _ = to.close().await;
}

fn needs_relay(error: &anyhow::Error) -> bool {
    Reason::of(&error.to_string()) == Some(Reason::NeedsRelay)
}
