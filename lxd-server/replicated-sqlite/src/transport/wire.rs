//! The messages between members.

use crate::codec::{Ballot, Position, Record};
use crate::types::{LogId, NodeId, Submission, Types, Verdict, Vote};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use std::io::Result;

/// The first frame of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) cluster: String,
    pub(crate) incarnation: u64,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) purpose: Purpose,
}

/// The purpose of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    Calls,
    Snapshot,
}

/// The response to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Welcome {
    Accepted,
    Refused(String),
    /// The sender has been removed from the group.
    Removed,
    /// The replica has stopped, with the health problem that its member reports.
    Stopped(Option<String>),
}

/// A call. Its response carries the same number.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Ping,
    Append(Append),
    /// Part of a stream of appends, which share a number and get their responses in order.
    Stream(Append),
    StreamEnd,
    Vote(Campaign),
    PreVote(Campaign),
    Transfer {
        from: Ballot,
        to: NodeId,
        last: Option<Position>,
    },
    /// Transactions that ran on top of each other, in this order.
    Submit(Vec<Submission>),
    ReadIndex,
    /// Another request, encoded and then compressed with Deflate.
    Compressed(Vec<u8>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Pong,
    Appended(Appended),
    Voted {
        vote: Ballot,
        granted: bool,
        last: Option<Position>,
    },
    Transferred,
    Verdicts(Vec<Verdict>),
    Index(Option<u64>),
    /// The end of a stream of appends.
    Done,
    /// The other end failed, e.g. because it has stopped.
    Failed(String),
    /// The health problem of the other end, or `None` when it is over. It is sent without a call as soon as it
    /// changes.
    Problem(Option<String>),
}

/// The head of a snapshot stream; the file follows, then its digest.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotHead {
    pub(crate) vote: Ballot,
    pub(crate) size: u64,
}

/// The result of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum SnapshotResult {
    Installed(Ballot),
    Failed(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Append {
    vote: Ballot,
    previous: Option<Position>,
    entries: Vec<Record>,
    commit: Option<Position>,
}

impl Append {
    /// Returns the leader, its term, and the index up to which entries were committed when it sent this.
    pub(crate) fn commitment(&self) -> (NodeId, u64, u64) {
        let committed = self.commit.map_or(0, |position| position.index);
        (self.vote.node, self.vote.term, committed)
    }
}

impl TryFrom<AppendEntriesRequest<Types>> for Append {
    type Error = std::io::Error;

    fn try_from(request: AppendEntriesRequest<Types>) -> Result<Self> {
        Ok(Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Position::from),
            entries: request.entries.iter().map(Record::of).collect::<Result<_>>()?,
            commit: request.leader_commit.map(Position::from),
        })
    }
}

impl TryFrom<Append> for AppendEntriesRequest<Types> {
    type Error = std::io::Error;

    fn try_from(append: Append) -> Result<Self> {
        Ok(Self {
            vote: append.vote.into(),
            prev_log_id: append.previous.map(LogId::from),
            entries: append.entries.into_iter().map(Record::entry).collect::<Result<_>>()?,
            leader_commit: append.commit.map(LogId::from),
        })
    }
}

/// The result of an append, either a single one or part of a stream.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Appended {
    /// All entries up to this one were appended.
    Upto(Option<Position>),
    All,
    /// The follower has another entry. Streams report its position.
    Conflict(Option<Position>),
    HigherVote(Ballot),
}

impl From<AppendEntriesResponse<Types>> for Appended {
    fn from(response: AppendEntriesResponse<Types>) -> Self {
        match response {
            AppendEntriesResponse::Success => Self::All,
            AppendEntriesResponse::PartialSuccess(upto) => Self::Upto(upto.map(Position::from)),
            AppendEntriesResponse::Conflict => Self::Conflict(None),
            AppendEntriesResponse::HigherVote(vote) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<Appended> for AppendEntriesResponse<Types> {
    fn from(appended: Appended) -> Self {
        match appended {
            Appended::All => Self::Success,
            Appended::Upto(upto) => Self::PartialSuccess(upto.map(LogId::from)),
            Appended::Conflict(_) => Self::Conflict,
            Appended::HigherVote(vote) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<StreamAppendResult<Types>> for Appended {
    fn from(result: StreamAppendResult<Types>) -> Self {
        match result {
            Ok(upto) => Self::Upto(upto.map(Position::from)),
            Err(StreamAppendError::Conflict(at)) => Self::Conflict(Some(at.into())),
            Err(StreamAppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl Appended {
    /// Converts the result to that of a stream, if it has this form.
    pub(crate) fn streamed(self) -> Option<StreamAppendResult<Types>> {
        match self {
            Self::Upto(upto) => Some(Ok(upto.map(LogId::from))),
            Self::Conflict(Some(at)) => Some(Err(StreamAppendError::Conflict(at.into()))),
            Self::HigherVote(vote) => Some(Err(StreamAppendError::HigherVote(vote.into()))),
            Self::All | Self::Conflict(None) => None,
        }
    }
}

/// A candidate's request for a vote.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Campaign {
    vote: Ballot,
    last: Option<Position>,
    transfer: bool,
}

impl From<VoteRequest<Types>> for Campaign {
    fn from(request: VoteRequest<Types>) -> Self {
        let last = request.last_log_id.map(Position::from);
        Self { vote: request.vote.into(), last, transfer: request.leadership_transfer }
    }
}

impl From<Campaign> for VoteRequest<Types> {
    fn from(campaign: Campaign) -> Self {
        let last_log_id = campaign.last.map(LogId::from);
        Self { vote: campaign.vote.into(), last_log_id, leadership_transfer: campaign.transfer }
    }
}

impl From<VoteResponse<Types>> for Response {
    fn from(response: VoteResponse<Types>) -> Self {
        let last = response.last_log_id.map(Position::from);
        Self::Voted { vote: response.vote.into(), granted: response.vote_granted, last }
    }
}

impl Response {
    /// Converts the response to that of a vote, if it is one.
    pub(crate) fn voted(self) -> Option<VoteResponse<Types>> {
        match self {
            Self::Voted { vote, granted, last } => {
                Some(VoteResponse::new(Vote::from(vote), last.map(LogId::from), granted))
            }
            _ => None,
        }
    }
}

impl From<TransferLeaderRequest<Types>> for Request {
    fn from(request: TransferLeaderRequest<Types>) -> Self {
        let last = request.last_log_id().copied().map(Position::from);
        Self::Transfer { from: (*request.from_leader()).into(), to: *request.to_node_id(), last }
    }
}
