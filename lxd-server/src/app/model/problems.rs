//! The objects of this host that could not be started. Warnings report them.

use crate::context::Context;
use base::id::InstanceId;
use shared_api::paths;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Returns the problems of this host.
pub fn of(ctx: &Context) -> &Problems {
    ctx.state()
}

/// The objects of this host that are not as they should be.
#[derive(Default)]
pub struct Problems(Mutex<Found>);

impl Problems {
    /// Replaces the problems of all objects of a collection.
    pub fn set_objects(&self, collection: &'static str, problems: Vec<(String, String)>) {
        self.found().objects.insert(collection, problems);
    }

    /// Returns the reason why the pool or network with this URL could not be started.
    pub fn of_object(&self, url: &str) -> Option<String> {
        let found = self.found();
        let problem = found.objects.values().flatten().find(|(other, _)| other == url);
        problem.map(|(_, reason)| reason.clone())
    }

    /// Records that an instance did not start with the host.
    pub fn add_start(&self, instance: InstanceId, reason: String) {
        self.found().starts.insert(instance, reason);
    }

    /// Returns the problems of pools and networks, by the URL of their collection.
    pub fn objects(&self) -> BTreeMap<&'static str, Vec<(String, String)>> {
        self.found().objects.clone()
    }

    /// Returns the reasons why instances did not start with the host.
    pub fn starts(&self) -> BTreeMap<InstanceId, String> {
        self.found().starts.clone()
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
struct Found {
    /// The problems of pools and networks, by the URL of their collection. Each has the URL of the object and a message.
    objects: BTreeMap<&'static str, Vec<(String, String)>>,
    /// The reasons why instances did not start with the host, by their ids.
    starts: BTreeMap<InstanceId, String>,
}

/// Returns the type of the warnings about objects of a collection that could not be started.
pub fn unavailable(collection: &str) -> &'static str {
    match collection {
        paths::NETWORKS => "Network unavailable",
        _ => "Storage pool unavailable",
    }
}
