//! Simulates network latency: the kernel queues the packets that a host sends (NFQUEUE), and a thread releases each of
//! them after the delay. The messages are defined in linux/netfilter/nfnetlink_queue.h.

use std::{
    collections::VecDeque,
    os::fd::{AsRawFd, OwnedFd},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use nix::{
    errno::Errno,
    sys::{
        socket::{
            AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv,
            send, setsockopt, socket, sockopt,
        },
        time::TimeVal,
    },
};

use crate::host::Host;

/// Precision of the delay.
const TICK_US: i64 = 2000;
/// Limit of delayed packets per host.
const PACKETS_MAX: u32 = 20_000;
const RECEIVE_BYTES: usize = 4 << 20;

const SUBSYSTEM: u16 = 3;
const VERDICT_BATCH: u16 = 3;
const CONFIGURE: u16 = 2;
const PACKET: u16 = 0;
const REQUEST: u16 = 1;
const ACCEPT: u32 = 1;

/// Delays the packets of a host until it is ended or dropped.
#[derive(Debug)]
pub struct Delay {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Delay {
    /// Delays each packet that the host sends to the switch.
    pub(super) fn begin(host: &Host, delay: Duration) -> Result<Self> {
        Self::in_chain(host, "OUTPUT -o eth0", delay)
    }

    /// Delays each packet that the host receives. At the sender, TCP would wait for its queued packets, which limits the rate.
    pub fn incoming(host: &Host, delay: Duration) -> Result<Self> {
        Self::in_chain(host, "INPUT -i eth0", delay)
    }

    fn in_chain(host: &Host, chain: &str, delay: Duration) -> Result<Self> {
        let queue = host.namespace().enter_network(open)?;
        host.sh(&format!("iptables -A {chain} -j NFQUEUE --queue-num 0"))?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = thread::spawn(move || release(&queue, delay, &stopped));
        Ok(Self { stop, thread: Some(thread) })
    }

    /// Stops the delay. Packets that are already queued are still delivered after it.
    pub(super) fn end(mut self, host: &Host) -> Result<()> {
        host.sh("iptables -F OUTPUT")?;
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().context("the delay has already ended")?;
        ensure!(thread.join().is_ok(), "the delaying thread panicked");
        Ok(())
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Opens a socket that receives the numbers of the packets in queue 0.
fn open() -> Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC;
    let kind = SockProtocol::NetlinkNetFilter;
    let queue =
        socket(AddressFamily::Netlink, SockType::Raw, flags, kind).context("open a queue")?;
    bind(queue.as_raw_fd(), &NetlinkAddr::new(0, 0)).context("bind a queue")?;
    setsockopt(&queue, sockopt::RcvBufForce, &RECEIVE_BYTES).context("enlarge a queue")?;
    let tick = TimeVal::new(0, TICK_US);
    setsockopt(&queue, sockopt::ReceiveTimeout, &tick).context("set the timeout of a queue")?;
    let bind_queue = [1, 0, 0, 0];
    let numbers_only = [0, 0, 0, 0, 1];
    for (attribute, value) in
        [(1, &bind_queue[..]), (2, &numbers_only[..]), (3, &PACKETS_MAX.to_be_bytes()[..])]
    {
        send_message(&queue, &message(CONFIGURE, attribute, value))?;
    }
    Ok(queue)
}

/// Releases each packet after `delay`, until `stop` is set and the queue is empty.
fn release(queue: &OwnedFd, delay: Duration, stop: &AtomicBool) {
    let mut waiting = VecDeque::new();
    let mut buffer = vec![0; 64 << 10];
    loop {
        match recv(queue.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
            Ok(length) => {
                let due = Instant::now() + delay;
                waiting.extend(packets(&buffer[..length]).map(|packet| (packet, due)));
            }
            Err(Errno::EAGAIN | Errno::EINTR | Errno::ENOBUFS) => {}
            Err(_) => return,
        }
        let now = Instant::now();
        let due = waiting.iter().take_while(|(_, due)| *due <= now).count();
        if let Some((last, _)) = waiting.drain(..due).next_back() {
            // A batch verdict applies to all packets up to this number.
            let verdict = [ACCEPT.to_be_bytes(), u32::to_be_bytes(last)].concat();
            if send_message(queue, &message(VERDICT_BATCH, 2, &verdict)).is_err() {
                return;
            }
        }
        if waiting.is_empty() && stop.load(Ordering::Relaxed) {
            return;
        }
    }
}

fn send_message(queue: &OwnedFd, message: &[u8]) -> Result<()> {
    send(queue.as_raw_fd(), message, MsgFlags::empty()).context("send to a queue").map(drop)
}

/// Returns a message to queue 0 with one attribute: two headers, then length, kind and value.
fn message(kind: u16, attribute: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).expect("values are short");
    let mut body = vec![0, 0, 0, 0];
    body.extend(length.to_ne_bytes());
    body.extend(attribute.to_ne_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
    let total = u32::try_from(16 + body.len()).expect("messages are short");
    let mut message = Vec::from(total.to_ne_bytes());
    message.extend((SUBSYSTEM << 8 | kind).to_ne_bytes());
    message.extend(REQUEST.to_ne_bytes());
    message.extend([0; 8]);
    message.extend(body);
    message
}

/// Returns the packet numbers, which are the first attribute of each message.
fn packets(mut bytes: &[u8]) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        loop {
            let length = u32::from_ne_bytes(bytes.get(..4)?.try_into().ok()?);
            let kind = u16::from_ne_bytes(bytes.get(4..6)?.try_into().ok()?);
            let number = bytes.get(24..28).and_then(|bytes| bytes.try_into().ok());
            let next = usize::try_from(length).ok()?.next_multiple_of(4).max(16);
            bytes = bytes.get(next..).unwrap_or_default();
            if kind == SUBSYSTEM << 8 | PACKET {
                return number.map(u32::from_be_bytes);
            }
        }
    })
}
