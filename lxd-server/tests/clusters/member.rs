//! The members of a test's cluster. Each daemon has its own threads, so stopping it ends all its work.

use std::fmt::Debug;
use std::fs;
use std::num::NonZeroU32;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use shared_api::cluster::{JoinToken, JoinTokenMetadata};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use super::client::{Client, IMAGE, LIMIT, Outcome};
use super::fake::{Fake, Hosts};
use lxd_member::context::Context;
use lxd_member::events::Events;
use lxd_server::daemon::{self, StopReason};

/// A directory in memory, in which writes do not wait for a disk.
const MEMORY: &str = "/dev/shm";
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// A host with its daemon. It is also an administrator's client of that daemon.
pub(super) struct Member {
    pub(super) containers: Arc<Fake>,
    daemon: Option<Daemon>,
    dir: TempDir,
}

struct Daemon {
    ctx: Context,
    client: Client,
    threads: Runtime,
}

/// Returns a cluster of the members `node1`, `node2` …, with the pools `local` and `other` and an image. The default
/// profile has a root disk in `local`.
pub(super) fn cluster<const N: usize>() -> Outcome<[Member; N]> {
    let hosts = Hosts::default();
    let members = [(); N].map(|()| Member::new(&hosts));
    let first = &members[0];
    let enable = json!({"enabled": true, "server_name": "node1", "server_address": loopback()});
    first.prepare()?;
    first.put("/1.0/cluster", enable)?;
    for (index, member) in members.iter().enumerate().skip(1) {
        let name = format!("node{}", index + 1);
        let invited = first.begin("POST", "/1.0/cluster/members", json!({"server_name": name}))?;
        let token: JoinTokenMetadata = serde_json::from_value(invited["metadata"].clone()).unwrap();
        let token = JoinToken::from(token).encode();
        let join =
            json!({"enabled": true, "server_address": loopback(), "cluster_password": token});
        member.put("/1.0/cluster", join)?;
    }
    members.iter().for_each(Member::wait_until_online);
    Ok(members)
}

/// Returns a loopback address that no other test uses. It contains the process id and the number of the call.
pub(crate) fn loopback() -> String {
    // Only root may use ports below 1024.
    static PORT: AtomicU16 = AtomicU16::new(20_000);
    let [_, a, b, c] = std::process::id().to_be_bytes();
    format!("127.{a}.{b}.{c}:{}", PORT.fetch_add(1, Ordering::Relaxed))
}

/// Lets the daemons of this test wait as long as those of a release. It must precede [`cluster`].
pub(super) fn keep_real_timers() {
    base::timers::set_scale(NonZeroU32::MIN);
}

/// Waits until a value is the expected one. The pauses grow, because the reads of a long wait would otherwise take more of
/// the processors than the rest of the test.
#[track_caller]
pub(super) fn wait_until_eq<T: PartialEq<U> + Debug, U: Debug>(read: impl Fn() -> T, expected: U) {
    let start = Instant::now();
    loop {
        let found = read();
        if found == expected {
            return;
        }
        assert!(start.elapsed() < LIMIT, "{found:?} does not become {expected:?}");
        std::thread::sleep((start.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

impl Member {
    /// Stops the daemon.
    pub(super) fn stop(&mut self, reason: StopReason) {
        let Daemon { ctx, threads, .. } = self.daemon.take().expect("the daemon runs");
        threads.block_on(Box::pin(daemon::stop(&ctx, reason)));
    }

    /// Starts the daemon, and waits until it is ready.
    pub(super) fn start(&mut self) {
        let threads = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let started =
            daemon::start(self.dir.path(), None, Events::default(), self.containers.clone());
        let ctx = threads.block_on(Box::pin(started)).unwrap();
        wait_until_eq(|| *ctx.ready.borrow(), true);
        let client = Client::new(&ctx, threads.handle());
        self.daemon = Some(Daemon { ctx, client, threads });
    }

    /// Restarts the daemon. Its containers keep running.
    pub(super) fn restart(&mut self) {
        self.stop(StopReason::Restart);
        self.start();
        self.wait_until_online();
    }

    /// Restarts the host without stopping its containers first.
    pub(super) fn reset(&mut self) {
        self.stop(StopReason::Restart);
        self.containers.cut_power();
        self.start();
        self.wait_until_online();
    }

    /// Ends the daemon without a handover, and all containers.
    pub(super) fn power_off(&mut self) {
        if let Some(Daemon { ctx, threads, .. }) = self.daemon.take() {
            ctx.stop.cancel();
            threads.block_on(Box::pin(async { ctx.db.replica().close().await }));
        }
        self.containers.cut_power();
    }

    /// Waits until this member lists all members as reachable.
    pub(super) fn wait_until_online(&self) {
        let is_online = || {
            let members = self.get("/1.0/cluster/members?recursion=1").ok()?;
            let mut states = members.as_array()?.iter().map(|member| member["status"].as_str());
            Some(states.all(|state| matches!(state, Some("Online" | "Evacuated"))))
        };
        wait_until_eq(is_online, Some(true));
    }

    /// Returns the parts of the daemon.
    pub(super) fn ctx(&self) -> &Context {
        &self.daemon.as_ref().expect("the daemon runs").ctx
    }

    /// Returns the path of a file in the pools, such as `local/custom/default_data/phase`.
    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join("storage-pools").join(file)
    }

    /// Writes the file `phase` in a directory of the pools.
    pub(super) fn write(&self, directory: &str, text: &str) {
        fs::write(self.path(directory).join("phase"), text).unwrap();
    }

    /// Reads the file `phase` in a directory of the pools.
    #[track_caller]
    pub(super) fn read(&self, directory: &str) -> String {
        fs::read_to_string(self.path(directory).join("phase")).unwrap()
    }

    /// Returns the directories of all volumes, snapshots and unfinished data in the pools, separated by spaces.
    pub(super) fn stored(&self) -> String {
        let pools = self.path("");
        let mut all = Vec::new();
        for pool in entries(&pools) {
            let inside = |folder: &str| entries(&pool.join(folder));
            all.extend([".new", "containers", "custom"].into_iter().flat_map(inside));
            let owners = ["containers-snapshots", "custom-snapshots"].into_iter().flat_map(inside);
            all.extend(owners.flat_map(|owner| entries(&owner)));
        }
        all.sort();
        let names = all.iter().map(|path| path.strip_prefix(&pools).unwrap().to_str().unwrap());
        Vec::from_iter(names).join(" ")
    }

    /// Returns the number of files with a name below a folder of the daemon's directory.
    pub(super) fn count_files(&self, folder: &str, name: &str) -> usize {
        let mut left = vec![self.dir.path().join(folder)];
        let mut count = 0;
        while let Some(path) = left.pop() {
            count += usize::from(path.is_file() && path.ends_with(name));
            left.extend(entries(&path));
        }
        count
    }

    fn new(hosts: &Hosts) -> Self {
        let dir = tempfile::tempdir_in(MEMORY).or_else(|_| tempfile::tempdir()).unwrap();
        let mut member = Self { containers: hosts.add(dir.path()), daemon: None, dir };
        member.start();
        member
    }

    /// Creates the pools, the root disk of the default profile, and the image.
    fn prepare(&self) -> Outcome {
        for name in ["local", "other"] {
            self.post("/1.0/storage-pools", json!({"name": name, "driver": "dir"}))?;
        }
        self.add_root_disk()?;
        self.post("/1.0/instances", json!({"name": IMAGE, "source": {"type": "none"}}))?;
        let volume = format!("local/containers/{IMAGE}");
        fs::create_dir(self.path(&volume).join("rootfs")).unwrap();
        let metadata = format!("architecture: {}\ncreation_date: 1\n", std::env::consts::ARCH);
        fs::write(self.path(&volume).join("metadata.yaml"), metadata).unwrap();
        let source = json!({"type": "instance", "name": IMAGE});
        let aliases = [json!({"name": IMAGE})];
        self.post("/1.0/images", json!({"source": source, "aliases": aliases}))?;
        self.delete(&format!("/1.0/instances/{IMAGE}")).map(drop)
    }
}

impl Deref for Member {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.daemon.as_ref().expect("the daemon runs").client
    }
}

/// Ends the daemon without a handover, and fails the test after a violation.
impl Drop for Member {
    fn drop(&mut self) {
        self.power_off();
        let violations = self.containers.violations();
        assert!(violations.is_empty() || std::thread::panicking(), "{violations:#?}");
    }
}

/// Returns the entries of a directory. A missing one has none.
fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
