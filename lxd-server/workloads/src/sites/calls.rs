//! Calls to the other site. Each has its own WebSocket, on which a [`Hello`] precedes the stream of a [`Link`].

use super::shared;
use crate::data::link::{self, Connector, Link};
use base::id::{MemberId, TemporaryId};
use base::limits;
use futures::{SinkExt, StreamExt, stream};
use host::programs;
use lxd_member::context::Context;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::sites::Name;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::operations::Progress;
use lxd_member::operations::sockets::{Frame, Socket};
use lxd_member::peers::dial::Dialer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shared_api::config::device::get;
use shared_api::config::sites::{ADDRESSES, FINGERPRINT};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The pause before a site is called again.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// The purpose of a call, with the facts that select the member which serves it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Call {
    /// Replaces the secret of the token.
    Join,
    Members,
    /// Leaves the socket to a member, for its next call.
    Park(MemberId),
    /// Asks for the replica mode of a project.
    Standing(String),
    /// Asks whether a promotion of a project would succeed.
    Rehearse(String),
    /// Sends the overview of a project.
    Report(String),
    /// Sends a point of these instances and volumes.
    Round {
        project: String,
        names: Vec<Name>,
        has_machine: bool,
    },
}

/// The first frame of a socket. The answer is the text of an error, or null.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    pub call: Call,
    pub session: TemporaryId,
    /// Whether the socket replaces an interrupted one.
    pub is_resumed: bool,
    /// Whether a member of the same site has chosen the one that receives it.
    pub is_routed: bool,
}

impl Hello {
    pub(super) fn new(call: Call) -> Self {
        Self { call, session: TemporaryId::random(), is_resumed: false, is_routed: false }
    }

    /// Sends the frame, and returns the socket once the other side has accepted the call.
    pub(super) async fn send(&self, mut socket: Socket) -> Result<Socket> {
        let answer = async {
            write(&mut socket, self).await.ok()?;
            read::<Option<String>>(&mut socket).await
        };

        match timeout(limits::PEER_TIMEOUT, answer).await.ok().flatten() {
            Some(None) => Ok(socket),
            Some(Some(text)) => Err(link::foreign_error(&text)),
            None => Err(Error::new(Kind::Unreachable, "The other site does not answer")),
        }
    }
}

/// Sends one message to the other site, and returns its answer.
pub(super) async fn ask<T: DeserializeOwned + Send>(
    ctx: &Context,
    to: &StoredLink,
    call: Call,
    body: &(impl Serialize + Sync),
) -> Result<T> {
    let mut answer = None;
    let work = async |link: Link| {
        link.send(body).await?;
        answer = Some(link.receive().await?);
        Ok(())
    };

    Box::pin(run(ctx, to, call, Duration::ZERO, ctx.stop.child_token(), work)).await?;
    answer.context("read the answer of the other site")
}

/// Runs the caller's side of a call. It continues after an interruption of at most `patience`.
pub(super) async fn run<F: Future<Output = Result<()>>>(
    ctx: &Context,
    to: &StoredLink,
    call: Call,
    patience: Duration,
    cancel: CancellationToken,
    work: impl FnOnce(Link) -> F,
) -> Result<()> {
    let start = (ctx.clone(), to.clone(), Hello::new(call));
    let sockets = stream::unfold(start, async |(ctx, to, hello)| {
        let mut opened = open(&ctx, &to, &hello).await;
        while hello.is_resumed
            && opened.as_ref().is_err_and(|error| error.kind == Kind::Unreachable)
        {
            sleep(PAUSE).await;
            opened = open(&ctx, &to, &hello).await;
        }
        Some((opened, (ctx, to, Hello { is_resumed: true, ..hello })))
    });

    let progress = Progress::detached(cancel.clone());
    let done = link::run(Connector::Calls(sockets.boxed()), patience, &progress, work);
    programs::cancellable(cancel, done).await
}

/// Returns a socket on which the other site has accepted a call.
pub(super) async fn open(ctx: &Context, to: &StoredLink, hello: &Hello) -> Result<Socket> {
    if let Some(addresses) = get(&to.config, ADDRESSES) {
        return hello.send(dial(ctx, to, addresses).await?).await;
    }
    if to.expires_at.is_some() {
        let text = format_args!("The token of cluster link \"{}\" was not used yet", to.name);
        return Err(Error::invalid(text));
    }

    loop {
        let parked = timeout(limits::PEER_TIMEOUT, shared::state(ctx).parked.take(to.id)).await;
        let Ok(socket) = parked else {
            let text = format_args!("The other site of link \"{}\" has not connected", to.name);
            return Err(Error::new(Kind::Unreachable, text));
        };

        // The other site closes its parked sockets from time to time.
        match hello.send(socket).await {
            Err(error) if error.kind == Kind::Unreachable => {}
            accepted => return accepted,
        }
    }
}

/// Sends a value as a text frame.
pub(super) async fn write(socket: &mut Socket, value: &(impl Serialize + Sync)) -> Result<()> {
    let text = serde_json::to_string(value).context("write a message")?;
    socket.outgoing.send(Frame::Text(text)).await
}

/// Returns the value in the next frame, unless the socket ends or the frame is invalid.
pub(super) async fn read<T: DeserializeOwned>(socket: &mut Socket) -> Option<T> {
    let Frame::Text(text) = socket.incoming.next().await? else { return None };
    serde_json::from_str(&text).ok()
}

/// Connects to the first address that answers, beginning with the one that has answered last.
async fn dial(ctx: &Context, to: &StoredLink, addresses: &str) -> Result<Socket> {
    let known = &shared::state(ctx).addresses;
    let latest = known.lock().get(&to.id).cloned();
    let mut all = Vec::from_iter(addresses.split(',').map(str::trim));
    all.sort_by_key(|address| Some(*address) != latest.as_deref());

    let fingerprint = get(&to.config, FINGERPRINT).unwrap_or_default();
    let mut causes = Vec::new();
    for address in all {
        match Box::pin(Dialer::of_link(address, fingerprint, &to.secret).attempt()).await {
            Ok(Ok(socket)) => {
                known.lock().insert(to.id, address.to_owned());
                return Ok(socket);
            }
            Ok(Err(cause)) => causes.push(format!("{address}: {cause}")),
            Err(error) => causes.push(error.message),
        }
    }

    causes.sort();
    let text = format_args!("Cluster link \"{}\" is unreachable ({})", to.name, causes.join("; "));
    Err(Error::new(Kind::Unreachable, text))
}
