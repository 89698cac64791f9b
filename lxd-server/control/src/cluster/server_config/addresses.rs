//! The addresses of the API: `core.https_address`, and in a cluster `cluster.https_address`. Also those of the
//! metrics and of the DNS server.

use crate::cluster;
use base::limits;
use host::dns;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Object, Undo};
use lxd_member::peers::NewAddress;
use lxd_member::tasks::{self, Task};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::member;
use lxd_resources::networks::{host_names, zones};
use serde::{Deserialize, Serialize};
use shared_api::address::{Address, PORT};
use shared_api::config::Map;
use shared_api::config::server::{
    CLUSTER_ADDRESS, DNS_ADDRESS, HTTPS_ADDRESS, Invalid, METRICS_ADDRESS, checked,
};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// The lock for the addresses of this server and their configuration.
pub const ADDRESSES: Object = Object::only("the addresses of this server");

/// The default port of `core.metrics_address`, as in LXD.
const METRICS_PORT: u16 = 9100;

/// Binds the configured addresses. If an address does not exist on this host yet, the attempt is repeated in the
/// background, so that a slow network does not prevent the start of the daemon.
pub async fn listen(ctx: &Context) -> Result<()> {
    let mut local = ctx.local.config().await?;
    if let Some(NewAddress { from, to }) = cluster::new_address(ctx) {
        // The daemon may have been killed before it had stored the address.
        replace_address(&mut local, &from, &to)?;
        ctx.local.set_config(&local).await?;
    }
    if let Err(error) = bind(ctx, &local).await {
        tracing::warn!("{}; retrying in the background", error.chain());
        ctx.tasks.wake(tasks::LISTEN);
    }
    Ok(())
}

/// The task that binds the addresses that [`listen`] could not bind.
pub struct LateAddresses;

impl Task<Context> for LateAddresses {
    const RETRY: Option<Duration> = Some(Duration::from_secs(2));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let _locked = ctx.jobs.lock([ADDRESSES]).await;
        // Addresses that were changed in the meantime are already bound.
        bind(ctx, &ctx.local.config().await?).await?;
        tracing::info!(addresses = ?ctx.listeners.addresses(), "Listening");
        Ok(())
    }
}

/// Returns the address at which other members reach this one, as `host:port`: `wanted`, or the configured address if
/// that is empty.
///
/// # Errors
/// Invalid if there is no address or it is a wildcard.
pub async fn cluster_address(ctx: &Context, wanted: &str) -> Result<String> {
    choose(&ctx.local.config().await?, wanted)
}

/// Also listens on [`cluster_address`], and returns it.
pub async fn listen_for_cluster(ctx: &Context, job: &mut Job, wanted: &str) -> Result<String> {
    let _locked = ctx.jobs.lock([ADDRESSES]).await;
    let before = ctx.local.config().await?;
    let address = choose(&before, wanted)?;
    let mut local = before.clone();
    local.insert(CLUSTER_ADDRESS.to_owned(), address.clone());
    local.entry(HTTPS_ADDRESS.to_owned()).or_insert_with(|| address.clone());
    job.undo(&RestoreAddresses { before: before.clone(), after: local.clone() }).await?;
    apply(ctx, &before, &local).await?;
    Ok(address)
}

/// Unsets the cluster address of a server that has left its cluster. Clients can still use it, unless they have another
/// address.
pub async fn forget_cluster_address(ctx: &Context) -> Result<()> {
    let _locked = ctx.jobs.lock([ADDRESSES]).await;
    let before = ctx.local.config().await?;
    let mut local = before.clone();
    if let Some(address) = local.remove(CLUSTER_ADDRESS) {
        local.entry(HTTPS_ADDRESS.to_owned()).or_insert(address);
    }
    apply(ctx, &before, &local).await
}

/// Stops listening on the cluster address after a failed attempt to create or join a cluster.
#[derive(Serialize, Deserialize)]
pub struct RestoreAddresses {
    before: Map,
    after: Map,
}

impl Undo for RestoreAddresses {
    const NAME: &'static str = "restore addresses";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if member::is_clustered(ctx) {
            // The daemon was killed after the cluster was created.
            return Ok(());
        }
        let _locked = ctx.jobs.lock([ADDRESSES]).await;
        let current = ctx.local.config().await?;
        let mut local = current.clone();
        for key in [CLUSTER_ADDRESS, HTTPS_ADDRESS] {
            // An address that was changed in the meantime is kept.
            if current.get(key) == self.after.get(key) {
                match self.before.get(key) {
                    Some(address) => local.insert(key.to_owned(), address.clone()),
                    None => local.remove(key),
                };
            }
        }
        apply(ctx, &current, &local).await
    }
}

fn choose(local: &Map, wanted: &str) -> Result<String> {
    let configured = [CLUSTER_ADDRESS, HTTPS_ADDRESS].into_iter().filter_map(|key| local.get(key));
    let mut choices = std::iter::once(wanted).chain(configured.map(String::as_str));
    let address = choices.find(|address| !address.is_empty());
    let address =
        address.ok_or_else(|| Error::invalid("No server address provided for this member"))?;
    checked(CLUSTER_ADDRESS, address).map_err(Error::invalid)?;
    Ok(address.parse::<Address>().map_err(Error::invalid)?.to_string())
}

/// Gives this member another cluster address. It listens at both addresses until the other members know the new one.
pub(super) async fn relocate(ctx: &Context, before: &Map, requested: &Map) -> Result<()> {
    let from = member::own(ctx).await?.address;
    let to = choose(requested, "")?;
    let mut local = requested.clone();
    replace_address(&mut local, &from, &to)?;
    let moved = async {
        bind_all(ctx, &local, Some(&from)).await?;
        cluster::change_address(ctx, NewAddress { from, to }).await
    };
    if let Err(error) = moved.await {
        restore(ctx, before).await;
        return Err(error);
    }
    ctx.local.set_config(&local).await?;
    let published = ctx.tasks.run_once(tasks::NEW_ADDRESS);
    match tokio::time::timeout(limits::WRITE_TIMEOUT, published).await {
        Ok(_) => bind(ctx, &local).await,
        // Publishing continues, and this member listens at both addresses until it restarts.
        Err(_) => Ok(()),
    }
}

/// Replaces the address of a member in its configuration. Clients and DNS servers may use the same one with another port.
pub fn replace_address(config: &mut Map, from: &str, to: &str) -> Result<()> {
    let [from, to] = [from, to].map(|address| address.parse::<Address>().map_err(Error::invalid));
    let from = from?;
    let to = to?;
    for key in [HTTPS_ADDRESS, CLUSTER_ADDRESS, DNS_ADDRESS, METRICS_ADDRESS] {
        let address = config.get(key);
        let port = default_port(key);
        let address = address.and_then(|text| Address::with_default_port(text, port).ok());
        if let Some(address) = address.filter(|address| address.host == from.host) {
            let port = if address.port == from.port { to.port } else { address.port };
            let address = Address { host: to.host.clone(), port };
            config.insert(key.to_owned(), address.to_string());
        }
    }
    Ok(())
}

/// Binds the addresses of this configuration, then stores it. If that fails, the previous ones are restored.
pub(super) async fn apply(ctx: &Context, before: &Map, local: &Map) -> Result<()> {
    if before == local {
        return Ok(());
    }
    let applied = async {
        bind(ctx, local).await?;
        ctx.local.set_config(local).await
    };
    if let Err(error) = applied.await {
        restore(ctx, before).await;
        return Err(error);
    }
    Ok(())
}

/// Restores the addresses and their configuration as far as possible.
pub(super) async fn restore(ctx: &Context, before: &Map) {
    for result in [bind(ctx, before).await, ctx.local.set_config(before).await] {
        if let Err(error) = result {
            tracing::warn!("Could not restore the previous addresses: {}", error.chain());
        }
    }
}

async fn bind(ctx: &Context, local: &Map) -> Result<()> {
    bind_all(ctx, local, None).await
}

/// Binds the addresses of this configuration, and another one.
async fn bind_all(ctx: &Context, local: &Map, other: Option<&str>) -> Result<()> {
    let configured = [HTTPS_ADDRESS, CLUSTER_ADDRESS]
        .into_iter()
        .filter_map(|key| Some((key, local.get(key)?.as_str())));
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for (key, text) in configured.chain(other.map(|other| (CLUSTER_ADDRESS, other))) {
        let address = resolve(key, text).await?;
        if !addresses.iter().any(|first| covers(*first, address)) {
            addresses.retain(|earlier| !covers(address, *earlier));
            addresses.push(address);
        }
    }
    ctx.listeners.set_addresses(&addresses).await.map_err(|error| {
        let (socket, text) = match local.get(HTTPS_ADDRESS) {
            Some(text) => ("network HTTPS", text),
            None => ("cluster HTTPS", local.get(CLUSTER_ADDRESS).unwrap_or(&error.message)),
        };
        let text = text.parse::<Address>().map_or_else(|_| text.clone(), |text| text.to_string());
        let action = format!("Cannot listen on {socket} socket {text:?}");
        Error::invalid(error.message).prefix(action)
    })?;
    bind_dns(ctx, local.get(DNS_ADDRESS)).await?;
    bind_metrics(ctx, local.get(METRICS_ADDRESS)).await
}

async fn bind_metrics(ctx: &Context, text: Option<&String>) -> Result<()> {
    let Some(text) = text else { return ctx.metrics_listeners.set_addresses(&[]).await };
    let address = resolve(METRICS_ADDRESS, text).await?;
    ctx.metrics_listeners.set_addresses(&[address]).await.map_err(|error| {
        Error::invalid(error.message)
            .prefix(format_args!("Cannot listen on metrics socket {text:?}"))
    })
}

async fn bind_dns(ctx: &Context, text: Option<&String>) -> Result<()> {
    let address = match text {
        Some(text) => Some(resolve(DNS_ADDRESS, text).await?),
        None => None,
    };
    let own = ctx.clone();
    let find = move |zone: String, client| {
        let ctx = own.clone();
        async move { zones::readable_by(&ctx, &zone, client).await }
    };
    ctx.dns().listen(address, find).await.map_err(|error| {
        let text = text.map_or("", String::as_str);
        Error::invalid(error).prefix(format_args!("Cannot listen on DNS socket {text:?}"))
    })
}

/// Whether a socket on the first address also accepts connections to the second.
fn covers(first: SocketAddr, second: SocketAddr) -> bool {
    let all = first.ip().is_unspecified() && (first.is_ipv6() || second.is_ipv4());
    first == second || (all && first.port() == second.port())
}

/// Resolves the value of a key to an address that can be bound.
async fn resolve(key: &str, text: &str) -> Result<SocketAddr> {
    let address = Address::with_default_port(text, default_port(key))
        .map_err(|invalid| Error::invalid(Invalid::new(key, text, invalid.to_string())))?;
    if address.host.is_empty() {
        return Ok(SocketAddr::new(all_addresses(), address.port));
    }

    let found = host_names::look_up(&address).await.map_err(|_| {
        let reason = format!("Couldn't resolve {:?}", address.host);
        Error::invalid(Invalid::new(key, text, reason))
    })?;
    if key == CLUSTER_ADDRESS
        && is_public_name(&address.host)
        && host_names::is_host_only(found.ip())
    {
        // The other members resolve the name to an address that this host cannot look up.
        return Ok(SocketAddr::new(all_addresses(), address.port));
    }
    Ok(found)
}

/// Returns whether a host is given by a name that other hosts can use for it.
fn is_public_name(host: &str) -> bool {
    let is_literal = host.contains(':') || host.parse::<IpAddr>().is_ok();
    let host = host.to_ascii_lowercase();
    !is_literal && !host.split(['.', '-']).any(|word| ["localhost", "loopback"].contains(&word))
}

fn default_port(key: &str) -> u16 {
    match key {
        DNS_ADDRESS => dns::PORT,
        METRICS_ADDRESS => METRICS_PORT,
        _ => PORT,
    }
}

/// Returns the wildcard address for IPv6 and IPv4, or only for IPv4 on a host without IPv6.
fn all_addresses() -> IpAddr {
    if Path::new("/proc/net/if_inet6").exists() {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_loopback_addresses_are_not_public_names() {
        assert!(is_public_name("node1") && is_public_name("node1.example"));
        for host in ["localhost", "a.Localhost", "ip6-loopback", "127.0.1.1", "fe80::1%eth0"] {
            assert!(!is_public_name(host), "{host}");
        }
    }

    #[test]
    fn a_wildcard_covers_its_port() {
        for (first, second, covered) in [
            ("[::]:8443", "10.0.0.1:8443", true),
            ("0.0.0.0:8443", "10.0.0.1:8443", true),
            ("0.0.0.0:8443", "[::1]:8443", false),
            ("[::]:8443", "10.0.0.1:8444", false),
            ("10.0.0.1:8443", "10.0.0.1:8443", true),
            ("10.0.0.1:8443", "10.0.0.2:8443", false),
        ] {
            assert_eq!(covers(first.parse().unwrap(), second.parse().unwrap()), covered);
        }
    }

    #[test]
    fn cluster_addresses_cannot_be_wildcards() {
        let choose = |core: &str, wanted: &str| {
            let local = Map::from([(HTTPS_ADDRESS.to_owned(), core.to_owned())]);
            choose(&local, wanted).map_err(|error| error.message)
        };
        assert_eq!(choose("10.0.0.1", ""), Ok("10.0.0.1:8443".to_owned()));
        assert_eq!(choose("[::]", "n1:444"), Ok("n1:444".to_owned()));
        let text =
            "cannot set 'cluster.https_address' to '[::]:8443': Wildcard addresses aren't allowed";
        assert_eq!(choose("[::]:8443", ""), Err(text.to_owned()));
        assert_eq!(choose("", ""), Err("No server address provided for this member".to_owned()));
    }

    #[tokio::test]
    async fn names_and_ports_are_resolved() {
        let all = SocketAddr::new(all_addresses(), 8443);
        assert_eq!(resolve(HTTPS_ADDRESS, ":8443").await.unwrap(), all);
        let here = resolve(HTTPS_ADDRESS, "127.0.0.1").await.unwrap();
        assert_eq!(here, "127.0.0.1:8443".parse().unwrap());
        let error = resolve(HTTPS_ADDRESS, "no such host").await.unwrap_err();
        let text = "cannot set 'core.https_address' to 'no such host': ";
        assert!(error.message.starts_with(text), "{}", error.message);
    }
}
