//! Host on which the dialog runs, and its daemon.

use super::{Facts, Host, Interface};
use crate::Client;
use crate::init::remote_cluster;
use host::storage::{self, Error};
use host::{facts, network};
use lxd_control::cluster::ClusterPreview;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::variables;
use shared_api::address::Address;
use shared_api::cluster::ClusterPut;
use shared_api::config::pool::DRIVERS;
use shared_api::networks::Network;
use shared_api::paths;
use shared_api::server::Server;
use shared_api::storage::Pool;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tokio::net::{TcpListener, lookup_host};

/// The host on which the dialog runs.
pub(in crate::init) struct LocalHost<'a> {
    client: &'a Client,
    server: Server,
}

impl<'a> LocalHost<'a> {
    /// Reads the state of the host's daemon.
    pub(in crate::init) async fn new(client: &'a Client) -> Result<Self> {
        Ok(Self { client, server: client.get(paths::API).await? })
    }

    /// Collects the information from which the dialog derives its defaults.
    pub(in crate::init) async fn facts(&self) -> Result<Facts> {
        let addresses = network::addresses().await.context("list the host's addresses")?;
        let drivers = &self.server.environment.storage_supported_drivers;
        let is_supported =
            |name: &&str| drivers.iter().any(|driver| driver.name == **name && !driver.remote);
        let directory = variables::directory();
        let action = "inspect the file system of the server's directory";
        let on_btrfs = storage::is_btrfs(&directory).context(action)?;
        Ok(Facts {
            name: facts::name(),
            address: addresses.first().map(ToString::to_string),
            drivers: DRIVERS
                .iter()
                .map(|driver| driver.name)
                .filter(is_supported)
                .map(str::to_owned)
                .collect(),
            btrfs: on_btrfs.then(|| directory.display().to_string()),
            file_size: storage::default_size(&directory).context(action)?.bytes() >> 30,
        })
    }

    fn listens_at(&self, address: SocketAddr) -> bool {
        self.server.environment.addresses.contains(&address.to_string())
    }
}

impl Host for LocalHost<'_> {
    async fn bind_error(&self, address: &Address) -> Option<String> {
        let host = address.host.as_str();
        let port = address.port;
        let resolved =
            lookup_host((host, port)).await.ok().and_then(|mut resolved| resolved.next());
        let Some(resolved) = resolved else {
            return Some(format!("listen tcp: lookup {host}: no such host"));
        };
        if self.listens_at(resolved) {
            return None;
        }
        let bound = TcpListener::bind(resolved).await;
        bound.err().map(|error| format!("listen tcp {resolved}: bind: {}", lxd_text(&error)))
    }

    async fn has_pool(&self, name: &str) -> Result<bool> {
        let pool = self.client.find::<Pool>(&paths::storage_pool(name)).await?;
        Ok(pool.is_some())
    }

    async fn interface(&self, name: &str) -> Result<Option<Interface>> {
        let network = self.client.find::<Network>(&paths::network(name)).await?;
        Ok(network.map(|network| match network.metadata {
            network if network.managed => Interface::Managed,
            network if network.kind == "bridge" => Interface::Bridge,
            _ => Interface::Other,
        }))
    }

    async fn device_error(&self, path: &str) -> Option<String> {
        if !storage::is_block(Path::new(path)) {
            return Some(format!("{path:?} is not a block device"));
        }
        match storage::check_device(Path::new(path)).await {
            Err(error @ (Error::DeviceBusy(_) | Error::DeviceNotEmpty { .. })) => {
                Some(error.to_string())
            }
            // Only root can open devices. The daemon repeats the check.
            _ => None,
        }
    }

    async fn inspect_cluster(&self, request: &ClusterPut) -> Result<ClusterPreview> {
        remote_cluster::inspect_cluster(self.client, request).await
    }
}

/// Formats a system error like LXD: in lower case and without its number.
fn lxd_text(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_ascii_lowercase()
}
