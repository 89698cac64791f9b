//! Preseed of `--auto` and `--minimal`: creates a storage pool and a bridge if there are none, and adds them to the
//! default profile.

use super::mode::Choices;
use crate::Client;
use lxd_member::error::{Error, Result};
use shared_api::config::server::{HTTPS_ADDRESS, TRUST_PASSWORD};
use shared_api::config::{Devices, Map};
use shared_api::init::{self, Preseed};
use shared_api::networks::Network;
use shared_api::paths;
use shared_api::profiles::Profile;
use shared_api::server::Server;
use shared_api::storage::Pool;

/// Returns a preseed that creates the missing objects of this server. It is empty if the server has been set up before.
pub(super) async fn preseed(client: &Client, choices: &Choices) -> Result<Preseed> {
    let recursive = |path| paths::with_query(path, &[("recursion", "1")]);
    let pools: Vec<Pool> = client.get(&recursive(paths::STORAGE_POOLS)).await?;
    let networks: Vec<Network> = client.get(&recursive(paths::NETWORKS)).await?;
    let server: Server = client.get(paths::API).await?;
    let supported = server.environment.storage_supported_drivers;
    let driver = choices.pool.driver.as_str();
    if supported.iter().all(|supported| supported.name != driver) {
        let text = format!("The requested backend '{driver}' isn't supported by lxd init");
        return Err(Error::invalid(text));
    }
    let profile: Profile = client.get(&paths::profile("default")).await?;
    Ok(choose(choices, &pools, &networks, &profile.devices))
}

/// Returns a root disk device on a storage pool.
pub(super) fn root(pool: &str) -> Map {
    device([("type", "disk"), ("path", "/"), ("pool", pool)])
}

/// Returns a network device on a managed network.
pub(super) fn nic(network: &str) -> Map {
    device([("type", "nic"), ("name", "eth0"), ("network", network)])
}

/// Returns a bridge with automatic addresses.
pub(super) fn bridge(name: String) -> init::Network {
    let config =
        Map::from(["ipv4.address", "ipv6.address"].map(|key| (key.to_owned(), "auto".to_owned())));
    init::Network { config, name, project: "default".to_owned(), ..init::Network::default() }
}

pub(super) fn device<const N: usize>(keys: [(&str, &str); N]) -> Map {
    Map::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())))
}

/// Returns the preseed for a server with these objects. `present` are the devices of its default profile.
fn choose(choices: &Choices, pools: &[Pool], networks: &[Network], present: &Devices) -> Preseed {
    let mut preseed = Preseed::default();
    if let Some(address) = &choices.address {
        preseed.config.insert(HTTPS_ADDRESS.to_owned(), address.to_string());
    }
    if !choices.trust_password.is_empty() {
        preseed.config.insert(TRUST_PASSWORD.to_owned(), choices.trust_password.clone());
    }
    let mut devices = Devices::new();
    if pools.is_empty() {
        devices.insert("root".to_owned(), root(&choices.pool.name));
        preseed.storage_pools = vec![choices.pool.clone()];
    }
    let has_nic =
        present.values().any(|device| device.get("type").is_some_and(|kind| kind == "nic"));
    if !has_nic && networks.iter().all(|network| !network.managed) {
        let is_unused = |name: &String| networks.iter().all(|network| network.name != *name);
        let name = (0..).map(|number| format!("lxdbr{number}")).find(is_unused);
        let name = name.expect("there are more numbers than interfaces");
        devices.insert("eth0".to_owned(), nic(&name));
        preseed.networks = vec![bridge(name)];
    }
    if !devices.is_empty() {
        let name = "default".to_owned();
        preseed.profiles = vec![init::Profile { devices, name, ..init::Profile::default() }];
    }
    preseed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn automatic_preseed_creates_only_missing_objects() {
        let name = "default".to_owned();
        let driver = "dir".to_owned();
        let pool = init::Pool { name, driver, ..init::Pool::default() };
        let choices = Choices { pool, ..Choices::default() };
        let network =
            |name: &str, managed| Network { name: name.to_owned(), managed, ..Network::default() };
        let on_host = device([("type", "nic"), ("nictype", "bridged"), ("parent", "br0")]);
        let connected = choose(&choices, &[], &[], &Devices::from([("eth0".to_owned(), on_host)]));
        assert_eq!(connected.profiles[0].devices.keys().collect::<Vec<_>>(), ["root"]);
        assert!(connected.networks.is_empty());
        let choose = |choices: &Choices, pools: &[Pool], networks: &[Network]| {
            choose(choices, pools, networks, &Devices::new())
        };
        let new_server = choose(&choices, &[], &[network("eth0", false), network("lxdbr0", false)]);
        assert_eq!(new_server.storage_pools[0].driver, "dir");
        assert_eq!(new_server.networks[0].name, "lxdbr1");
        assert_eq!(new_server.profiles[0].devices["root"]["pool"], "default");
        assert_eq!(new_server.profiles[0].devices["eth0"]["network"], "lxdbr1");
        let pools = [Pool::default()];
        let networks = [network("br1", true)];
        assert_eq!(choose(&choices, &pools, &networks), Preseed::default());
        let with_pool = choose(&choices, &pools, &[]);
        assert_eq!(with_pool.profiles[0].devices.keys().collect::<Vec<_>>(), ["eth0"]);
        let address = Some("[::]:8443".parse().unwrap());
        let open = Choices { address, trust_password: "x".into(), ..choices };
        let preseed = choose(&open, &pools, &networks);
        assert_eq!(preseed.config[HTTPS_ADDRESS], "[::]:8443");
        assert_eq!(preseed.config[TRUST_PASSWORD], "x");
    }
}
