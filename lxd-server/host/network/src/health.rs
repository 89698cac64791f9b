//! Health checks of load balancers: connections from this member to the ports of the backends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use shared_api::config::load_balancer::HealthCheck;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::load_balancers::{CheckedPort, checked_ports};
use super::plan::Plan;

/// The results of the health checks of a network.
#[derive(Debug, Default)]
pub(super) struct Health(BTreeMap<CheckedPort, Results>);

/// The results of the checks of one port.
#[derive(Debug)]
struct Results {
    /// `None` before the first check, which decides alone.
    is_online: Option<bool>,
    /// The latest consecutive results that differ from `is_online`.
    different: u64,
    /// The start of the latest check.
    started: Instant,
    is_running: bool,
}

/// A check that is due.
#[derive(Debug)]
pub(super) struct Check {
    pub(super) network: String,
    port: CheckedPort,
    settings: HealthCheck,
}

impl Check {
    /// Returns whether the backend accepts a connection.
    pub(super) async fn run(self) -> (Self, bool) {
        let connected = timeout(self.settings.timeout, TcpStream::connect(self.port.backend)).await;
        (self, matches!(connected, Ok(Ok(_))))
    }
}

impl Health {
    /// Returns the checks that are due, and counts them as started.
    pub(super) fn start_due(&mut self, plan: &Plan) -> Vec<Check> {
        let now = Instant::now();
        let mut due = Vec::new();
        let mut current = BTreeSet::new();
        for balancer in &plan.traffic.load_balancers {
            let Some(settings) = HealthCheck::of(&balancer.config) else { continue };
            for (_, port) in checked_ports(balancer) {
                current.insert(port);
                let is_waiting = |results: &Results| {
                    results.is_running || now.duration_since(results.started) < settings.interval
                };
                if self.0.get(&port).is_some_and(is_waiting) {
                    continue;
                }
                let new = Results { is_online: None, different: 0, started: now, is_running: true };
                let results = self.0.entry(port).or_insert(new);
                (results.started, results.is_running) = (now, true);
                due.push(Check { network: plan.name.clone(), port, settings });
            }
        }
        self.0.retain(|port, _| current.contains(port));
        due
    }

    /// Records the result of a check.
    pub(super) fn record(&mut self, check: &Check, has_passed: bool) {
        let Some(results) = self.0.get_mut(&check.port) else { return };
        results.is_running = false;
        if results.is_online == Some(has_passed) {
            results.different = 0;
            return;
        }
        results.different += 1;
        let HealthCheck { failure_count, success_count, .. } = check.settings;
        let needed = if has_passed { success_count } else { failure_count };
        if results.is_online.is_none() || results.different >= needed {
            (results.is_online, results.different) = (Some(has_passed), 0);
            let CheckedPort { listen, backend } = check.port;
            let network = &check.network;
            let state = if has_passed { "online" } else { "offline" };
            tracing::info!(network, %listen, %backend, "A backend of a load balancer is {state}");
        }
    }

    /// Returns the ports that are offline, of those that the plan checks.
    pub(super) fn offline(&self, plan: &Plan) -> BTreeSet<CheckedPort> {
        let checked = plan.traffic.load_balancers.iter().flat_map(checked_ports);
        let is_offline = |port: &CheckedPort| {
            self.0.get(port).is_some_and(|results| results.is_online == Some(false))
        };
        checked.map(|(_, port)| port).filter(is_offline).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_repeated_results_change_the_state() {
        let port = CheckedPort {
            listen: "192.0.2.5".parse().unwrap(),
            backend: "10.9.8.2:80".parse().unwrap(),
        };
        let interval = Duration::from_secs(1);
        let timeout = Duration::from_secs(1);
        let settings = HealthCheck { interval, timeout, failure_count: 2, success_count: 3 };
        let check = Check { network: "br0".to_owned(), port, settings };
        let new =
            Results { is_online: None, different: 0, started: Instant::now(), is_running: true };
        let mut health = Health(BTreeMap::from([(port, new)]));
        for (has_passed, is_online) in [
            (false, false),
            (true, false),
            (true, false),
            (false, false),
            (true, false),
            (true, false),
            (true, true),
            (false, true),
            (true, true),
            (false, true),
            (false, false),
        ] {
            health.record(&check, has_passed);
            assert_eq!(health.0[&port].is_online, Some(is_online));
        }
    }
}
