//! The mirror, with which each write of the guest waits until the daemon has confirmed it.
//!
//! QEMU acknowledges writes when the target of a mirror fails. The target is therefore the supervisor, which never fails
//! a write. Without a daemon, it holds them until a request releases them.

use std::fs::File;
use std::io::{Error, ErrorKind, Result};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::net::{Shutdown, shutdown};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::devices::DiskFile;
use super::nbd::target::{self, Request};
use super::qmp::Qmp;
use crate::process;
use crate::writes::{FULL_BATCH_BYTES, HEADER_BYTES};

/// The writes to one disk that QEMU has in flight.
const IN_FLIGHT: usize = 16;
/// The confirmations that can wait for QEMU, which is far more than it ever expects.
const CONFIRMATIONS_MAX: usize = 1024;
/// The bytes of one read from QEMU.
const BUFFER_BYTES: usize = 64 << 10;
/// The size of the largest batch that the local disk begins to write during the wait for the holders. Guests often flush
/// such writes at once, and larger ones would block the supervisor.
const EARLY_BYTES_MAX: usize = 64 << 10;

/// The mirrors of all writable disks.
pub(super) struct Mirror {
    /// The names of the target nodes, and of their jobs.
    targets: Vec<String>,
    relay: Relay,
}

/// The connection between the tasks that serve the targets and the one that talks to the daemon.
#[derive(Clone)]
struct Relay {
    writes: mpsc::Sender<Held>,
    events: Events,
}

#[derive(Clone, Default)]
struct Events {
    /// The mirror has all disks, and holds their writes.
    established: CancellationToken,
    /// A target can no longer serve QEMU.
    broken: CancellationToken,
    /// Writes no longer wait.
    released: CancellationToken,
}

/// The switch that releases the writes of the present mirror. It needs no command, because QEMU may be waiting for them.
#[derive(Clone, Default)]
pub(super) struct Release(Arc<Mutex<CancellationToken>>);

/// The source of a target.
struct Disk {
    position: u16,
    file: Arc<File>,
    bytes: u64,
}

/// A write that the guest waits for. Its data is on the disk, because QEMU writes there first and holds back overlapping
/// writes.
struct Held {
    request: Request,
    file: Arc<File>,
    confirmations: mpsc::Sender<u64>,
}

impl Release {
    pub(super) fn now(&self) {
        self.0.lock().cancel();
    }

    fn renew(&self) -> CancellationToken {
        let new = CancellationToken::new();
        *self.0.lock() = new.clone();
        new
    }
}

impl Mirror {
    /// Returns a mirror without disks that sends its batches to this socket.
    pub(super) fn new(daemon: OwnedFd, release: &Release) -> Result<Self> {
        let (writes, mut held) = mpsc::channel(IN_FLIGHT);
        let events = Events { released: release.renew(), ..Events::default() };
        let relay = Relay { writes, events: events.clone() };

        let daemon = open(daemon.into())?;
        tokio::spawn(async move {
            // QEMU may wait for the writes to one disk while it adds the next.
            tokio::select! {
                biased;
                () = events.established.cancelled() => {}
                () = confirm_all(&mut held) => {}
            }
            forward(held, daemon, events).await;
        });
        Ok(Self { targets: Vec::new(), relay })
    }

    /// Makes all later writes wait for the daemon, once the mirror has all disks.
    pub(super) fn establish(&self) {
        self.relay.events.established.cancel();
    }

    /// Adds the node of a disk with this position. All later writes pass through the mirror.
    pub(super) async fn add(
        &mut self,
        qmp: &mut Qmp,
        node: &str,
        file: &DiskFile,
        disk: u16,
    ) -> Result<()> {
        let name = format!("mirror-{node}");
        let (near, far) = std::os::unix::net::UnixStream::pair()?;

        // A killed supervisor closes its sockets before QEMU is killed. QEMU would acknowledge the held writes meanwhile,
        // unless it keeps this end open too. It makes the socket blocking, so this comes before `open`.
        qmp.name_file(&keeper(&name), &near).await?;

        let disk =
            Disk { position: disk, file: Arc::new(file.file.try_clone()?), bytes: file.bytes };
        tokio::spawn(serve(open(near)?, disk, self.relay.clone()));

        qmp.name_file(&name, far).await?;
        let server = json!({"type": "fd", "str": name});
        let target =
            json!({"driver": "nbd", "node-name": name, "server": server, "discard": "unmap"});
        qmp.call("blockdev-add", target).await?;
        self.targets.push(name.clone());

        let job = json!({"job-id": name, "device": node, "target": name, "sync": "none", "copy-mode": "write-blocking"});
        qmp.call("blockdev-mirror", job).await?;

        let is_starting = |jobs: &Value| find(jobs, &name).is_some_and(|job| job["ready"] != true);
        let jobs = qmp.poll_while("query-block-jobs", is_starting).await?;
        find(&jobs, &name).map(drop).ok_or_else(|| Error::other("The mirror has ended at once"))
    }

    /// Releases all writes, and removes the jobs and their targets.
    pub(super) async fn end(self, qmp: &mut Qmp) -> Result<()> {
        self.establish();
        self.relay.events.released.cancel();
        for name in &self.targets {
            // The job may have failed, or never begun.
            let _ = qmp.call("block-job-cancel", json!({"device": name, "force": true})).await;
            qmp.poll_while("query-block-jobs", |jobs| find(jobs, name).is_some()).await?;
            qmp.call("blockdev-del", json!({"node-name": name})).await?;
            qmp.call("closefd", json!({"fdname": keeper(name)})).await?;
        }
        Ok(())
    }
}

/// Returns the name under which QEMU keeps the supervisor's end of a target.
fn keeper(target: &str) -> String {
    format!("{target}-server")
}

fn find<'a>(jobs: &'a Value, name: &str) -> Option<&'a Value> {
    jobs.as_array()?.iter().find(|job| job["device"] == name)
}

fn open(socket: std::os::unix::net::UnixStream) -> Result<UnixStream> {
    socket.set_nonblocking(true)?;
    UnixStream::from_std(socket)
}

/// Serves the target of one disk until QEMU removes it.
async fn serve(mut qemu: UnixStream, disk: Disk, relay: Relay) -> Result<()> {
    if target::negotiate(&mut qemu, disk.bytes).await.is_ok()
        && let Err(error) = hold_all(&mut qemu, &disk, &relay.writes).await
        && !is_closed(&error)
    {
        // The daemon finds its socket closed, and records the replicas as stale before it releases the writes.
        process::report(error);
        relay.events.broken.cancel();
        relay.events.released.cancelled().await;
    }

    // Closing the socket would not end the connection, because QEMU has this end too.
    Ok(shutdown(&qemu, Shutdown::Both)?)
}

/// Returns whether an error means that QEMU has closed its end, and therefore waits for no write.
fn is_closed(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe | ErrorKind::ConnectionReset
    )
}

/// Passes on the writes to one disk, and their confirmations.
async fn hold_all(qemu: &mut UnixStream, disk: &Disk, writes: &mpsc::Sender<Held>) -> Result<()> {
    let mut qemu = BufReader::with_capacity(BUFFER_BYTES, qemu);
    let (confirmations, mut confirmed) = mpsc::channel(CONFIRMATIONS_MAX);

    loop {
        tokio::select! {
            Some(cookie) = confirmed.recv() => target::confirm(&mut qemu, cookie).await?,
            _ = qemu.fill_buf() => {
                let request = target::receive(&mut qemu, disk.position).await?;
                let Some(request) = request else { return Ok(()) };
                let file = Arc::clone(&disk.file);
                let held = Held { request, file, confirmations: confirmations.clone() };

                writes.send(held).await.map_err(Error::other)?;
                target::skip_data(&mut qemu, request.header).await?;
            }
        }
    }
}

/// Sends the writes in batches. The writes that arrive during one batch form the next, and share its flush.
async fn forward(mut held: mpsc::Receiver<Held>, daemon: UnixStream, events: Events) {
    let mut waiting = Vec::new();
    let mirrored = async {
        let mut daemon = BufWriter::new(daemon);
        while let Some(first) = held.recv().await {
            waiting.push(first);
            while size(&waiting) < FULL_BATCH_BYTES
                && let Ok(next) = held.try_recv()
            {
                waiting.push(next);
            }

            if store(&mut daemon, &waiting).await.is_err() {
                return;
            }
            waiting.drain(..).for_each(Held::confirm);
        }
    };
    events.released.run_until_cancelled(events.broken.run_until_cancelled(mirrored)).await;
    events.released.cancelled().await;

    waiting.into_iter().for_each(Held::confirm);
    confirm_all(&mut held).await;
}

async fn confirm_all(held: &mut mpsc::Receiver<Held>) {
    while let Some(write) = held.recv().await {
        write.confirm();
    }
}

async fn store(daemon: &mut BufWriter<UnixStream>, batch: &[Held]) -> Result<()> {
    daemon.write_u32((batch.len() * HEADER_BYTES).try_into().map_err(Error::other)?).await?;
    for held in batch {
        daemon.write_all(&held.request.header.to_bytes()).await?;
    }
    daemon.flush().await?;

    if size(batch) <= EARLY_BYTES_MAX {
        batch.iter().for_each(Held::start_writeback);
    }
    daemon.read_u8().await.map(drop)
}

fn size(batch: &[Held]) -> usize {
    batch.iter().map(|held| held.request.header.batch_bytes()).sum()
}

impl Held {
    fn start_writeback(&self) {
        let header = self.request.header;
        let range = header.offset..header.offset.saturating_add(header.data_bytes() as u64);
        if !range.is_empty() {
            // An error of the disk remains for QEMU's flush.
            let _ = containers::start_writeback_of(&*self.file, range);
        }
    }

    fn confirm(self) {
        // The channel has room for all writes in flight, and is only closed when QEMU has disconnected.
        let _ = self.confirmations.try_send(self.request.cookie);
    }
}

#[cfg(test)]
mod tests;
