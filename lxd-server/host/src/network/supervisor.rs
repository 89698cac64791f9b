//! All running networks of this host.

use super::health::Check;
use super::{CheckedPort, Error, Network, Obstacle, Running, obstacles};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The running networks by name. Only one of them is changed at a time. Clones share them.
#[derive(Clone, Default)]
pub struct Networks(Arc<Mutex<BTreeMap<String, Running>>>);

impl Networks {
    /// Creates a network. If that fails, it is removed again.
    pub(super) async fn create(&self, network: &Network) -> Result<(), Error> {
        let mut running = self.0.lock().await;
        let created = super::create(network).await?;
        running.insert(network.name.to_string(), created);
        Ok(())
    }

    /// Starts a network, or applies its current configuration if it is running. Returns whether that has changed.
    pub(super) async fn start(&self, network: &Network) -> Result<bool, Error> {
        let mut running = self.0.lock().await;
        if let Some(current) = running.get_mut(network.name.as_str()) {
            return super::update(current, network).await;
        }
        let started = super::start(network).await?;
        running.insert(network.name.to_string(), started);
        Ok(false)
    }

    /// Starts those networks that do not run yet, much faster than one after the other. Networks that fail stay stopped.
    pub(super) async fn start_together(&self, networks: &[Network]) -> Result<(), Error> {
        let mut running = self.0.lock().await;
        let is_stopped = |network: &&Network| !running.contains_key(network.name.as_str());
        let stopped: Vec<_> = networks.iter().filter(is_stopped).collect();
        for started in super::together::start(&stopped).await? {
            running.insert(started.plan.name.clone(), started);
        }
        Ok(())
    }

    /// Removes a network and its files. Missing parts are ignored.
    pub(super) async fn delete(&self, network: &Network) -> Result<(), Error> {
        let mut running = self.0.lock().await;
        let current = running.remove(network.name.as_str());
        super::delete(network, current).await
    }

    /// Starts the checks of the backends of load balancers that are due. Each applies its result when it ends.
    pub async fn check_backends(&self) {
        for check in self.due_checks().await {
            let networks = self.clone();
            tokio::spawn(async move {
                let (check, has_passed) = check.run().await;
                networks.record(&check, has_passed).await;
            });
        }
    }

    /// Returns the backends of load balancers that are offline for this member.
    pub async fn offline_backends(&self, network: &str) -> BTreeSet<CheckedPort> {
        let running = self.0.lock().await;
        running.get(network).map(|network| network.plan.offline.clone()).unwrap_or_default()
    }

    /// Returns the settings of the host that break the networks, or connections of other members to `member` and to the
    /// tunnels of OVN at `geneve`.
    pub async fn obstacles(
        &self,
        member: Option<SocketAddr>,
        geneve: Option<IpAddr>,
    ) -> Vec<Obstacle> {
        let mut running = self.0.lock().await;
        running.values_mut().for_each(Running::reload_if_admitted);
        let plans = Vec::from_iter(running.values().map(|one| one.plan.clone()));
        drop(running);
        obstacles::find(&plans, member, geneve).await
    }

    async fn due_checks(&self) -> Vec<Check> {
        let mut running = self.0.lock().await;
        let due = |network: &mut Running| network.health.start_due(&network.plan);
        running.values_mut().flat_map(due).collect()
    }

    async fn record(&self, check: &Check, has_passed: bool) {
        let mut running = self.0.lock().await;
        let Some(network) = running.get_mut(&check.network) else { return };
        if let Err(error) = super::record(network, check, has_passed).await {
            tracing::warn!(network = check.network, %error, "Failed to update a load balancer");
        }
    }

    /// Stops all networks. The next start of the daemon restores them.
    pub async fn stop(&self) {
        let running = std::mem::take(&mut *self.0.lock().await);
        for (name, network) in running {
            if let Err(error) = super::stop(network).await {
                tracing::warn!(network = name, %error, "Failed to stop a network");
            }
        }
    }
}
