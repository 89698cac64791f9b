//! The mirror, with which each write of the guest waits until the daemon has confirmed it.
//!
//! QEMU acknowledges writes when the target of a mirror fails. The target is therefore the supervisor, which never fails
//! a write. Without a daemon, it holds them until a request releases them.

use std::fs::File;
use std::io::{Error, Result};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::devices::DiskFile;
use super::nbd::target::{self, Request};
use super::qmp::Qmp;
use crate::writes::{FULL_BATCH_BYTES, HEADER_BYTES};

/// The writes to one disk that QEMU has in flight.
const IN_FLIGHT: usize = 16;
/// The confirmations that can wait for QEMU, which is far more than it ever expects.
const CONFIRMATIONS_MAX: usize = 1024;
/// The size of the largest batch that the local disk begins to write during the wait for the holders. Guests often flush
/// such writes at once, and larger ones would block the supervisor.
const EARLY_BYTES_MAX: usize = 64 << 10;

/// The mirrors of all writable disks.
pub(super) struct Mirror {
    /// The names of the target nodes, and of their jobs.
    targets: Vec<String>,
    writes: mpsc::Sender<Held>,
    established: CancellationToken,
    released: CancellationToken,
}

/// The switch that releases the writes of the present mirror. It needs no command, because QEMU may be waiting for them.
#[derive(Clone, Default)]
pub(super) struct Release(Arc<Mutex<CancellationToken>>);

/// A write that the guest waits for.
struct Held {
    request: Request,
    /// The file to which QEMU has already written the data.
    file: Arc<File>,
    confirmations: mpsc::Sender<u64>,
}

impl Release {
    pub(super) fn now(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).cancel();
    }

    fn renew(&self) -> CancellationToken {
        let new = CancellationToken::new();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = new.clone();
        new
    }
}

impl Mirror {
    /// Returns a mirror without disks that sends its batches to this socket.
    pub(super) fn new(daemon: OwnedFd, release: &Release) -> Result<Self> {
        let (writes, mut held) = mpsc::channel(IN_FLIGHT);
        let released = release.renew();
        let mirror =
            Self { targets: Vec::new(), writes, established: CancellationToken::new(), released };

        let daemon = open(daemon.into())?;
        let established = mirror.established.clone();
        let released = mirror.released.clone();
        tokio::spawn(async move {
            // QEMU may wait for the writes to one disk while it adds the next.
            tokio::select! {
                biased;
                () = established.cancelled() => {}
                () = confirm_all(&mut held) => {}
            }
            forward(held, daemon, released).await;
        });
        Ok(mirror)
    }

    /// Makes all later writes wait for the daemon, once the mirror has all disks.
    pub(super) fn establish(&self) {
        self.established.cancel();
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

        let shared = Arc::new(file.file.try_clone()?);
        tokio::spawn(serve(open(near)?, shared, file.bytes, disk, self.writes.clone()));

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
        self.released.cancel();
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
async fn serve(
    mut qemu: UnixStream,
    file: Arc<File>,
    bytes: u64,
    disk: u16,
    writes: mpsc::Sender<Held>,
) -> Result<()> {
    target::negotiate(&mut qemu, bytes).await?;
    let (from, mut to) = qemu.split();
    let (confirmations, mut confirmed) = mpsc::channel(CONFIRMATIONS_MAX);

    let receive = async move {
        let mut from = BufReader::new(from);
        while let Some(request) = target::receive(&mut from, disk).await? {
            let held =
                Held { request, file: Arc::clone(&file), confirmations: confirmations.clone() };
            writes.send(held).await.map_err(Error::other)?;
        }
        Ok(())
    };
    let confirm = async {
        while let Some(cookie) = confirmed.recv().await {
            target::confirm(&mut to, cookie).await?;
        }
        Ok(())
    };
    tokio::try_join!(receive, confirm).map(drop)
}

/// Sends the writes in batches. The writes that arrive during one batch form the next, and share its flush.
async fn forward(mut held: mpsc::Receiver<Held>, daemon: UnixStream, released: CancellationToken) {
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
                return std::future::pending().await;
            }
            waiting.drain(..).for_each(Held::confirm);
        }
    };
    released.run_until_cancelled(mirrored).await;

    waiting.into_iter().for_each(Held::confirm);
    confirm_all(&mut held).await;
}

async fn confirm_all(held: &mut mpsc::Receiver<Held>) {
    while let Some(write) = held.recv().await {
        write.confirm();
    }
}

async fn store(daemon: &mut BufWriter<UnixStream>, batch: &[Held]) -> Result<()> {
    daemon.write_u32(size(batch).try_into().map_err(Error::other)?).await?;
    for Held { request, .. } in batch {
        daemon.write_all(&request.header).await?;
        daemon.write_all(&request.data).await?;
    }

    daemon.flush().await?;

    if size(batch) <= EARLY_BYTES_MAX {
        batch.iter().for_each(Held::start_writeback);
    }
    daemon.read_u8().await.map(drop)
}

fn size(batch: &[Held]) -> usize {
    batch.iter().map(|held| HEADER_BYTES + held.request.data.len()).sum()
}

impl Held {
    fn start_writeback(&self) {
        let Request { offset, ref data, .. } = self.request;
        if !data.is_empty() {
            // An error of the disk remains for QEMU's flush.
            let _ = containers::start_writeback_of(&*self.file, offset..offset + data.len() as u64);
        }
    }

    fn confirm(self) {
        // The channel has room for all writes in flight, and is only closed when QEMU has disconnected.
        let _ = self.confirmations.try_send(self.request.cookie);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn writes_wait_without_a_daemon_until_they_are_released() {
        let (writes, held) = mpsc::channel(IN_FLIGHT);
        let (confirmations, mut confirmed) = mpsc::channel(IN_FLIGHT);
        let (near, mut daemon) = UnixStream::pair().unwrap();
        let released = CancellationToken::new();
        tokio::spawn(forward(held, near, released.clone()));
        let write = async |cookie| {
            let request = Request { cookie, offset: 0, header: [0; HEADER_BYTES], data: vec![7] };
            let file = Arc::new(File::open("/dev/null").unwrap());
            writes
                .send(Held { request, file, confirmations: confirmations.clone() })
                .await
                .unwrap();
        };

        write(1).await;
        daemon.read_exact(&mut [0; 20]).await.unwrap();
        assert!(confirmed.is_empty());
        daemon.write_u8(0).await.unwrap();
        assert_eq!(confirmed.recv().await, Some(1));

        write(2).await;
        daemon.read_exact(&mut [0; 20]).await.unwrap();
        drop(daemon);
        write(3).await;
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(confirmed.is_empty());

        released.cancel();
        assert_eq!([confirmed.recv().await, confirmed.recv().await], [Some(2), Some(3)]);
    }
}
