//! The state of pools in this process.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::Mutex;

use super::{Error, Pool, Resources, blocking};
use base::limits;

pub(super) static STARTS: PerPool<Start> = PerPool(Mutex::const_new(BTreeMap::new()));
/// The latest measurement of each pool.
pub(super) static USAGES: PerPool<Option<(Instant, Resources)>> =
    PerPool(Mutex::const_new(BTreeMap::new()));
/// The accesses to the directories and descriptions of each pool.
pub(super) static ACCESSES: PerPool<()> = PerPool(Mutex::const_new(BTreeMap::new()));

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
    /// Runs blocking work with the value of a pool. For a remote pool, the caller only waits for a limited time.
    ///
    /// The kernel waits forever for a Ceph cluster that does not respond. The lock ensures that this blocks only one thread.
    pub(super) async fn with<T: Send + 'static>(
        &self,
        pool: &Pool,
        work: impl FnOnce(&Pool, &mut V) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let value = Arc::clone(self.0.lock().await.entry(pool.path()).or_default());
        let done = async {
            let (pool, mut value) = (pool.clone(), value.lock_owned().await);
            blocking(move || work(&pool, &mut value)).await
        };
        if !pool.capabilities().is_remote {
            return done.await;
        }
        tokio::time::timeout(limits::CEPH_COMMAND_TIMEOUT, done).await.map_err(Error::NoResponse)?
    }
}

/// Removes the state of a pool that is deleted.
pub(super) async fn forget(pool: &Pool) {
    STARTS.0.lock().await.remove(&pool.path());
    ACCESSES.0.lock().await.remove(&pool.path());
    USAGES.0.lock().await.remove(&pool.path());
}
