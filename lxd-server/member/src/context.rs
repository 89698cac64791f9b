//! The parts of the daemon, shared by all use cases.

use crate::db::{Database, Local};
use crate::events::Events;
use crate::jobs::Jobs;
use crate::listen::Listeners;
use crate::metrics::requests::Requests;
use crate::operations::Operations;
use crate::peers::Node;
use crate::tasks::Tasks;
use crate::tls;
use std::any::Any;
use std::borrow::Borrow;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A handle to the daemon's parts. Clones refer to the same parts.
///
/// The trait object hides their fields from the compiler, which would otherwise prove again for each future with a
/// context that all of them are `Send` and `Sync`.
#[derive(Clone)]
pub struct Context(Arc<dyn Borrow<(Parts, Slots)> + Send + Sync>);

/// The parts of the daemon.
pub struct Parts {
    /// The data directory (`LXD_DIR`).
    pub dir: PathBuf,
    /// The host's name.
    pub host: String,
    /// The cluster database.
    pub db: Database,
    /// The database of this host.
    pub local: Local,
    /// Certificates and keys.
    pub tls: tls::Store,
    /// The database replica of this host and its connections to others.
    pub node: Arc<Node>,
    /// Work that changes this host and the database.
    pub jobs: Jobs,
    /// Work that is repeated in the background.
    pub tasks: Tasks,
    /// Work that continues after its request was answered.
    pub operations: Operations,
    /// The event stream and its listeners.
    pub events: Events,
    /// The HTTPS and unix sockets.
    pub listeners: Listeners,
    /// The socket of `core.metrics_address`.
    pub metrics_listeners: Listeners,
    /// The containers, networks and servers of this host. A higher crate defines their type, so that this one is not
    /// compiled again with their drivers.
    pub host_parts: Box<dyn Any + Send + Sync>,
    /// Statistics of API requests.
    pub requests: Requests,
    /// Time at which the daemon started.
    pub started: Instant,
    /// Timeouts and other options of the database replica.
    pub options: replicated_sqlite::Options,
    /// Whether storage, networks and instances have been started.
    pub ready: watch::Sender<bool>,
    /// Cancelled when the daemon stops.
    pub stop: CancellationToken,
}

/// The state that a feature keeps in memory. Each feature has at most one such type, which is called `State`.
pub trait FeatureState: Default + Send + Sync + 'static {}

impl Context {
    /// Creates the context of the daemon.
    pub fn new(parts: Parts) -> Self {
        Self(Arc::new((parts, Slots::default())))
    }

    /// Returns the state that the use cases of one feature share, which is created on first use. Only the accessor
    /// of the feature calls this.
    pub fn state<T: FeatureState>(&self) -> &T {
        (*self.0).borrow().1.get()
    }
}

impl Deref for Context {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &(*self.0).borrow().0
    }
}

/// A list with one value of each type. The list only grows, so references to its values need no lock.
#[derive(Default)]
pub struct Slots(OnceLock<(Box<dyn Any + Send + Sync>, Box<Self>)>);

impl Slots {
    /// Returns the value of a type, which is created on first use.
    pub fn get<T: Default + Send + Sync + 'static>(&self) -> &T {
        let (value, rest) = self.0.get_or_init(|| (Box::new(T::default()), Box::default()));
        value.downcast_ref().unwrap_or_else(|| rest.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_has_one_slot() {
        let slots = Slots::default();
        slots.get::<OnceLock<u8>>().set(1).unwrap();
        slots.get::<OnceLock<i8>>().set(-1).unwrap();
        assert_eq!(slots.get::<OnceLock<u8>>().get(), Some(&1));
        assert_eq!(slots.get::<OnceLock<i8>>().get(), Some(&-1));
    }
}
