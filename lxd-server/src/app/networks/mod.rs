//! Networks: their rules as objects of every member, and their addresses, ACLs, forwards, load balancers and zones.

pub mod acls;
pub mod addresses;
pub mod dns;
pub mod forwards;
mod leases;
pub mod load_balancers;
pub mod rename;
pub mod state;
mod traffic;
mod tunnel;
pub mod zones;

use crate::app::everywhere::create::Requested;
use crate::app::everywhere::kind::{HostObject, ObjectKind, Rules, exists_on};
use crate::app::everywhere::reconcile::stored;
use crate::app::everywhere::update::Update;
use crate::app::everywhere::view::View;
use crate::app::instances;
use crate::app::model::errors::host_error;
use crate::app::model::users::Users;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::objects::{NETWORKS, Object};
use crate::db::tables::references;
use crate::error::{Error, Kind, Result};
use crate::jobs::{Job, Undo};
use base::failpoint::reached;
use host::network::{self, Interface, Traffic, Vlan};
use serde::{Deserialize, Serialize};
use shared_api::config::{self, Map, device};
use shared_api::name::NetworkName;
use shared_api::networks::{Network, NetworksPost};
use shared_api::paths;

/// LXD's types of networks.
const TYPES: [&str; 5] = ["bridge", "macvlan", "sriov", "ovn", "physical"];
/// The types that this server implements.
const SUPPORTED: [&str; 3] = ["bridge", "macvlan", "physical"];

/// The kind "network".
pub struct Networks;

impl ObjectKind for Networks {
    const RULES: &'static Rules = &Rules {
        tables: &NETWORKS,
        references: references::networks,
        url: paths::NETWORKS,
        internal_url: |name| paths::internal_network(name),
        is_member_specific: config::network::is_member_key,
        check: |name, kind, config| {
            config::network::validate(name, kind, config).map_err(|error| error.to_string())
        },
        noun: "network",
        short: "Network",
        kind: "type",
        missing: "Failed loading network: Network not found",
        exists: (Kind::Invalid, "The network already exists"),
        defined: "The network is already defined on member",
    };
    const DELETE: &'static str = "delete network";
    const END_CREATION: &'static str = "end creation of network";
    const REPAIRS: bool = true;
    const SHARES: bool = false;
    type Request = NetworksPost;
    type Shown = Network;

    fn validate(request: NetworksPost) -> Result<Requested> {
        let NetworksPost { mut config, description, name, kind } = request;
        let name: NetworkName = name.parse().map_err(Error::invalid)?;
        let kind = if kind.is_empty() { "bridge".to_owned() } else { kind };
        if !TYPES.contains(&kind.as_str()) {
            return Err(Error::invalid("Unknown driver"));
        }
        if !SUPPORTED.contains(&kind.as_str()) {
            let text = format!("Networks of type \"{kind}\" are not implemented");
            return Err(Error::new(Kind::NotImplemented, text));
        }
        config.retain(|_, value| !value.is_empty());
        Ok(Requested { name: name.into(), kind, description, config })
    }

    fn show(network: Object, users: &Users, view: View) -> Network {
        let (config, status) = view.show(&network);
        Network {
            config,
            status,
            locations: Some(network.locations()),
            used_by: users.get(&network.name).cloned(),
            description: network.description,
            name: network.name,
            kind: network.kind,
            managed: true,
        }
    }

    /// Returns the host's interfaces.
    async fn unmanaged(
        users: &Users,
        is_requested: impl Fn(&str) -> bool + Send,
    ) -> Result<Vec<Network>> {
        let interfaces = network::interfaces().await.map_err(|error| host_error(&error))?;
        let requested = interfaces.into_iter().filter(|interface| is_requested(&interface.name));
        let show = |Interface { name, kind }| Network {
            used_by: users.get(&name).cloned().or((kind == "loopback").then(Vec::new)),
            name,
            kind: kind.to_owned(),
            ..Network::default()
        };
        Ok(requested.map(show).collect())
    }

    /// Sets defaults, and chooses subnets for `auto`.
    async fn complete(new: &Requested) -> Result<Map> {
        if new.kind != "bridge" {
            return Ok(new.config.clone());
        }
        network::fill(new.config.clone()).await.map_err(|error| host_error(&error))
    }

    /// Chooses subnets for `auto`.
    async fn choose(mut update: Update) -> Result<Update> {
        let config = match &mut update {
            Update::Replace(config, _) => config,
            Update::Patch(patch) => &mut patch.config,
        };
        *config =
            network::choose(std::mem::take(config)).await.map_err(|error| host_error(&error))?;
        Ok(update)
    }

    /// Rejects changes of the VLAN, because running instances would lose their interfaces with the former one.
    fn check_update(before: &Object, after: &Object) -> Result<()> {
        let vlan = |network: &Object, node| Vlan::of(&network.name, &network.config_on(node));
        let changes = |node| exists_on(before, node) && vlan(before, node) != vlan(after, node);
        if before.parts.iter().any(|part| changes(part.node)) {
            let text = "The VLAN of a network (\"vlan\", \"gvrp\" and \"parent\") cannot change; create another network";
            return Err(Error::invalid(text));
        }
        Ok(())
    }

    /// Checks that the ACLs and DNS zones exist, that parents and the VXLAN ID are free, and that the targets of forwards and
    /// load balancers are in the subnets of the network.
    fn check_references(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
        acls::check_names(tx, &network.config)?;
        zones::check_names(tx, network)?;
        check_exclusive_parent(tx, network)?;
        tunnel::check_segment(tx, network)?;
        load_balancers::check_all(tx, network)?;
        forwards::check_all(tx, network)
    }

    /// Rejects names, ports and subnets that the host uses.
    async fn plan(ctx: &Context, object: &HostObject) -> Result<Map> {
        if !has_bridge(object) {
            check_parent(object).await?;
            return Ok(object.config.clone());
        }
        let network = separate(ctx, object)?;
        network::check(&network).await.map_err(|error| host_error(&error))?;
        network::check_subnets(&network).await.map_err(|error| host_error(&error))?;
        Ok(network.config)
    }

    async fn create(ctx: &Context, network: &HostObject) -> Result<()> {
        if let Some(vlan) = Vlan::of(&network.name, &network.config) {
            vlan.create().await.map_err(|error| host_error(&error))?;
            return Self::start(ctx, network).await;
        }
        if !has_bridge(network) {
            return check_parent(network).await;
        }
        let created = ctx.networks.create(&on_host(ctx, network).await?).await;
        reached("network: created");
        created.map_err(|error| host_error(&error))
    }

    async fn start(ctx: &Context, network: &HostObject) -> Result<()> {
        if let Some(vlan) = Vlan::of(&network.name, &network.config) {
            return start_vlan(&vlan, &network.kind).await.map_err(|error| host_error(&error));
        }
        match network.kind.as_str() {
            // While an instance uses the interface, the host does not have it.
            "physical" => return Ok(()),
            _ if !has_bridge(network) => return check_parent(network).await,
            _ => {}
        }
        let started = ctx.networks.start(&on_host(ctx, network).await?).await;
        if started.map_err(|error| host_error(&error))? {
            // The caller may have locked an instance.
            let (ctx, name) = (ctx.clone(), network.name.clone());
            tokio::spawn(async move { instances::apply_network(&ctx, &name).await });
        }
        // Without the address, the bridge only serves the instances of this member.
        network::check_address(&network.config).await.map_err(|error| host_error(&error))
    }

    async fn start_together(ctx: &Context) {
        let (node, before) = (ctx.node.id(), stored::<Self>(ctx).await);
        let locks: Vec<_> = before.iter().map(|one| Self::RULES.lock(&one.name)).collect();
        let _locked = ctx.jobs.lock(locks).await;
        // Networks may have been deleted or changed in the meantime.
        let mut objects = stored::<Self>(ctx).await;
        objects.retain(|one| exists_on(one, node) && before.iter().any(|old| old.name == one.name));
        let mut bridges: Vec<_> = objects.iter().map(|one| HostObject::of(one, node)).collect();
        bridges.retain(has_bridge);
        let planned: Vec<_> = bridges.iter().map(|bridge| on_host(ctx, bridge)).collect();
        let planned = futures::future::join_all(planned).await;
        let networks: Vec<_> = planned.into_iter().flatten().collect();
        if let Err(error) = ctx.networks.start_together(&networks).await {
            tracing::warn!("Starting the networks one by one: {}", host_error(&error).chain());
        }
    }

    async fn delete(ctx: &Context, network: &HostObject) -> Result<()> {
        if let Some(vlan) = Vlan::of(&network.name, &network.config) {
            return vlan.delete().await.map_err(|error| host_error(&error));
        }
        ctx.networks.delete(&separate(ctx, network)?).await.map_err(|error| host_error(&error))
    }

    async fn take_over(
        ctx: &Context,
        job: &mut Job,
        existing: HostObject,
        new: &HostObject,
    ) -> Result<()> {
        job.undo(&RestoreNetwork(existing)).await?;
        let started = Self::start(ctx, new).await;
        started.map_err(|error| Self::RULES.not_created(&new.name, error))
    }
}

/// Restores the previous keys of a network that a join has taken over.
#[derive(Serialize, Deserialize)]
pub struct RestoreNetwork(HostObject);

impl Undo for RestoreNetwork {
    const NAME: &'static str = "restore network";

    async fn undo(self, ctx: &Context) -> Result<()> {
        Networks::start(ctx, &self.0).await
    }
}

/// Returns whether a network has a bridge. The others only name an interface, their parent.
fn has_bridge(network: &HostObject) -> bool {
    ["", "bridge"].contains(&network.kind.as_str())
}

/// Checks that no other network uses the interface of one of type `physical` on any member, except with another VLAN.
fn check_exclusive_parent(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    if network.kind != "physical" {
        return Ok(());
    }
    let others = NETWORKS.list(tx)?;
    for part in &network.parts {
        let Some(parent) = device::get(&part.config, "parent") else { continue };
        let uses_it = |other: &Object| {
            let config = other.config_on(part.node);
            let vlans = network.config.get("vlan").zip(config.get("vlan"));
            other.id != network.id
                && vlans.is_none_or(|(own, other)| own == other)
                && device::get(&config, "parent") == Some(parent)
        };
        if others.iter().any(uses_it) {
            return Err(Error::invalid(format_args!(
                "Parent interface \"{parent}\" in use by another network"
            )));
        }
    }
    Ok(())
}

async fn start_vlan(vlan: &Vlan, kind: &str) -> Result<(), network::Error> {
    match vlan.create().await {
        // An instance may have the interface, and brings it up.
        Ok(()) | Err(network::Error::VlanInUse(..)) if kind == "physical" => Ok(()),
        Ok(()) => vlan.activate().await,
        failed => failed,
    }
}

async fn check_parent(network: &HostObject) -> Result<()> {
    let HostObject { name, config, .. } = network;
    let parent = device::get(config, "parent").ok_or_else(|| {
        let text = "option \"parent\": Required value";
        Error::invalid(format_args!("Invalid value for network \"{name}\" {text}"))
    })?;
    network::check_parent(parent).await.map_err(|error| host_error(&error))
}

/// Returns a network as this host has it.
async fn on_host(ctx: &Context, network: &HostObject) -> Result<network::Network> {
    let tunnel = tunnel::tunnel(ctx, network).await?;
    let traffic = traffic::traffic(ctx, network, tunnel.as_ref()).await?;
    Ok(network::Network { tunnel, traffic, ..separate(ctx, network)? })
}

/// Returns a network without its connection to other members.
pub(in crate::app) fn separate(ctx: &Context, network: &HostObject) -> Result<network::Network> {
    let HostObject { name, config, .. } = network.clone();
    let name: NetworkName = name.parse().map_err(Error::internal)?;
    let (root, traffic) = (ctx.dir.clone(), Traffic::default());
    Ok(network::Network { name, config, root, tunnel: None, traffic })
}
