//! Load balancers of networks: `/1.0/networks/NAME/load-balancers…`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::null;

/// A load balancer: every member distributes connections to an address over instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancer {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub backends: Vec<NetworkLoadBalancerBackend>,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkLoadBalancerPort>,
    pub listen_address: String,
    /// The name of the member that has its floating address, or empty.
    pub location: String,
}

/// A target of connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancerBackend {
    pub name: String,
    pub description: String,
    /// One port, or as many as there are listen ports. Empty for the same ports.
    pub target_port: String,
    pub target_address: String,
}

/// Ports whose connections are distributed over some backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancerPort {
    pub description: String,
    /// `tcp` or `udp`.
    pub protocol: String,
    /// Ports and ranges, such as `80,90-99`.
    pub listen_port: String,
    /// Names of the backends.
    #[serde(deserialize_with = "null::as_default")]
    pub target_backend: Vec<String>,
}

/// A request to create a load balancer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkLoadBalancersPost {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub backends: Vec<NetworkLoadBalancerBackend>,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkLoadBalancerPort>,
    pub listen_address: String,
}

/// The writable part of a [`NetworkLoadBalancer`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkLoadBalancerPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub backends: Vec<NetworkLoadBalancerBackend>,
    #[serde(deserialize_with = "null::as_default")]
    pub ports: Vec<NetworkLoadBalancerPort>,
}

impl From<NetworkLoadBalancer> for NetworkLoadBalancerPut {
    fn from(balancer: NetworkLoadBalancer) -> Self {
        let NetworkLoadBalancer { description, config, backends, ports, .. } = balancer;
        Self { description, config, backends, ports }
    }
}

/// The results of the health checks of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancerState {
    /// The checked backends by name.
    pub backend_health: BTreeMap<String, NetworkLoadBalancerStateBackendHealth>,
}

/// The health of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancerStateBackendHealth {
    pub address: String,
    pub ports: Vec<NetworkLoadBalancerStateBackendHealthPort>,
}

/// The health of a port of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkLoadBalancerStateBackendHealthPort {
    pub protocol: String,
    pub port: u16,
    /// `online` or `offline`.
    pub status: String,
}
