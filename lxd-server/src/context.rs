//! The parts of the daemon, shared by all use cases.

use crate::app::cluster_events::SharedStreams;
use crate::app::instances::Precopies;
use crate::app::trust::credentials::Attempts;
use crate::app::trust::unknown_certificates::UnknownCertificates;
use crate::app::warnings::Problems;
use crate::db::{Database, Local};
use crate::events::Events;
use crate::host::dns;
use crate::host::instance::{Consoles, Files};
use crate::host::network::Networks;
use crate::http::listen::Listeners;
use crate::http::shared_lists::SharedLists;
use crate::idempotency::runs::RunningRequests;
use crate::jobs::Jobs;
use crate::metrics::requests::Requests;
use crate::operations::Operations;
use crate::peers::Node;
use crate::peers::streams::Streams;
use crate::tls;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A handle to the daemon's parts. Clones refer to the same parts.
#[derive(Clone)]
pub struct Context(Arc<Parts>);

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
    /// The replica of this host and its connections to others.
    pub node: Arc<Node>,
    /// Work that changes this host and the database.
    pub jobs: Jobs,
    /// Work that continues after its request was answered.
    pub operations: Operations,
    /// The event stream and its listeners.
    pub events: Events,
    /// Streams of events from the other members.
    pub event_streams: SharedStreams,
    /// The HTTPS and unix sockets.
    pub listeners: Listeners,
    /// Requests with an `Idempotency-Key` that this member is processing.
    pub running_requests: RunningRequests,
    /// Attempts to authenticate with the trust password or a token.
    pub trust: Attempts,
    /// Concurrent requests for the same list, which share one response.
    pub shared_lists: SharedLists,
    /// Certificates that are not in the trust list.
    pub unknown_certificates: UnknownCertificates,
    /// The networks of this host and their processes.
    pub networks: Networks,
    /// The DNS server for zones.
    pub dns: dns::Server,
    /// Helpers that access the files of instances.
    pub files: Files,
    /// Sessions on the consoles of instances.
    pub consoles: Consoles,
    /// Data that this member sends to others.
    pub streams: Streams,
    /// Moves of running instances that this member owns.
    pub precopies: Precopies,
    /// Objects of this host that are not as they should be.
    pub problems: Problems,
    /// Statistics of API requests.
    pub requests: Requests,
    /// Time at which the daemon started.
    pub started: Instant,
    /// Timeouts and other options of the replica.
    pub options: replicated_sqlite::Options,
    /// Whether storage, networks and instances have been started.
    pub ready: watch::Sender<bool>,
    /// Cancelled when the daemon stops.
    pub stop: CancellationToken,
}

impl Context {
    /// Creates the context of the daemon.
    pub fn new(parts: Parts) -> Self {
        Self(Arc::new(parts))
    }
}

impl Deref for Context {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}
