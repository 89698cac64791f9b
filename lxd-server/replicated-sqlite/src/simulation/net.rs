//! The simulated network: streams with delays and faults.
//!
//! Inside a stream, bytes keep their order and arrive once, as with TCP. Data of an older stream may arrive after that
//! of a newer one, and whole calls (except appends) may arrive twice.

use crate::simulation::pipe::{End, Piece, Pipe};
use crate::simulation::trace::Trace;
use crate::transport::Network;
use crate::transport::wire::{Hello, Purpose, Request};
use crate::types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// The network. Clones share it.
#[derive(Clone)]
pub(super) struct Net(Arc<Mutex<State>>);

struct State {
    now: u64,
    rng: StdRng,
    trace: Trace,
    routes: BTreeMap<(NodeId, NodeId), Route>,
    /// The route between members that have no entry above.
    usual: Route,
    pipes: BTreeMap<u64, Pipe>,
    last: u64,
    agenda: BTreeMap<(u64, u64), Event>,
    /// The members whose process accepts streams.
    listening: BTreeSet<NodeId>,
    /// The members whose machine is off. They do not even refuse connections.
    powered_off: BTreeSet<NodeId>,
    duplicate_rate: f64,
}

/// The connection from a member to another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    /// In ms.
    pub(super) delay: u64,
    /// Largest additional delay, in ms.
    pub(super) jitter: u64,
    pub(super) cut: Option<Cut>,
}

/// The effect of a cut connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    /// Data waits until the cut ends, as TCP repeats it.
    Hold,
    /// Streams are lost without any notice.
    Lose,
    /// Streams are reset, and new ones are refused.
    Reset,
}

enum Event {
    Arrive(u64),
    Dial { from: NodeId, to: NodeId, reply: oneshot::Sender<Result<Stream>> },
    Reply { reply: oneshot::Sender<Result<Stream>>, stream: Result<Stream> },
    Duplicate { pipe: u64, bytes: Vec<u8> },
}

/// A new stream.
pub(super) struct Incoming {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) stream: Stream,
}

impl Net {
    pub(super) fn new(seed: u64, trace: Trace, usual: Route, duplicate_rate: f64) -> Self {
        Self(Arc::new(Mutex::new(State {
            now: 0,
            rng: StdRng::seed_from_u64(seed),
            trace,
            routes: BTreeMap::new(),
            usual,
            pipes: BTreeMap::new(),
            last: 0,
            agenda: BTreeMap::new(),
            listening: BTreeSet::new(),
            powered_off: BTreeSet::new(),
            duplicate_rate,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Returns the access of a member to the network.
    pub(super) fn at(&self, node: NodeId) -> Port {
        Port { net: self.clone(), node }
    }

    /// Returns the time of the world, in ms.
    pub(super) fn now(&self) -> u64 {
        self.state().now
    }

    /// Returns whether the route from a member to another is not cut.
    pub(super) fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        self.state().route(from, to).cut.is_none()
    }

    /// Advances the time, and returns the new streams.
    pub(super) fn advance(&self, now: u64) -> Vec<Incoming> {
        self.state().now = now;
        let mut streams = Vec::new();
        loop {
            // Without the lock, because dropping a stream takes it.
            let next = {
                let mut state = self.state();
                let due = state.agenda.first_entry().filter(|entry| entry.key().0 <= now);
                due.map(std::collections::btree_map::OccupiedEntry::remove)
            };
            match next {
                None => return streams,
                Some(Event::Arrive(pipe)) => self.state().arrive(pipe),
                Some(Event::Duplicate { pipe, bytes }) => {
                    self.state().send(pipe, Piece::Bytes(bytes));
                }
                // The caller may have given up.
                Some(Event::Reply { reply, stream }) => drop(reply.send(stream)),
                Some(Event::Dial { from, to, reply }) => streams.extend(self.dial(from, to, reply)),
            }
        }
    }

    fn dial(
        &self,
        from: NodeId,
        to: NodeId,
        reply: oneshot::Sender<Result<Stream>>,
    ) -> Option<Incoming> {
        if reply.is_closed() {
            return None;
        }
        let mut state = self.state();
        let cuts = [state.route(from, to).cut, state.route(to, from).cut];
        let back = state.time(to, from);
        if cuts.contains(&Some(Cut::Reset))
            || !state.listening.contains(&to) && !state.powered_off(to)
        {
            let stream = Err(ErrorKind::ConnectionRefused.into());
            state.plan(back, Event::Reply { reply, stream });
            return None;
        }
        if cuts.iter().any(Option::is_some) || state.powered_off(to) {
            let again = state.now + state.rng.random_range(50..=500);
            state.plan(again, Event::Dial { from, to, reply });
            return None;
        }
        let (to_target, to_caller) = state.pair(from, to);
        let end = |incoming, outgoing, caller| Stream {
            net: self.clone(),
            incoming,
            outgoing,
            calls: if caller { Calls::Unknown } else { Calls::None },
        };
        let stream = Ok(end(to_caller, to_target, true));
        state.plan(back, Event::Reply { reply, stream });
        Some(Incoming { from, to, stream: end(to_target, to_caller, false) })
    }

    /// Changes the route from a member to another. After a cut, the waiting data arrives with a delay.
    pub(super) fn set(&self, from: NodeId, to: NodeId, change: impl FnOnce(&mut Route)) {
        let mut state = self.state();
        let mut route = state.route(from, to);
        change(&mut route);
        state.routes.insert((from, to), route);
        state.apply_route(from, to);
    }

    /// Ends all faults.
    pub(super) fn restore_links(&self) {
        let mut state = self.state();
        let routes = std::mem::take(&mut state.routes);
        for (from, to) in routes.into_keys() {
            state.apply_route(from, to);
        }
    }

    /// Resets all streams between two members.
    pub(super) fn reset(&self, a: NodeId, b: NodeId) {
        let mut state = self.state();
        for pipe in state.pipes.values_mut() {
            if [(a, b), (b, a)].contains(&(pipe.from, pipe.to)) {
                pipe.end(End::Reset);
            }
        }
    }

    pub(super) fn listen(&self, node: NodeId) {
        let mut state = self.state();
        state.listening.insert(node);
        state.powered_off.remove(&node);
    }

    /// Notes that a process ends. If its machine loses power, the other ends of its streams do not notice.
    pub(super) fn leave(&self, node: NodeId, machine: bool) {
        let mut state = self.state();
        state.listening.remove(&node);
        if machine {
            state.powered_off.insert(node);
            for pipe in state.pipes.values_mut().filter(|pipe| pipe.from == node || pipe.to == node)
            {
                pipe.dead = true;
            }
        }
    }

    /// Notes that a machine has started. It refuses connections until its process listens.
    pub(super) fn boot(&self, node: NodeId) {
        self.state().powered_off.remove(&node);
    }
}

impl State {
    fn route(&self, from: NodeId, to: NodeId) -> Route {
        self.routes.get(&(from, to)).copied().unwrap_or(self.usual)
    }

    fn powered_off(&self, node: NodeId) -> bool {
        self.powered_off.contains(&node)
    }

    fn plan(&mut self, at: u64, event: Event) {
        self.last += 1;
        self.agenda.insert((at, self.last), event);
    }

    /// Returns the time at which data that is sent now arrives.
    fn time(&mut self, from: NodeId, to: NodeId) -> u64 {
        let route = self.route(from, to);
        self.now + route.delay + self.rng.random_range(0..=route.jitter)
    }

    /// Creates the two pipes of a stream.
    fn pair(&mut self, from: NodeId, to: NodeId) -> (u64, u64) {
        let to_target = self.last + 1;
        let back = self.last + 2;
        self.last += 2;
        let lag = if self.rng.random_bool(0.1) { self.rng.random_range(1..=200) } else { 0 };
        self.pipes.insert(to_target, Pipe::new(from, to, back, lag));
        self.pipes.insert(back, Pipe::new(to, from, to_target, 0));
        (to_target, back)
    }

    fn send(&mut self, id: u64, piece: Piece) {
        let Some((from, to, lag)) = self.pipes.get(&id).map(|pipe| (pipe.from, pipe.to, pipe.lag))
        else {
            return;
        };
        let at = self.time(from, to) + lag;
        if let Some(pipe) = self.pipes.get_mut(&id) {
            let at = pipe.send(at, piece);
            self.plan(at, Event::Arrive(id));
        }
    }

    fn arrive(&mut self, id: u64) {
        let Some(pipe) = self.pipes.get(&id) else { return };
        if pipe.dead {
            return;
        }
        match self.route(pipe.from, pipe.to).cut {
            Some(Cut::Hold) => return,
            Some(Cut::Lose) => return self.kill(id),
            Some(Cut::Reset) | None => {}
        }
        let now = self.now;
        let mut reply = None;
        if let Some(pipe) = self.pipes.get_mut(&id) {
            let count = pipe.deliver(now);
            if count > 0 {
                self.trace.log(&format!("{} -> {} {count} #{id}", pipe.from, pipe.to));
            }
            // The reader is gone, and the other end will notice.
            reply = (pipe.reader_gone && count > 0 && !pipe.refused).then_some(pipe.twin);
        }
        if let Some(twin) = reply {
            self.send(twin, Piece::End(End::Reset));
            if let Some(pipe) = self.pipes.get_mut(&id) {
                pipe.end(End::Reset);
            }
        }
        self.remove_if_unused(id);
    }

    /// Loses a stream in both directions, without any notice.
    fn kill(&mut self, id: u64) {
        let twin = self.pipes.get(&id).map(|pipe| pipe.twin);
        for id in [Some(id), twin].into_iter().flatten() {
            if let Some(pipe) = self.pipes.get_mut(&id) {
                pipe.dead = true;
            }
        }
    }

    /// Applies a changed route to its streams.
    fn apply_route(&mut self, from: NodeId, to: NodeId) {
        let cut = self.route(from, to).cut;
        let route = |pipe: &Pipe| (pipe.from, pipe.to) == (from, to);
        let ids = self.pipes.iter().filter(|(_, pipe)| route(pipe)).map(|(id, _)| *id);
        for id in ids.collect::<Vec<_>>() {
            match cut {
                Some(Cut::Hold) => {}
                Some(Cut::Lose) => self.kill(id),
                Some(Cut::Reset) => {
                    let twin = self.pipes.get(&id).map(|pipe| pipe.twin);
                    for id in [Some(id), twin].into_iter().flatten() {
                        if let Some(pipe) = self.pipes.get_mut(&id) {
                            pipe.end(End::Reset);
                        }
                    }
                }
                None => {
                    let at = self.now + self.rng.random_range(1..=300);
                    if let Some(pipe) = self.pipes.get_mut(&id) {
                        for (time, _) in &mut pipe.flight {
                            *time = at.max(*time);
                        }
                    }
                    self.plan(at, Event::Arrive(id));
                }
            }
        }
    }

    /// Removes a stream that both ends have dropped.
    fn remove_if_unused(&mut self, id: u64) {
        let Some(pipe) = self.pipes.get(&id) else { return };
        let twin = pipe.twin;
        let over = |pipe: &Pipe| {
            pipe.reader_gone && pipe.writer_gone && (pipe.dead || pipe.flight.is_empty())
        };
        if over(pipe) && self.pipes.get(&twin).is_none_or(over) {
            self.pipes.remove(&id);
            self.pipes.remove(&twin);
        }
    }
}

/// The access of a member to the network.
#[derive(Clone)]
pub(super) struct Port {
    net: Net,
    node: NodeId,
}

impl Network for Port {
    type Stream = Stream;

    async fn connect(&self, target: NodeId, _address: &str) -> Result<Stream> {
        let (reply, stream) = oneshot::channel();
        {
            let mut state = self.net.state();
            let at = state.time(self.node, target);
            state.plan(at, Event::Dial { from: self.node, to: target, reply });
        }
        stream.await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }
}

/// An end of a stream.
pub(super) struct Stream {
    net: Net,
    incoming: u64,
    outgoing: u64,
    calls: Calls,
}

/// Whether a stream carries calls.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Calls {
    /// The first frame has not been sent yet.
    Unknown,
    All,
    None,
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        match self.net.state().pipes.get_mut(&self.incoming) {
            Some(pipe) => pipe.poll_read(context, buffer),
            None => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        let net = self.net.clone();
        let mut state = net.state();
        let Some(pipe) = state.pipes.get_mut(&self.outgoing) else {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        };
        std::task::ready!(pipe.poll_room(context))?;
        state.send(self.outgoing, Piece::Bytes(bytes.to_vec()));
        match self.calls {
            Calls::All => state.duplicate_calls(self.outgoing, bytes),
            Calls::Unknown => self.calls = calls(bytes),
            Calls::None => {}
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.net.state();
        if let Some(pipe) = state.pipes.get_mut(&self.outgoing) {
            pipe.writer_gone = true;
        }
        if let Some(pipe) = state.pipes.get_mut(&self.incoming) {
            pipe.reader_gone = true;
        }
        state.send(self.outgoing, Piece::End(End::Closed));
        state.remove_if_unused(self.outgoing);
    }
}

fn calls(hello: &[u8]) -> Calls {
    match hello.get(4..).map(crate::codec::decode::<Hello>) {
        Some(Ok(Hello { purpose: Purpose::Calls, .. })) => Calls::All,
        _ => Calls::None,
    }
}

impl State {
    /// Duplicates some of the calls.
    fn duplicate_calls(&mut self, pipe: u64, bytes: &[u8]) {
        let mut rest = bytes;
        while self.duplicate_rate > 0.0
            && let Some((size, body)) = rest.split_first_chunk()
        {
            let size = u32::from_le_bytes(*size) as usize;
            let Some(frame) = body.get(..size) else { return };
            let call = crate::codec::decode::<(u64, Request)>(frame);
            let is_duplicated = match call {
                Ok((_, Request::Stream(_) | Request::StreamEnd)) | Err(_) => false,
                Ok(_) => self.rng.random_bool(self.duplicate_rate),
            };
            if is_duplicated {
                let at = self.now + self.rng.random_range(0..=200);
                self.plan(at, Event::Duplicate { pipe, bytes: rest[..size + 4].to_vec() });
            }
            rest = &body[size..];
        }
    }
}
