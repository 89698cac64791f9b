//! Plans the API requests that apply a preseed to a server.
//!
//! As in LXD, the preseed is merged into existing objects. Keys that it omits and descriptions that it leaves empty
//! keep their values. An empty value unsets its key.

mod cluster;
mod objects;
mod server;
mod volumes;

pub(super) use cluster::{ClusterStep, cluster};
pub(super) use objects::{
    network, network_url, pool, profile, project, project_devices, project_of,
};
pub(super) use server::server;
pub(super) use volumes::{daemon_storage, volume, volume_url};

use crate::{Request, Versioned};
use reqwest::Method;
use serde::Serialize;
use serde_json::Value;
use shared_api::config::Map;

/// The value of [`Step::object`] for the server's configuration.
pub(super) const CONFIG: &str = "config";

/// The requests to send, in this order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// The last step, which creates or joins a cluster. It cannot be undone.
    pub(super) cluster: Option<ClusterStep>,
}

impl Plan {
    /// Returns whether the server already matches the preseed.
    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.cluster.is_none()
    }
}

/// A request that creates or changes one object.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Step {
    /// A description for error messages, such as `create storage pool "default"`.
    pub(super) action: String,
    /// The name of the object in the output of `--dry-run`, such as `storage_pools/default`.
    pub(super) object: String,
    pub(super) request: Request,
    /// The request that undoes the step.
    pub(super) undo: Request,
}

/// An object to create.
struct NewObject<'a> {
    action: String,
    object: String,
    /// The collection to which the object is added.
    collection: &'a str,
    url: String,
}

fn create(new: NewObject<'_>, body: &impl Serialize) -> Step {
    Step {
        action: new.action,
        object: new.object,
        request: Request::new(Method::POST, new.collection, json(body)),
        undo: Request::new(Method::DELETE, new.url, Value::Null),
    }
}

/// An object to change.
struct ExistingObject<'a, T> {
    action: String,
    object: String,
    url: String,
    current: &'a Versioned<T>,
}

fn update<T>(existing: ExistingObject<'_, T>, old: impl Serialize, new: impl Serialize) -> Step {
    let request = Request::new(Method::PUT, existing.url.clone(), json(&new));
    Step {
        action: existing.action,
        object: existing.object,
        request: Request { if_match: existing.current.etag.clone(), ..request },
        undo: Request::new(Method::PUT, existing.url, json(&old)),
    }
}

pub(super) fn json(body: &impl Serialize) -> Value {
    serde_json::to_value(body).expect("types of the API are plain data")
}

/// Returns the current keys with the requested changes. An empty value unsets its key.
fn merged(current: &Map, requested: &Map) -> Map {
    let mut config = current.clone();
    for (key, value) in requested {
        if value.is_empty() {
            config.remove(key);
        } else {
            config.insert(key.clone(), value.clone());
        }
    }
    config
}

/// Returns the requested description, or the current one if the preseed leaves it empty.
fn merged_description(requested: &str, current: &str) -> String {
    if requested.is_empty() { current.to_owned() } else { requested.to_owned() }
}

#[cfg(test)]
mod tests;
