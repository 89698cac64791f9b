//! Locks for the objects that jobs change.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// An object that only one job at a time may change, named as in error messages, for example `storage pool "local"`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Object(Cow<'static, str>);

/// Locked objects, until this is dropped.
pub struct Locked(#[expect(dead_code, reason = "held, not read")] Vec<OwnedMutexGuard<()>>);

/// The locks that are held or waited for.
#[derive(Default)]
pub(super) struct Locks(Mutex<HashMap<Object, Weak<AsyncMutex<()>>>>);

impl Object {
    /// The membership and the database replica of this server.
    pub const MEMBERSHIP: Self = Self::only("the cluster membership of this server");

    /// Creates the lock name of an object that exists only once.
    pub const fn only(name: &'static str) -> Self {
        Self(Cow::Borrowed(name))
    }

    /// Creates the lock name of an object with a name.
    pub fn named(kind: &str, name: &str) -> Self {
        Self(Cow::Owned(format!("{kind} \"{name}\"")))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Locks {
    /// Locks the objects in a fixed order, so that jobs cannot deadlock.
    pub(super) async fn lock(&self, objects: &BTreeSet<Object>) -> Locked {
        let mut held = Vec::new();
        for object in objects {
            held.push(self.of(object).lock_owned().await);
        }
        Locked(held)
    }

    /// Returns whether the object is locked.
    pub(super) fn is_locked(&self, object: &Object) -> bool {
        let locks = self.0.lock();
        locks.get(object).and_then(Weak::upgrade).is_some_and(|lock| lock.try_lock().is_err())
    }

    fn of(&self, object: &Object) -> Arc<AsyncMutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        locks.get(object).and_then(Weak::upgrade).unwrap_or_else(|| {
            let lock = Arc::default();
            locks.insert(object.clone(), Arc::downgrade(&lock));
            lock
        })
    }
}
