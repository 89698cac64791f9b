//! The network as openraft uses it.

use crate::sqlite::connection::blocking;
use crate::state::snapshot::{self, Snapshot, SnapshotFile};
use crate::transport::link::{Link, Ticket, TicketSender};
use crate::transport::links::Links;
use crate::transport::wire::{Append, Purpose, Request, Response, SnapshotHead, SnapshotResult};
use crate::transport::{Lost, frame};
use crate::types::{NodeId, Types, Vote};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    RPCOption, RaftNetworkFactory, stream_append_sequential, v2::RaftNetworkV2,
};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// Longest time for sending and installing a snapshot.
const SNAPSHOT: Duration = Duration::from_secs(300);

/// Creates peers for openraft.
pub(crate) struct Peers(pub(crate) Links);

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: NodeId, address: &String) -> Peer {
        Peer { link: self.0.link(target, address), links: self.0.clone(), appends: Appends::Stream }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, address: &String) -> Peer {
        Peer { appends: Appends::Calls, ..self.new_client(target, address).await }
    }
}

/// Another member.
pub(crate) struct Peer {
    link: Arc<Link>,
    links: Links,
    appends: Appends,
}

/// The way in which appends are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Appends {
    /// One after the other, without waiting for responses.
    Stream,
    /// Each as a call. openraft sends every heartbeat as a stream with one element.
    Calls,
}

type CallError = RPCError<Types>;
type Responses = BoxStream<'static, Result<StreamAppendResult<Types>, CallError>>;

impl Peer {
    /// Waits up to the hard limit. With the soft one, votes would fail at round trips of 200 ms.
    async fn call(&self, request: Request, option: &RPCOption) -> Result<Response, CallError> {
        self.link.call(request, option.hard_ttl()).await.map_err(failed)
    }

    /// Sends appends over a long-lived stream, instead of waiting for each response.
    async fn stream<S>(&self, input: S, option: RPCOption) -> Result<Responses, CallError>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        // openraft pauses after a failure by delaying the input, so the state of the link only counts afterwards.
        let mut input = input.fuse();
        let input = stream::iter(input.next().await).chain(input);
        let connection = timeout(self.links.pace().extend(option.hard_ttl()), self.link.up()).await;
        let ticket = connection.unwrap_or(Err(Lost::Silent)).map_err(failed)?.ticket();
        let feeder = AbortOnDropHandle::new(tokio::spawn(feed(input, ticket.sender())));
        let responses = (ticket, feeder, self.link.clone());
        let output = stream::unfold(Some(responses), |responses| async move {
            let (mut ticket, feeder, link) = responses?;
            match next_response(&mut ticket, &link).await {
                Ok(Some(appended)) => Some((Ok(appended), Some((ticket, feeder, link)))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        Ok(output.boxed())
    }

    async fn send(&self, vote: Vote, snapshot: Snapshot) -> io::Result<Vote> {
        let path = snapshot.snapshot.0;
        let (file, size) = blocking(|| {
            let file = std::fs::File::open(path)?;
            let size = file.metadata()?.len();
            Ok((file, size))
        })
        .await?;
        let mut stream = self.links.open(self.link.target(), Purpose::Snapshot).await?;
        frame::write(&mut stream, &SnapshotHead { vote: vote.into(), size }).await?;
        snapshot::send(file, size, &mut stream).await?;
        match frame::read(&mut stream).await? {
            SnapshotResult::Installed(vote) => Ok(vote.into()),
            SnapshotResult::Failed(reason) => Err(io::Error::other(reason)),
        }
    }
}

async fn feed<S>(mut input: S, sender: TicketSender)
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    while let Some(request) = input.next().await {
        // An entry that cannot be encoded ends the stream. openraft tries again and reports it.
        let Ok(append) = Append::try_from(request) else { return };
        if sender.send(Request::Stream(append)).await.is_err() {
            return;
        }
    }
    // If the connection is lost, the other end notices.
    let _ = sender.send(Request::StreamEnd).await;
}

async fn next_response(
    ticket: &mut Ticket,
    link: &Link,
) -> Result<Option<StreamAppendResult<Types>>, CallError> {
    match ticket.next().await {
        Some(Response::Appended(appended)) => match appended.streamed() {
            Some(appended) => Ok(Some(appended)),
            None => Err(gone("an unexpected response")),
        },
        Some(Response::Done) => Ok(None),
        Some(Response::Failed(reason)) => Err(gone(&reason)),
        Some(_) => Err(gone("an unexpected response")),
        None => Err(failed(link.loss())),
    }
}

/// Converts the loss of a connection. `Unreachable` makes openraft back off, so it is only for ended processes.
fn failed(lost: Lost) -> CallError {
    match lost {
        Lost::Gone => gone("connection refused"),
        Lost::Silent => RPCError::Network(NetworkError::from_string("no response")),
    }
}

fn gone(reason: &str) -> CallError {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

/// Converts the error of a separate stream.
fn broken(error: &io::Error) -> StreamingError<Types> {
    match Lost::from(error) {
        Lost::Gone => StreamingError::Unreachable(Unreachable::new(error)),
        Lost::Silent => StreamingError::Network(NetworkError::new(error)),
    }
}

fn unexpected<T>(response: Response) -> Result<T, CallError> {
    match response {
        Response::Failed(reason) => Err(gone(&reason)),
        _ => Err(gone("an unexpected response")),
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = SnapshotFile;

    /// Sends a heartbeat. Entries use [`Appends::Stream`].
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, CallError> {
        let append = Append::try_from(rpc).map_err(|error| gone(&error.to_string()))?;
        match self.link.beat(Request::Append(append), option.hard_ttl()).await.map_err(failed)? {
            Response::Appended(appended) => Ok(appended.into()),
            other => unexpected(other),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<Types>, CallError>>, CallError>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        match self.appends {
            Appends::Calls => stream_append_sequential(self, input, option),
            Appends::Stream => {
                Box::pin(async move { Ok(self.stream(input, option).await? as BoxStream<'s, _>) })
            }
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        let response = self.call(Request::Vote(rpc.into()), &option).await?;
        response.voted().ok_or_else(|| gone("an unexpected response"))
    }

    /// Asks for a pre-vote. openraft's default grants all of them.
    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        let response = self.call(Request::PreVote(rpc.into()), &option).await?;
        response.voted().ok_or_else(|| gone("an unexpected response"))
    }

    /// Transfers the leadership. openraft's default fails silently.
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, CallError> {
        match self.call(request.into(), &option).await? {
            Response::Transferred => Ok(Ok(())),
            other => unexpected(other),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let sent = async {
            // A stream that only waits for a response does not notice a lost member, but the link does. So the link
            // must be up first.
            let connection = self.link.up().await.map_err(failed)?;
            tokio::select! {
                sent = self.send(vote, snapshot) => sent.map_err(|error| broken(&error)),
                () = connection.lost() => Err(broken(&io::ErrorKind::TimedOut.into())),
            }
        };
        let sent = tokio::select! {
            sent = timeout(SNAPSHOT, sent) => sent,
            closed = cancel => return Err(closed.into()),
        };
        sent.unwrap_or_else(|_| Err(broken(&io::ErrorKind::TimedOut.into())))
            .map(SnapshotResponse::new)
    }
}
