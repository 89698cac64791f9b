//! A simulated machine: a member's directory, process and clock.

use crate::simulation::disk::{self, Speed};
use crate::simulation::net::{Net, Stream};
use crate::types::NodeId;
use crate::{Db, MemberIdentity, Options};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, advance, sleep_until};

pub(super) struct Host {
    pub(super) id: NodeId,
    net: Net,
    options: Options,
    /// Number of processes that have ended.
    pub(super) restarts: u32,
    process: Option<Process>,
    /// Speed of its clock.
    pub(super) rate: f64,
    pub(super) speed: Speed,
    /// Time until which its process is suspended, in ms.
    pub(super) frozen: u64,
}

struct Process {
    runtime: Runtime,
    opened: Arc<Mutex<Option<Result<Db, String>>>>,
    started: Instant,
    /// Time that has passed on its clock since then, in ms.
    age: f64,
}

/// The way in which a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Death {
    /// The process is killed. The files keep everything that it wrote, and the kernel closes its streams.
    Kill,
    /// The machine loses power.
    PowerCut,
}

impl Host {
    pub(super) fn new(id: NodeId, net: Net, options: Options) -> Self {
        let rate = 1.0;
        let speed = Speed::NONE;
        Self { id, net, options, restarts: 0, process: None, rate, speed, frozen: 0 }
    }

    pub(super) fn address(&self) -> String {
        format!("host{}", self.id)
    }

    fn dir(&self) -> PathBuf {
        PathBuf::from(format!("{}-{}", self.id, self.restarts))
    }

    pub(super) fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Returns its database, once it is open.
    pub(super) fn db(&self) -> Option<Db> {
        let opened = self.process.as_ref()?.opened.lock();
        opened.as_ref()?.as_ref().ok().cloned()
    }

    /// Returns the error if it could not be opened.
    pub(super) fn failure(&self) -> Option<String> {
        let opened = self.process.as_ref()?.opened.lock();
        opened.as_ref()?.as_ref().err().cloned()
    }

    /// Starts the process.
    pub(super) fn start(&mut self) {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs nothing");
        let opened = Arc::new(Mutex::new(None));
        let slot = opened.clone();
        let dir = self.dir();
        let net = self.net.at(self.id);
        let options = self.options.clone();
        let identity =
            MemberIdentity { cluster: "simulated".to_owned(), incarnation: 1, node: self.id };
        runtime.spawn(async move {
            let db = Db::open(&dir, identity, net, &options).await;
            let db = db.map_err(|error| error.to_string());
            *slot.lock() = Some(db);
        });
        let started = runtime.block_on(async { Instant::now() });
        self.process = Some(Process { runtime, opened, started, age: 0.0 });
        self.net.listen(self.id);
    }

    /// Runs its tasks while `time` ms pass, scaled by the speed of its clock.
    pub(super) fn step(&mut self, now: u64, time: u64) {
        let Some(process) = &mut self.process else { return };
        process.age += time as f64 * self.rate;
        if now < self.frozen {
            return;
        }
        disk::set(self.speed);
        let target = process.started + Duration::from_secs_f64(process.age.floor() / 1_000.0);
        process.runtime.block_on(async {
            let behind = target.saturating_duration_since(Instant::now());
            if behind > Duration::from_millis(50) {
                // The process was suspended, so all timers of that time fire at once.
                advance(behind).await;
            }
            sleep_until(target).await;
        });
        disk::set(Speed::NONE);
    }

    /// Accepts a stream from another member.
    pub(super) fn accept(&self, from: NodeId, stream: Stream) {
        if let (Some(process), Some(db)) = (&self.process, self.db()) {
            process.runtime.spawn(async move { db.serve(from, stream).await });
        }
    }

    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(process) = &self.process {
            process.runtime.spawn(work);
        }
    }

    /// Ends the process. Returns the number of pages of the state's -wal that were lost.
    pub(super) fn die(&mut self, death: Death, rng: &mut StdRng) -> u64 {
        let Some(process) = self.process.take() else { return 0 };
        self.net.leave(self.id, death == Death::PowerCut);
        let before = self.dir();
        self.restarts += 1;
        let after = self.dir();
        disk::survivors(&before, &after).expect("files can be copied");
        let lost = match death {
            Death::Kill => 0,
            Death::PowerCut => disk::lose(&before, &after, rng).expect("files can be cut"),
        };
        // The files were copied before, so closing the connections has no effect on them.
        drop(process);
        let _ = std::fs::remove_dir_all(before);
        lost
    }

    /// Ends the process after its member was closed.
    pub(super) fn end_closed(&mut self) {
        self.net.leave(self.id, false);
        self.process = None;
    }
}
