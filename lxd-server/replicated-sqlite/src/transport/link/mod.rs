//! The stream to another member: calls, their responses, and pings.

use crate::transport::pace::{Delays, MEMORY, Pace};
use crate::transport::wire::{Request, Response};
use crate::transport::{Duplex, Lost, compression, frame};
use crate::types::NodeId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};

/// Largest number of calls that wait to be written.
const QUEUE: usize = 1024;
/// Number of silence periods after which a stream is closed.
const SILENCES: u32 = 3;
/// Number of silence periods for which contact in one direction is enough. Packet loss delays a single stream for less.
const ONE_WAY_SILENCES: u32 = 2;
/// Number of pings that a learner omits after another learner has answered one. The next must still arrive within
/// [`ONE_WAY_SILENCES`].
const OMITTED_PINGS: u32 = 3;

/// The link to another member. It outlives its streams.
pub(crate) struct Link {
    target: NodeId,
    pub(super) address: Mutex<String>,
    state: watch::Sender<State>,
    /// Time of the last response.
    answered: Mutex<Option<Instant>>,
    /// Time of the last omitted ping. A silence only begins then, because the other member had nothing to answer.
    omitted: Mutex<Option<Instant>>,
    /// Time of the last request that the other member sent on its own stream.
    called: Mutex<Option<Instant>>,
    /// Time of the first attempt to connect.
    since: Instant,
    /// Ends the pause before the next attempt to connect.
    pub(super) reconnect: Notify,
    report: Mutex<Report>,
    /// Counts changes of any link's state or report.
    changes: watch::Sender<u64>,
    pace: Pace,
    /// Round trips that took too long, even if their callers had given up.
    delays: Mutex<Delays>,
    /// Whether the other member is a learner.
    pub(super) is_to_learner: AtomicBool,
    /// Whether both members are learners, so that no quorum, election or pace depends on this link.
    pub(super) joins_learners: AtomicBool,
}

#[derive(Clone)]
enum State {
    /// Not connected yet, or silent.
    Seeking,
    /// Reset or refused, and not connected since.
    Gone,
    Up(Connection),
}

/// Statements of another member about itself and this one. They end with the stream on which they were made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// Its health problem.
    pub(super) problem: Option<String>,
    /// This member has been removed from the group.
    pub(super) removed: bool,
}

/// This member's knowledge of another one.
#[derive(Clone)]
pub(crate) struct Contact {
    /// Time of the last response, request or omitted ping. If one direction has failed, e.g. because a firewall blocks one
    /// of the two ports, this is shortly after its last message.
    pub(crate) last: Option<Instant>,
    /// Time of the last response.
    pub(crate) answered: Option<Instant>,
    /// Whether the other member has recently called this one, so that it can reach it.
    pub(crate) calls: bool,
    /// Time of the first attempt to connect.
    pub(crate) since: Instant,
    pub(crate) connected: bool,
    /// The health problem that it reports.
    pub(crate) problem: Option<String>,
    /// It reports that this member has been removed from the group.
    pub(crate) removed: bool,
}

impl Contact {
    /// Returns the time of the last contact, or of the first attempt if there was none.
    pub(crate) fn silent_since(&self) -> Instant {
        self.last.unwrap_or(self.since)
    }
}

impl Link {
    pub(super) fn new(
        target: NodeId,
        address: &str,
        changes: watch::Sender<u64>,
        pace: Pace,
    ) -> Self {
        Self {
            target,
            address: Mutex::new(address.to_owned()),
            state: watch::Sender::new(State::Seeking),
            answered: Mutex::new(None),
            omitted: Mutex::new(None),
            called: Mutex::new(None),
            since: Instant::now(),
            reconnect: Notify::new(),
            report: Mutex::default(),
            changes,
            delays: Mutex::new(pace.delays()),
            is_to_learner: AtomicBool::new(false),
            joins_learners: AtomicBool::new(false),
            pace,
        }
    }

    pub(crate) fn target(&self) -> NodeId {
        self.target
    }

    /// Returns this member's knowledge of the other one.
    pub(super) fn contact(&self) -> Contact {
        let silence = self.pace.silence();
        let Report { problem, removed } = self.report.lock().clone();
        let silent_since = self.silent_since();
        let called = *self.called.lock();
        let end = |time: Option<Instant>| time.unwrap_or(self.since) + ONE_WAY_SILENCES * silence;
        Contact {
            last: silent_since.max(called).map(|last| last.min(end(silent_since)).min(end(called))),
            answered: *self.answered.lock(),
            calls: end(called) > Instant::now(),
            since: self.since,
            connected: matches!(*self.state.borrow(), State::Up(_)),
            problem,
            removed,
        }
    }

    /// Returns the time from which the other member's silence on this stream counts.
    fn silent_since(&self) -> Option<Instant> {
        let answered = *self.answered.lock();
        answered.max(*self.omitted.lock())
    }

    /// Returns the repeated delay of the other member's responses, or `None` if it does not respond at all.
    pub(super) fn delay(&self) -> Option<Duration> {
        let delay = self.delays.lock().repeated();
        (!delay.is_zero() || matches!(*self.state.borrow(), State::Up(_))).then_some(delay)
    }

    /// Sends a request and waits for its response. `ttl` is extended by the member's pace.
    pub(crate) async fn call(&self, request: Request, ttl: Duration) -> Result<Response, Lost> {
        let exchange = async {
            let mut ticket = self.up().await?.ticket();
            let answers = &ticket.connection.answers;
            // The duration of the other requests depends on their size, or on further members.
            if matches!(request, Request::Append(_) | Request::Vote(_) | Request::PreVote(_)) {
                answers.measure(ticket.number);
                answers.replaces_ping.store(true, Ordering::Relaxed);
            }

            ticket.sender().send(compression::pack(request)).await.map_err(|()| self.loss())?;
            ticket.next().await.ok_or_else(|| self.loss())
        };
        timeout(self.pace.extend(ttl), exchange).await.unwrap_or(Err(Lost::Silent))
    }

    /// Like [`Self::call`], for a heartbeat. The response of a learner is held back until half of `ttl` has passed.
    ///
    /// openraft confirms each read with a heartbeat to all members, although only the voters count. It merges the
    /// heartbeats that become due during a call, so the delay frees the cost of a read from the number of learners.
    pub(crate) async fn beat(&self, request: Request, ttl: Duration) -> Result<Response, Lost> {
        let earliest = Instant::now() + ttl / 2;
        let response = self.call(request, ttl).await?;

        if self.is_to_learner.load(Ordering::Relaxed) {
            sleep_until(earliest).await;
        }
        Ok(response)
    }

    /// Waits for the connection. Fails immediately if the other process has ended.
    pub(crate) async fn up(&self) -> Result<Connection, Lost> {
        let mut state = self.state.subscribe();
        let state = state.wait_for(|state| !matches!(state, State::Seeking)).await;
        match state.as_deref() {
            Ok(State::Up(connection)) => Ok(connection.clone()),
            Ok(State::Gone) => Err(Lost::Gone),
            Ok(State::Seeking) | Err(_) => Err(Lost::Silent),
        }
    }

    /// Returns how the last connection was lost.
    pub(crate) fn loss(&self) -> Lost {
        match *self.state.borrow() {
            State::Gone => Lost::Gone,
            State::Seeking | State::Up(_) => Lost::Silent,
        }
    }

    /// Notes that the other member has opened a stream to this one, so it can be connected again.
    pub(super) fn appeared(&self) {
        // New calls wait for the connection instead of failing at once.
        self.state.send_if_modified(|state| match state {
            State::Gone => {
                *state = State::Seeking;
                true
            }
            State::Seeking | State::Up(_) => false,
        });
        self.reconnect.notify_one();
    }

    /// Records the time of a request of the other member, which proves contact as well as a response does.
    pub(super) fn called(&self) {
        *self.called.lock() = Some(Instant::now());
    }

    fn answered(&self) {
        *self.answered.lock() = Some(Instant::now());
    }

    pub(super) fn set_report(&self, report: Report) {
        let before = std::mem::replace(&mut *self.report.lock(), report.clone());
        if before != report {
            self.changed();
        }
    }

    fn changed(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    /// Sends calls and receives responses until the stream ends, or the other end stays silent.
    pub(super) async fn converse(&self, stream: Box<dyn Duplex>) -> Lost {
        let (frames, mut queue) = mpsc::channel(QUEUE);
        let open = Mutex::new(Some(HashMap::new()));
        let answers = Arc::new(Answers { open, ..Answers::default() });
        let connection = Connection { frames, answers };
        self.answered();
        // The peer's report from the last rejected stream no longer applies.
        self.set_report(Report::default());
        self.state.send_replace(State::Up(connection.clone()));
        self.changed();
        let (reader, mut writer) = tokio::io::split(stream);
        let ended = tokio::select! {
            ended = frame::pump(&mut writer, &mut queue) => ended,
            ended = self.listen(&connection.answers, reader) => ended,
            () = self.probe(&connection) => return Lost::Silent,
        };
        ended.err().map_or(Lost::Silent, |error| Lost::from(&error))
    }

    /// Notes that the connection, or an attempt to connect, has failed.
    pub(super) fn down(&self, lost: Lost) {
        let state = if lost == Lost::Gone { State::Gone } else { State::Seeking };
        if let State::Up(connection) = self.state.send_replace(state) {
            *connection.answers.open.lock() = None;
            self.changed();
        }
    }

    async fn listen(&self, answers: &Answers, reader: impl AsyncRead + Unpin) -> io::Result<()> {
        let mut reader = tokio::io::BufReader::with_capacity(64 << 10, reader);
        loop {
            let (number, response): (u64, Response) = frame::read(&mut reader).await?;
            self.answered();
            if let Some((_, sent)) = answers.measured.lock().take_if(|(call, _)| *call == number) {
                self.delays.lock().note(sent.elapsed());
            }
            let response = match response {
                Response::Problem(problem) => {
                    self.set_report(Report { problem, removed: false });
                    continue;
                }
                response => response,
            };
            let caller = answers.open.lock().as_ref().and_then(|open| open.get(&number).cloned());
            if let Some(caller) = caller {
                // The caller may have given up.
                let _ = caller.send(response).await;
            }
        }
    }

    /// Sends pings unless other calls measure the round trip. Returns after several silence periods: on a lossy network
    /// a stalled stream recovers sooner than another one opens.
    async fn probe(&self, connection: &Connection) {
        let mut pinged = Instant::now();
        let mut omissions_left = 0;
        loop {
            sleep_until(self.pace.next_ping()).await;
            let silence = self.silent_since().unwrap_or_else(Instant::now).elapsed();
            if silence >= SILENCES * self.pace.silence() {
                return;
            }

            let is_replaced = connection.answers.replaces_ping.swap(false, Ordering::Relaxed);
            if is_replaced && silence < self.pace.ping_interval() {
                continue;
            }

            if omissions_left > 0 && self.may_omit_ping(pinged) {
                omissions_left -= 1;
                *self.omitted.lock() = Some(Instant::now());
                continue;
            }

            pinged = Instant::now();
            omissions_left = OMITTED_PINGS;
            let number = connection.answers.next_number();
            connection.answers.measure(number);
            // With a full queue the ping is not needed, and the silence is measured all the same.
            let _ = connection.frames.try_send((number, Request::Ping));
        }
    }

    /// Returns whether this is a link between learners that has worked in both directions at the last ping.
    fn may_omit_ping(&self, pinged: Instant) -> bool {
        let Contact { answered, calls, .. } = self.contact();
        self.joins_learners.load(Ordering::Relaxed) && calls && answered >= Some(pinged)
    }
}

/// A live stream. Clones share it.
#[derive(Clone)]
pub(crate) struct Connection {
    frames: mpsc::Sender<(u64, Request)>,
    answers: Arc<Answers>,
}

#[derive(Default)]
struct Answers {
    /// The last number that was given to a call.
    last: AtomicU64,
    /// The callers that wait for responses; `None` once the stream has ended.
    open: Mutex<Option<HashMap<u64, mpsc::Sender<Response>>>>,
    /// The number of the call whose round trip is being measured, and the time at which it was sent.
    measured: Mutex<Option<(u64, Instant)>>,
    /// Whether a call that measures the round trip has been sent since the last time for a ping.
    replaces_ping: AtomicBool,
}

impl Answers {
    fn next_number(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Measures the round trip of a call, unless another one is being measured. One stall therefore counts once.
    fn measure(&self, number: u64) {
        let mut measured = self.measured.lock();
        if measured.is_none_or(|(_, sent)| sent.elapsed() > MEMORY) {
            *measured = Some((number, Instant::now()));
        }
    }
}

impl Connection {
    /// Returns a number for a call, or for a stream of calls.
    pub(crate) fn ticket(&self) -> Ticket {
        let number = self.answers.next_number();
        let (sender, receiver) = mpsc::channel(QUEUE);
        if let Some(open) = &mut *self.answers.open.lock() {
            open.insert(number, sender);
        }
        Ticket { number, connection: self.clone(), receiver }
    }

    /// Waits until the connection is lost.
    pub(crate) async fn lost(&self) {
        // No call is sent under this number, so there is no response.
        let _ = self.ticket().next().await;
    }
}

/// A call in progress. When it is dropped, its responses are ignored.
pub(crate) struct Ticket {
    number: u64,
    connection: Connection,
    receiver: mpsc::Receiver<Response>,
}

impl Ticket {
    /// Returns a sender of requests under this number.
    pub(crate) fn sender(&self) -> TicketSender {
        TicketSender(self.number, self.connection.frames.clone())
    }

    /// Waits for the next response. Returns `None` if the connection is lost.
    pub(crate) async fn next(&mut self) -> Option<Response> {
        self.receiver.recv().await
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(open) = &mut *self.connection.answers.open.lock() {
            open.remove(&self.number);
        }
    }
}

/// A sender of requests that share a number.
pub(crate) struct TicketSender(u64, mpsc::Sender<(u64, Request)>);

impl TicketSender {
    pub(crate) async fn send(&self, request: Request) -> Result<(), ()> {
        self.1.send((self.0, request)).await.map_err(drop)
    }
}

#[cfg(test)]
mod tests;
