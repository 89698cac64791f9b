//! The replicas and failovers of an instance, as a client of the API sees them.

use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde::Deserialize;

use crate::{api::Api, host::Host, wait::wait_until};

/// Timeout for a round or a failover, sufficient on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(180);

#[derive(Clone, Debug, Deserialize)]
pub struct Protection {
    pub location: String,
    pub count: usize,
    pub guarded: bool,
    pub replicas: Vec<Replica>,
    pub last_failover: Option<Failover>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Replica {
    pub member: String,
    pub taken_at: Option<Timestamp>,
    /// Whether a synchronous replica has every acknowledged write.
    #[serde(default)]
    pub current: bool,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Failover {
    pub date: Timestamp,
    pub from: String,
    pub to: String,
    /// The stated loss in seconds.
    pub loss: u32,
    pub snapshot: String,
    pub pending: bool,
}

impl Protection {
    /// Returns the protection of all instances.
    pub fn all(host: &Host) -> Result<Vec<Self>> {
        serde_json::from_value(Api::of(host).get("/1.0/protection")?).context("parse protections")
    }

    /// Returns the protection of one instance.
    pub fn of(host: &Host, instance: &str) -> Result<Self> {
        let mut found = Api::of(host).get(&format!("/1.0/protection?instance={instance}"))?;
        let found = found.get_mut(0).with_context(|| format!("{instance} has no protection"))?;
        serde_json::from_value(found.take()).context("parse the protection")
    }

    /// Returns the time of the oldest replica, or `None` unless all replicas are complete.
    #[must_use]
    pub fn replicated_at(&self) -> Option<Timestamp> {
        let oldest = self.replicas.iter().map(|replica| replica.taken_at).min()?;
        oldest.filter(|_| self.replicas.len() >= self.count)
    }
}

/// Waits until the protection of an instance meets a condition. The error shows the last state.
pub fn wait(
    host: &Host,
    instance: &str,
    what: &str,
    mut condition: impl FnMut(&Protection) -> bool,
) -> Result<Protection> {
    let mut last = String::new();
    let found = wait_until(what, LIMIT, || {
        let protection = Protection::of(host, instance);
        last = format!("{protection:?}");
        protection.ok().filter(&mut condition)
    });
    found.with_context(|| format!("{instance} at {}: {last}", host.name))
}

/// Waits until an instance has all its replicas and fails over automatically.
pub fn wait_guarded(host: &Host, instance: &str) -> Result<Protection> {
    wait(host, instance, "the instance is guarded", |found| {
        found.guarded && found.replicated_at().is_some()
    })
}

/// Waits until an instance is guarded, and then for one more round to each holder.
pub fn wait_round(host: &Host, instance: &str) -> Result<Protection> {
    let replicas = wait_guarded(host, instance)?.replicas;
    let newest = replicas.iter().filter_map(|replica| replica.taken_at).max();
    wait(host, instance, "a round ends", |found| found.replicated_at() > newest)
}

/// Waits until the former owner has delivered its newer data, and returns the failover.
pub fn wait_delivered(host: &Host, instance: &str) -> Result<Failover> {
    let found = wait(host, instance, "the former owner delivers its data", |found| {
        found.last_failover.as_ref().is_some_and(|failover| !failover.pending)
    })?;
    Ok(found.last_failover.expect("the condition requires a failover"))
}
