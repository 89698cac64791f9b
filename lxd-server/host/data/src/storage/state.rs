//! The state of pools in this process.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{Mutex, OwnedMutexGuard, watch};

use super::health::Failure;
use super::{Error, Pool, Resources, blocking};
use base::limits;

pub(super) static STARTS: PerPool<Start> = PerPool(Mutex::const_new(BTreeMap::new()));
/// The latest measurement of each pool.
pub(super) static USAGES: PerPool<Option<(Instant, Resources)>> =
    PerPool(Mutex::const_new(BTreeMap::new()));
/// The accesses to the directories and descriptions of each pool.
pub(super) static ACCESSES: PerPool<()> = PerPool(Mutex::const_new(BTreeMap::new()));
/// The probes of each pool, with the time at which its volume manager last accepted writes.
pub(super) static PROBES: PerPool<Option<Instant>> = PerPool(Mutex::const_new(BTreeMap::new()));
static HANGS: PerPool<watch::Sender<bool>> = PerPool(Mutex::const_new(BTreeMap::new()));

/// The next start of a pool.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Start {
    /// The first one in this process. An earlier process may have been interrupted after it had mounted the pool.
    #[default]
    First,
    Repeated,
}

/// A value for each pool, by its directory.
pub(super) struct PerPool<V>(Mutex<BTreeMap<PathBuf, Arc<Mutex<V>>>>);

impl<V: Default + Send + 'static> PerPool<V> {
    /// Runs blocking work with the value of a pool. For a remote pool, the caller only waits for a limited time, and
    /// for a local one until a probe finds that its disk hangs.
    ///
    /// The kernel waits forever for a Ceph cluster that does not respond. The lock ensures that this blocks only one thread.
    pub(super) async fn with<T: Send + 'static>(
        &self,
        pool: &Pool,
        work: impl FnOnce(&Pool, &mut V) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let done = async {
            let mut value = self.lock(pool).await;
            let pool = pool.clone();
            blocking(move || work(&pool, &mut value)).await
        };
        if !pool.capabilities().is_remote {
            let mut hangs = hangs(pool).await.subscribe();
            let has_hung = async { hangs.wait_for(|hangs| *hangs).await.is_ok() };
            return tokio::select! {
                biased;
                true = has_hung => Err(Failure::Hanging(pool.path()).into()),
                done = done => done,
            };
        }
        tokio::time::timeout(limits::CEPH_COMMAND_TIMEOUT, done).await.map_err(Error::NoResponse)?
    }

    /// Waits for the work on a pool, and delays further work.
    pub(super) async fn lock(&self, pool: &Pool) -> OwnedMutexGuard<V> {
        self.of(pool).await.lock_owned().await
    }

    /// Returns whether no work on a pool is in progress.
    pub(super) async fn is_free(&self, pool: &Pool) -> bool {
        self.of(pool).await.try_lock_owned().is_ok()
    }

    async fn of(&self, pool: &Pool) -> Arc<Mutex<V>> {
        Arc::clone(self.0.lock().await.entry(pool.path()).or_default())
    }
}

/// Returns the flag that is set while the disk of a pool hangs.
pub(super) async fn hangs(pool: &Pool) -> watch::Sender<bool> {
    HANGS.lock(pool).await.clone()
}

/// Removes the state of a pool that is deleted, or whose disk is replaced.
pub(super) async fn forget(pool: &Pool) {
    STARTS.0.lock().await.remove(&pool.path());
    ACCESSES.0.lock().await.remove(&pool.path());
    PROBES.0.lock().await.remove(&pool.path());
    HANGS.0.lock().await.remove(&pool.path());
    USAGES.0.lock().await.remove(&pool.path());
}
