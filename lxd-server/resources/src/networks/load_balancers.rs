//! Load balancers, which distribute connections to an address over instances. In a bridge, every member does that and
//! checks the instances.

use super::children::{Child, Place};
use super::floating::{self, Floating};
use super::listeners::{self, apply_or_restore, check_reachable, find_network, overlap};
use super::ovn::is_logical;
use crate::model::edit::Edit;
use crate::model::host_parts::OnHost;
use futures::FutureExt;
use host::network::checked_ports;
use lxd_member::context::Context;
use lxd_member::db::tables::load_balancers::{self as balancers, StoredBalancer};
use lxd_member::db::tables::objects::Object;
use lxd_member::db::tables::{floating_addresses, members, network_forwards as forwards};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::tasks::Task;
use serde::Deserialize;
use shared_api::config::load_balancer::validate;
use shared_api::config::{self, Map};
use shared_api::load_balancers::{
    NetworkLoadBalancer, NetworkLoadBalancerBackend, NetworkLoadBalancerPort,
    NetworkLoadBalancerPut, NetworkLoadBalancerState, NetworkLoadBalancerStateBackendHealth,
    NetworkLoadBalancerStateBackendHealthPort, NetworkLoadBalancersPost,
};
use shared_api::paths;
use std::net::IpAddr;
use std::time::Duration;

/// The task that starts the health checks of backends that are due.
pub struct HealthChecks;

impl Task<Context> for HealthChecks {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        ctx.networks().check_backends().await;
        Ok(())
    }
}

/// A change of some fields of a load balancer. Omitted fields are kept, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    description: Option<String>,
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
    backends: Option<Vec<NetworkLoadBalancerBackend>>,
    ports: Option<Vec<NetworkLoadBalancerPort>>,
}

impl Child for NetworkLoadBalancer {
    const ENTITY: &'static str = "network-load-balancer";
    type Post = NetworkLoadBalancersPost;
    type Put = NetworkLoadBalancerPut;
    type Patch = Patch;

    fn path(network: &str, name: &str) -> String {
        paths::network_load_balancer(network, name)
    }

    fn name(&self) -> &str {
        &self.listen_address
    }

    async fn list(ctx: &Context, network: &str) -> Result<Vec<Self>> {
        Ok(stored(ctx, network).await?.into_iter().map(|stored| stored.balancer).collect())
    }

    async fn get(ctx: &Context, Place { network, name, .. }: Place<'_>) -> Result<Self> {
        let read = ctx.db.read(|tx| {
            let network = find(tx, network)?;
            find_balancer(tx, &network, name)
        });
        Ok(read.await?.balancer)
    }

    async fn add(
        ctx: &Context,
        network: &str,
        _: Option<&str>,
        request: NetworkLoadBalancersPost,
    ) -> Result<String> {
        let failed = |error: Error| error.prefix("Failed creating load balancer");
        let NetworkLoadBalancersPost { description, config, backends, ports, listen_address } =
            request;
        let id = new_id();
        let new = &NetworkLoadBalancerPut { description, config, backends, ports };
        let plan = |tx: &mut Tx<'_>| {
            let found = find(tx, network)?;
            check_new(tx, &found, &listen_address, new).map_err(failed)
        };

        let assignment = admit(ctx, network, &plan).await.map_err(failed)?;
        let created = ctx.db.write("create", |tx| {
            let stored = plan(tx)?;
            let new = StoredBalancer { id, ..stored };
            listeners::store(tx, new.network, assignment, |tx| balancers::save(tx, &new))?;
            Ok(id)
        });
        let id = created.await?;
        apply_or_restore(ctx, network, |tx| balancers::delete(tx, id)).await.map_err(failed)?;
        if !parse(&listen_address)?.is_unspecified() {
            return Ok(listen_address);
        }
        let own = stored(ctx, network).await?.into_iter().find(|stored| stored.id == id);
        own.map(|stored| stored.balancer.listen_address).ok_or_else(not_found)
    }

    async fn change(
        ctx: &Context,
        Place { network, name, .. }: Place<'_>,
        unchanged: impl Fn(&Self) -> Result<()> + Send + Sync,
        edit: Edit<NetworkLoadBalancerPut, Patch>,
    ) -> Result<()> {
        let failed = |error: Error| error.prefix("Failed updating load balancer");
        let plan = |tx: &mut Tx<'_>| {
            let found = find(tx, network)?;
            let former = find_balancer(tx, &found, name).map_err(failed)?;
            unchanged(&former.balancer)?;
            let new = edit.apply(former.balancer.clone(), merge);
            let listen = parse(&former.balancer.listen_address)?;
            let balancer = check(tx, &found, listen, &new).map_err(failed)?;
            Ok(StoredBalancer { balancer, ..former })
        };

        let assignment = admit(ctx, network, &plan).await.map_err(failed)?;
        let changed = ctx.db.write("change", |tx| {
            let new = plan(tx)?;
            let former = balancers::by_address(tx, &new.balancer.listen_address)?;

            listeners::store(tx, new.network, assignment, |tx| balancers::save(tx, &new))?;
            former.ok_or_else(not_found)
        });
        let former = changed.await?;
        apply_or_restore(ctx, network, |tx| balancers::save(tx, &former)).await.map_err(failed)
    }

    async fn remove(ctx: &Context, Place { network, name, .. }: Place<'_>) -> Result<()> {
        let failed = |error: Error| error.prefix("Failed deleting load balancer");
        let deleted = ctx.db.write("delete", |tx| {
            let found = find(tx, network)?;
            let former = find_balancer(tx, &found, name).map_err(failed)?;
            balancers::delete(tx, former.id)?;
            Ok(former)
        });
        let former = deleted.await?;
        apply_or_restore(ctx, network, |tx| balancers::save(tx, &former)).await.map_err(failed)
    }
}

/// Returns the results of this member's health checks.
pub async fn state(
    ctx: &Context,
    network: &str,
    address: &str,
) -> Result<NetworkLoadBalancerState> {
    let balancer =
        NetworkLoadBalancer::get(ctx, Place { network, name: address, target: None }).await?;
    let offline = ctx.networks().offline_backends(network).await;
    let mut state = NetworkLoadBalancerState::default();
    for (name, port) in checked_ports(&balancer) {
        let new = || NetworkLoadBalancerStateBackendHealth {
            address: port.backend.ip().to_string(),
            ports: Vec::new(),
        };
        let backend = state.backend_health.entry(name.to_owned()).or_insert_with(new);
        backend.ports.push(NetworkLoadBalancerStateBackendHealthPort {
            protocol: "tcp".to_owned(),
            port: port.backend.port(),
            status: if offline.contains(&port) { "offline" } else { "online" }.to_owned(),
        });
    }
    Ok(state)
}

/// Checks all load balancers of a network whose configuration has changed.
pub fn check_all(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    for StoredBalancer { balancer, .. } in balancers::list(tx, network.id)? {
        let listen = balancer.listen_address.clone();
        let checked = validate(parse(&listen)?, &balancer.into(), &network.config);
        checked.map_err(|error| {
            let action = "Failed validating load balancer for listen address";
            Error::invalid(error).prefix(format_args!("{action} \"{listen}\""))
        })?;
    }
    Ok(())
}

async fn stored(ctx: &Context, network: &str) -> Result<Vec<StoredBalancer>> {
    let read = ctx.db.read(|tx| {
        let network = find(tx, network)?;
        balancers::list(tx, network.id)
    });
    read.await
}

fn merge(mut present: NetworkLoadBalancer, patch: Patch) -> NetworkLoadBalancerPut {
    present.config.extend(patch.config);
    NetworkLoadBalancerPut {
        description: patch.description.unwrap_or(present.description),
        config: present.config,
        backends: patch.backends.unwrap_or(present.backends),
        ports: patch.ports.unwrap_or(present.ports),
    }
}

/// Checks the floating address of a planned load balancer on the hosts, and returns its first assignment.
async fn admit(
    ctx: &Context,
    network: &str,
    plan: &(dyn Fn(&mut Tx<'_>) -> Result<StoredBalancer> + Sync),
) -> Result<Option<floating_addresses::Assignment>> {
    let planned =
        |tx: &mut Tx<'_>| Ok(Floating::of_balancer(&find(tx, network)?, &plan(tx)?.balancer));
    floating::admit(ctx, &planned).boxed().await
}

/// Returns a checked new load balancer, still without an id. Its address must be unused on all members.
fn check_new(
    tx: &mut Tx<'_>,
    network: &Object,
    listen: &str,
    new: &NetworkLoadBalancerPut,
) -> Result<StoredBalancer> {
    let listen = listeners::choose(tx, network, parse(listen)?)?;
    let balancer = check(tx, network, listen, new)?;
    let address = &balancer.listen_address;
    let other = balancers::by_address(tx, address)?;
    if other.as_ref().is_some_and(|other| other.network == network.id) {
        return Err(Error::conflict("A load balancer for that listen address already exists"));
    }
    if other.is_some() || !forwards::by_address(tx, address)?.is_empty() {
        return Err(overlap("Load balancer", listen));
    }
    Ok(StoredBalancer { id: 0, network: network.id, balancer })
}

/// Checks a new or changed load balancer, and removes keys with empty values. The members must stay reachable for each
/// other.
fn check(
    tx: &mut Tx<'_>,
    network: &Object,
    listen: IpAddr,
    new: &NetworkLoadBalancerPut,
) -> Result<NetworkLoadBalancer> {
    validate(listen, new, &network.config).map_err(Error::invalid)?;
    floating::check(tx, network, listen, &new.config)?;
    let sizes = new.ports.iter().map(|port| (&port.listen_port[..], port.target_backend.len()));
    listeners::check_size(network, sizes)?;
    let ports = new.ports.iter().map(|port| (&port.protocol[..], &port.listen_port[..]));
    listeners::check_ingresses(tx, listen, &ports)?;
    for member in members::list(tx)? {
        check_reachable(&member, listen, ports.clone())?;
    }
    let NetworkLoadBalancerPut { description, mut config, backends, ports } = new.clone();
    config.retain(|_, value| !value.is_empty());
    let checks = config.keys().find(|key| key.starts_with("healthcheck"));
    if let Some(key) = checks.filter(|_| is_logical(&network.kind)) {
        let text = format_args!("Option \"{key}\" is not supported in OVN networks");
        return Err(Error::invalid(text));
    }
    let listen_address = listen.to_string();
    let location = String::new();
    Ok(NetworkLoadBalancer { description, config, backends, ports, listen_address, location })
}

fn find(tx: &mut Tx<'_>, network: &str) -> Result<Object> {
    find_network(tx, network, "load balancers")
}

fn find_balancer(tx: &mut Tx<'_>, network: &Object, address: &str) -> Result<StoredBalancer> {
    let address = address.parse().map_or(address.to_owned(), |ip: IpAddr| ip.to_string());
    let found = balancers::by_address(tx, &address)?;
    let found = found.filter(|stored| stored.network == network.id);
    found.ok_or_else(not_found)
}

fn not_found() -> Error {
    Error::not_found("Network load balancer not found")
}

fn parse(listen: &str) -> Result<IpAddr> {
    listeners::parse_listen("load balancer", listen)
}
