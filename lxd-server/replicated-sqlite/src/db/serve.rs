//! Serving the other members: appends, votes, transactions, reads and snapshots.

use crate::db::Db;
use crate::group::parts::Parts;
use crate::state::apply::Raft;
use crate::state::snapshot::{self, Snapshot};
use crate::transaction::queue::{Task, Transaction, WriterRequest};
use crate::transport::wire::{
    Append, Appended, Hello, Purpose, Request, Response, SnapshotHead, SnapshotResult, Welcome,
};
use crate::transport::{Duplex, compression, frame};
use crate::types::{LogId, NodeId, Submission, Types, Verdict, Vote};
use futures::future::BoxFuture;
use futures::stream;
use futures::{FutureExt, StreamExt};
use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Largest number of calls of a stream that run at the same time.
const CALLS: usize = 64;
/// Maximum number of responses that wait to be written, and of appends that wait for Raft.
const QUEUE: usize = 1024;
/// Timeout of the first two frames of a stream.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

impl Db {
    /// Serves a stream that another member opened, until it ends. The transport has authenticated the other end as
    /// `from`.
    pub async fn serve(
        &self,
        from: NodeId,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) {
        self.serve_boxed(from, Box::new(stream)).await;
    }

    /// Is neither generic nor async, so that the server is compiled in this crate.
    fn serve_boxed(&self, from: NodeId, stream: Box<dyn Duplex>) -> BoxFuture<'static, ()> {
        let server = Server { member: self.0.member.clone(), writer: self.0.writer.clone() };
        let mut closed = self.0.closed.subscribe();
        async move {
            tokio::select! {
                served = server.serve(from, stream) => if let Err(error) = served {
                    tracing::debug!(from, %error, "A stream of another member has ended");
                },
                _ = closed.wait_for(|closed| *closed) => {}
            }
        }
        .boxed()
    }
}

#[derive(Clone)]
struct Server {
    member: Parts,
    writer: mpsc::Sender<WriterRequest>,
}

type NumberedResponse = (u64, Response);

impl Server {
    async fn serve(
        &self,
        from: NodeId,
        mut stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> io::Result<()> {
        let hello: Hello = timeout(HANDSHAKE_TIMEOUT, frame::read(&mut stream)).await??;
        if let Some(refusal) = self.rejection(from, &hello) {
            tracing::debug!(from, ?refusal, "Rejected a stream of another member");
            return frame::write(&mut stream, &refusal).await;
        }
        frame::write(&mut stream, &Welcome::Accepted).await?;
        // The other member is running, so connect to it without waiting for the next attempt.
        self.member.links.appeared(from);
        let served = async {
            match hello.purpose {
                Purpose::Calls => self.calls(from, stream).await,
                Purpose::Snapshot => self.snapshot(stream).await,
            }
        };
        // After this replica has stopped, the other member must not count on it.
        tokio::select! {
            served = served => served,
            () = self.member.store.removed(from) => Ok(()),
            () = self.member.view.stopped() => Ok(()),
        }
    }

    fn rejection(&self, from: NodeId, hello: &Hello) -> Option<Welcome> {
        // An unknown member is accepted: it may have joined before this one has heard of it.
        let own = &self.member.identity;
        let is_given_up = hello.cluster == own.cluster && hello.incarnation < own.incarnation;
        if is_given_up || self.member.store.progress().removed.contains(&from) {
            return Some(Welcome::Removed);
        }
        if let Some(mismatch) = self.mismatch(from, hello) {
            return Some(Welcome::Refused(mismatch.to_owned()));
        }
        let stopped = self.member.raft.metrics().borrow_watched().running_state.is_err();
        stopped.then(|| Welcome::Stopped(self.member.links.problem().borrow().clone()))
    }

    /// Returns the reason if the stream is not meant for this member.
    fn mismatch(&self, from: NodeId, hello: &Hello) -> Option<&'static str> {
        let own = &self.member.identity;
        if hello.from != from {
            return Some("the sender claims to be another member");
        }
        if hello.cluster != own.cluster {
            return Some("this is a member of another cluster");
        }
        if hello.to != own.node {
            return Some("this member has another id");
        }
        (hello.incarnation != own.incarnation)
            .then_some("this member missed a recovery of the cluster")
    }

    async fn calls(
        &self,
        from: NodeId,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> io::Result<()> {
        let (reader, mut writer) = tokio::io::split(stream);
        frame::write(&mut writer, &compression::OFFER).await?;

        let (responses, mut queue) = mpsc::channel(QUEUE);
        tokio::select! {
            ended = frame::pump(&mut writer, &mut queue) => ended,
            ended = self.listen(from, reader, responses.clone()) => ended,
            () = report_problem(self.member.links.problem(), responses) => Ok(()),
        }
    }

    async fn listen(
        &self,
        from: NodeId,
        reader: impl AsyncRead + Unpin,
        responses: mpsc::Sender<NumberedResponse>,
    ) -> io::Result<()> {
        let mut reader = tokio::io::BufReader::with_capacity(64 << 10, reader);
        let permits = Arc::new(Semaphore::new(CALLS));
        let mut streams: HashMap<u64, mpsc::Sender<AppendEntriesRequest<Types>>> = HashMap::new();
        // Dropping the set ends its tasks.
        let mut tasks = JoinSet::new();
        loop {
            let (number, request): Call = frame::read(&mut reader).await?;
            self.member.links.called(from);
            while tasks.try_join_next().is_some() {}
            match request {
                Request::Ping => drop(responses.send((number, Response::Pong)).await),
                Request::Stream(append) => {
                    self.note_commitment(&append);
                    let feed = streams.entry(number).or_insert_with(|| {
                        let (feed, input) = mpsc::channel(QUEUE);
                        tasks.spawn(append_stream(
                            self.member.raft.clone(),
                            number,
                            input,
                            responses.clone(),
                        ));
                        feed
                    });
                    // If Raft has ended the stream, its response follows.
                    let _ = feed.send(append.try_into()?).await;
                    streams.retain(|_, feed| !feed.is_closed());
                }
                Request::StreamEnd => drop(streams.remove(&number)),
                request => {
                    let Ok(permit) = permits.clone().acquire_owned().await else { return Ok(()) };
                    let server = self.clone();
                    let responses = responses.clone();
                    tasks.spawn(async move {
                        let response = server.respond(from, request).await;
                        let response =
                            response.unwrap_or_else(|error| Response::Failed(error.to_string()));
                        let _ = responses.send((number, response)).await;
                        drop(permit);
                    });
                }
            }
        }
    }

    async fn respond(&self, from: NodeId, request: Request) -> io::Result<Response> {
        use crate::error::io;
        let raft = &self.member.raft;
        Ok(match compression::unpack(request)? {
            Request::Append(append) => {
                self.note_commitment(&append);
                let appended = raft.append_entries(append.try_into()?).await.map_err(io)?;
                Response::Appended(appended.into())
            }
            Request::Vote(campaign) => raft.vote(campaign.into()).await.map_err(io)?.into(),
            Request::PreVote(campaign) => raft.pre_vote(campaign.into()).await.map_err(io)?.into(),
            Request::Transfer { from, to, last } => {
                let request = TransferLeaderRequest::new(from.into(), to, last.map(LogId::from));
                raft.handle_transfer_leader(request).await.map_err(io)?.map_err(io)?;
                Response::Transferred
            }
            Request::Submit(batch) => Response::Verdicts(self.submit(from, batch).await),
            Request::ReadIndex => {
                let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
                Response::Index(linearizer.ok().map(|linearizer| linearizer.read_log_id().index()))
            }
            Request::Compressed(_) => Response::Failed("a request is compressed twice".to_owned()),
            Request::Ping | Request::Stream(_) | Request::StreamEnd => Response::Pong,
        })
    }

    /// Notes which entries were committed when the leader sent this.
    fn note_commitment(&self, append: &Append) {
        let (leader, term, committed) = append.commitment();
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.current_leader == Some(leader) && metrics.current_term == term {
            self.member.freshness.note(Instant::now(), committed, self.member.store.index());
        }
    }

    async fn submit(&self, from: NodeId, batch: Vec<Submission>) -> Vec<Verdict> {
        let count = batch.len();
        // Only the leader may queue them. Otherwise two members that each consider the other one the leader would wait
        // for each other.
        let own = batch.iter().all(|submission| submission.id.node == from);
        if !self.member.raft.is_leader() || !own {
            return vec![Verdict::Retry; count];
        }
        let mut transactions = Vec::with_capacity(count);
        let mut verdicts = Vec::with_capacity(count);
        for submission in batch {
            let (reply, verdict) = oneshot::channel();
            transactions.push(Transaction { task: Task::Replay(submission), reply });
            verdicts.push(verdict);
        }
        // If the writer has ended, the replies are dropped and the verdicts are missing.
        let _ = self.writer.send(WriterRequest::Transactions(transactions)).await;
        let verdicts = futures::future::join_all(verdicts).await;
        verdicts.into_iter().map(|verdict| verdict.unwrap_or(Verdict::Retry)).collect()
    }

    async fn snapshot(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let head: SnapshotHead = frame::read(&mut stream).await?;
        let result = match self.install(head, &mut stream).await {
            Ok(vote) => SnapshotResult::Installed(vote.into()),
            Err(error) => SnapshotResult::Failed(error.to_string()),
        };
        frame::write(&mut stream, &result).await
    }

    async fn install(
        &self,
        head: SnapshotHead,
        body: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Vote> {
        let snapshot = snapshot::receive(self.member.store.dir(), body, head.size).await?;
        // The metadata comes from the verified file, not from the sender.
        let meta = snapshot::describe(&snapshot.0).await?;
        let installed =
            self.member.raft.install_full_snapshot(head.vote.into(), Snapshot { meta, snapshot });
        Ok(installed.await.map_err(crate::error::io)?.vote)
    }
}

type Call = (u64, Request);

/// Sends this member's health problem whenever it changes. A new stream starts without one.
async fn report_problem(
    mut problem: watch::Receiver<Option<String>>,
    responses: mpsc::Sender<NumberedResponse>,
) {
    let mut reported = None;
    loop {
        let now = problem.borrow_and_update().clone();
        if now != reported && responses.send((0, Response::Problem(now.clone()))).await.is_err() {
            return;
        }
        reported = now;
        if problem.changed().await.is_err() {
            return;
        }
    }
}

async fn append_stream(
    raft: Raft,
    number: u64,
    mut input: mpsc::Receiver<AppendEntriesRequest<Types>>,
    responses: mpsc::Sender<NumberedResponse>,
) {
    let input = stream::poll_fn(move |context| input.poll_recv(context));
    let mut output = Box::pin(raft.stream_append(input));
    while let Some(result) = output.next().await {
        let response = match result {
            Ok(result) => Response::Appended(Appended::from(result)),
            Err(error) => Response::Failed(error.to_string()),
        };
        if responses.send((number, response)).await.is_err() {
            return;
        }
    }
    let _ = responses.send((number, Response::Done)).await;
}
