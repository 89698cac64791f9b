//! This member's links to all others, which are reconnected whenever they are lost.

use crate::options::Options;
use crate::transport::link::{Contact, Link, Report};
use crate::transport::pace::{FACTOR_MAX, Pace};
use crate::transport::wire::{Hello, Purpose, Request, Response, Welcome};
use crate::transport::{Duplex, Lost, Transport, frame};
use crate::types::{MemberIdentity, NodeId, Submission, Verdict, Vote};
use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The first pause before a lost member is called again. Each further pause is twice as long.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The links of a member. Clones share them.
#[derive(Clone)]
pub(crate) struct Links(Arc<Inner>);

struct Inner {
    identity: MemberIdentity,
    transport: Transport,
    options: Options,
    pace: Pace,
    links: Mutex<BTreeMap<NodeId, Maintained>>,
    changes: watch::Sender<u64>,
    resets: mpsc::Sender<NodeId>,
    problem: watch::Sender<Option<String>>,
}

/// A link and the task that keeps it connected.
type Maintained = (Arc<Link>, AbortOnDropHandle<()>);

impl Links {
    /// Creates the links. The receiver reports members whose connection was reset or refused.
    pub(crate) fn new(
        identity: MemberIdentity,
        transport: Transport,
        options: Options,
    ) -> (Self, mpsc::Receiver<NodeId>) {
        let (resets, reset) = mpsc::channel(64);
        let links = Mutex::default();
        let changes = watch::Sender::new(0);
        let problem = watch::Sender::new(None);
        let pace = Pace::new(&options);
        let inner = Inner { identity, transport, options, pace, links, changes, resets, problem };
        (Self(Arc::new(inner)), reset)
    }

    /// Returns the pace of this member.
    pub(crate) fn pace(&self) -> &Pace {
        &self.0.pace
    }

    /// Returns the repeated delay of a member's responses, or `None` if it does not respond at all.
    pub(crate) fn delay(&self, member: NodeId) -> Option<Duration> {
        self.0.links.lock().get(&member)?.0.delay()
    }

    /// Returns the link to a member, after creating it if necessary.
    pub(crate) fn link(&self, target: NodeId, address: &str) -> Arc<Link> {
        let mut links = self.0.links.lock();
        if let Some((link, _)) = links.get(&target) {
            address.clone_into(&mut link.address.lock());
            return link.clone();
        }
        let link =
            Arc::new(Link::new(target, address, self.0.changes.clone(), self.0.pace.clone()));
        // The reference is weak, so that links do not keep each other alive.
        let maintain = maintain(link.clone(), Arc::downgrade(&self.0));
        links.insert(target, (link.clone(), AbortOnDropHandle::new(tokio::spawn(maintain))));
        link
    }

    /// Adapts the links to a change of the group. Links to members that neither `former` nor `members` has are kept,
    /// because openraft has created them for a later change.
    pub(crate) fn set_members(
        &self,
        former: &BTreeMap<NodeId, String>,
        members: &BTreeMap<NodeId, String>,
    ) {
        let gone = |target: &NodeId| former.contains_key(target) && !members.contains_key(target);
        self.0.links.lock().retain(|target, _| !gone(target));
        for (target, address) in members.iter().filter(|(id, _)| **id != self.0.identity.node) {
            self.link(*target, address);
        }
    }

    /// Notes the members without a vote, whose links carry fewer pings and heartbeats.
    pub(crate) fn set_learners(&self, learners: &BTreeSet<NodeId>) {
        let is_learner = learners.contains(&self.0.identity.node);
        for (target, (link, _)) in &*self.0.links.lock() {
            let is_to_learner = learners.contains(target);
            link.is_to_learner.store(is_to_learner, Ordering::Relaxed);
            link.joins_learners.store(is_learner && is_to_learner, Ordering::Relaxed);
        }
    }

    /// Returns this member's knowledge of all others.
    pub(crate) fn contacts(&self) -> BTreeMap<NodeId, Contact> {
        let links = self.0.links.lock();
        links.iter().map(|(target, (link, _))| (*target, link.contact())).collect()
    }

    /// Notes that a member has opened a stream to this one.
    pub(crate) fn appeared(&self, member: NodeId) {
        if let Some((link, _)) = self.0.links.lock().get(&member) {
            link.appeared();
        }
    }

    /// Notes a request of another member.
    pub(crate) fn called(&self, member: NodeId) {
        if let Some((link, _)) = self.0.links.lock().get(&member) {
            link.called();
        }
    }

    /// Reports a health problem of this member to all others, or its end.
    pub(crate) fn set_problem(&self, problem: Option<String>) {
        let changes = |now: &mut Option<String>| {
            *now != problem && {
                now.clone_from(&problem);
                true
            }
        };
        if self.0.problem.send_if_modified(changes) {
            self.0.changes.send_modify(|count| *count += 1);
        }
    }

    /// Returns this member's health problem, as it changes.
    pub(crate) fn problem(&self) -> watch::Receiver<Option<String>> {
        self.0.problem.subscribe()
    }

    /// Returns a counter that changes when a link is connected or lost, or when a member reports another health
    /// problem.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Ends all links.
    pub(crate) fn close(&self) {
        self.0.links.lock().clear();
    }

    /// Opens a separate stream to a member.
    pub(crate) async fn open(
        &self,
        target: NodeId,
        purpose: Purpose,
    ) -> io::Result<Box<dyn Duplex>> {
        let address = match self.0.links.lock().get(&target) {
            Some((link, _)) => link.address.lock().clone(),
            None => return Err(io::ErrorKind::NotConnected.into()),
        };
        timeout(self.0.pace.silence(), self.0.open(target, address, purpose)).await?
    }

    /// Sends the leader transactions that ran here on top of each other, in this order.
    pub(crate) async fn submit(
        &self,
        leader: NodeId,
        batch: Vec<Submission>,
    ) -> Result<Vec<Verdict>, Lost> {
        // The wait for a stream is short, so that no transaction is sent long after its caller has given up.
        let link = self.existing(leader)?;
        timeout(self.0.pace.silence(), link.up()).await.unwrap_or(Err(Lost::Silent))?;

        // The wait for the response is long: a stream delivers the request or ends, and a copy would only queue behind it.
        match link.call(Request::Submit(batch), self.0.options.deadline).await? {
            Response::Verdicts(verdicts) => Ok(verdicts),
            _ => Err(Lost::Silent),
        }
    }

    /// Returns the vote of a voter. The request is a pre-vote with this member's `own`, which changes nothing.
    pub(crate) async fn vote_of(&self, voter: NodeId, own: Vote) -> Option<Vote> {
        let request = Request::PreVote(VoteRequest::new(own, None).into());
        let answer = self.call(voter, request, self.0.options.silence()).await;
        Some(answer.ok()?.voted()?.vote)
    }

    /// Asks a voter to start an election as if the leader with this vote had transferred the leadership to it. Returns
    /// whether it agrees.
    pub(crate) async fn ask_to_lead(&self, voter: NodeId, leader: Vote) -> bool {
        let request = Request::Transfer { from: leader.into(), to: voter, last: None };
        let answer = self.call(voter, request, self.0.options.silence()).await;
        matches!(answer, Ok(Response::Transferred))
    }

    /// Asks the leader for a read index. Returns `None` if it does not lead.
    pub(crate) async fn read_index(
        &self,
        leader: NodeId,
        ttl: Duration,
    ) -> Result<Option<u64>, Lost> {
        match self.call(leader, Request::ReadIndex, ttl).await? {
            Response::Index(index) => Ok(index),
            _ => Err(Lost::Silent),
        }
    }

    async fn call(
        &self,
        target: NodeId,
        request: Request,
        ttl: Duration,
    ) -> Result<Response, Lost> {
        self.existing(target)?.call(request, ttl).await
    }

    fn existing(&self, target: NodeId) -> Result<Arc<Link>, Lost> {
        self.0.links.lock().get(&target).map(|(link, _)| link.clone()).ok_or(Lost::Silent)
    }
}

/// The reason why another member rejects a stream.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0}")]
    Mistake(String),
    #[error("this member has been removed")]
    Removed,
    /// With the health problem that it reports.
    #[error("its replica has stopped")]
    Stopped(Option<String>),
}

impl Inner {
    fn open(&self, target: NodeId, address: String, purpose: Purpose) -> Opening {
        let transport = self.transport.clone();
        let MemberIdentity { cluster, incarnation, node } = self.identity.clone();
        let hello = Hello { cluster, incarnation, from: node, to: target, purpose };
        let greeting = async move {
            let mut stream = transport.connect(target, address).await?;
            frame::write(&mut stream, &hello).await?;
            let refusal = match frame::read(&mut stream).await? {
                Welcome::Accepted => return Ok(stream),
                Welcome::Refused(why) => Refusal::Mistake(why),
                Welcome::Removed => Refusal::Removed,
                Welcome::Stopped(problem) => Refusal::Stopped(problem),
            };
            Err(io::Error::new(io::ErrorKind::PermissionDenied, refusal))
        };
        greeting.boxed()
    }
}

/// An attempt to open a stream.
type Opening = BoxFuture<'static, io::Result<Box<dyn Duplex>>>;

/// Waits at most `limit` for an attempt to open a stream, or for the success of an `overdue` one.
///
/// New attempts find a member soon after a partition, but only a patient one reaches a slow member. So one attempt that
/// has exceeded the limit continues beside the next ones.
async fn await_stream(
    mut attempt: Opening,
    overdue: &mut Option<Opening>,
    limit: Duration,
) -> io::Result<Box<dyn Duplex>> {
    let earlier = async {
        let opened = overdue.as_mut()?.await;
        *overdue = None;
        opened.ok()
    };
    let opened = tokio::select! {
        biased;
        opened = timeout(limit, &mut attempt) => opened,
        Some(stream) = earlier => Ok(Ok(stream)),
    };
    *overdue = match (&opened, overdue.take()) {
        (Ok(_), _) => None,
        (Err(_), None) => Some(timeout(FACTOR_MAX * limit, attempt).map(|ended| ended?).boxed()),
        (Err(_), earlier) => earlier,
    };
    opened?
}

/// Connects a link, serves it until it is lost, and starts again.
async fn maintain(link: Arc<Link>, shared: Weak<Inner>) {
    let mut pause = PAUSE_MIN;
    let mut refusal = None;
    let mut overdue = None;
    loop {
        let Some(inner) = shared.upgrade() else { return };
        let address = link.address.lock().clone();
        let attempt = inner.open(link.target(), address.clone(), Purpose::Calls);
        let limit = inner.options.silence();
        drop(inner);
        let (lost, report) = match await_stream(attempt, &mut overdue, limit).await {
            Ok(stream) => {
                (pause, refusal) = (PAUSE_MIN, None);
                (link.converse(stream).await, Report::default())
            }
            Err(error) => {
                let reason =
                    (error.kind() == io::ErrorKind::PermissionDenied).then(|| error.to_string());
                if reason.is_some() && reason != refusal {
                    tracing::warn!(address, %error, "A member rejects connections");
                }
                refusal = reason;
                (Lost::from(&error), report(&error))
            }
        };
        link.set_report(report);
        link.down(lost);
        let Some(inner) = shared.upgrade() else { return };
        if lost == Lost::Gone {
            // If the queue is full, an election is under way already.
            let _ = inner.resets.try_send(link.target());
        }
        drop(inner);
        tokio::select! {
            () = sleep(pause) => {}
            () = link.reconnect.notified() => pause = PAUSE_MIN,
        }
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

fn report(error: &io::Error) -> Report {
    match error.get_ref().and_then(|error| error.downcast_ref::<Refusal>()) {
        Some(Refusal::Stopped(problem)) => Report { problem: problem.clone(), removed: false },
        Some(Refusal::Removed) => Report { problem: None, removed: true },
        Some(Refusal::Mistake(_)) | None => Report::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(members: &[NodeId]) -> BTreeMap<NodeId, String> {
        members.iter().map(|member| (*member, String::new())).collect()
    }

    #[tokio::test]
    async fn a_link_that_a_later_change_needs_outlives_an_earlier_one() {
        let identity = MemberIdentity { cluster: "c".to_owned(), incarnation: 1, node: 1 };
        let transport = Transport(Arc::new(|_, _| std::future::pending().boxed()));
        let (links, _resets) = Links::new(identity, transport, Options::default());
        // openraft knows that 4 is added and holds its link, while `set_members` has only reached the addition of 3.
        let early = links.link(4, "");
        links.set_members(&group(&[1, 2]), &group(&[1, 2, 3]));
        assert!(Arc::ptr_eq(&early, &links.link(4, "")));
        links.set_members(&group(&[1, 2, 3, 4]), &group(&[1, 2, 3]));
        assert!(!links.contacts().contains_key(&4));
        assert!(links.contacts().contains_key(&3));
    }
}
