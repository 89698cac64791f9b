//! Networks: their rules as objects of every member, and their addresses, ACLs, forwards, load balancers and zones.

pub mod acl_log;
mod acl_users;
pub mod acls;
pub mod addresses;
pub mod allocations;
pub mod boundary;
pub mod changed;
pub mod children;
pub mod dns;
pub mod encryption;
pub mod floating;
pub mod forwards;
pub mod host_names;
pub mod instance_acls;
pub mod leases;
pub(crate) mod listeners;
pub mod load_balancers;
mod lookups;
pub mod member_keys;
pub mod ovn;
pub mod peers;
pub mod probe;
pub mod rename;
mod repeat;
pub mod scoped;
mod shared;
pub mod state;
pub mod targets;
mod traffic;
mod tunnel;
pub mod zones;

use crate::everywhere::create::Requested;
use crate::everywhere::gate;
use crate::everywhere::kind::{HostObject, ObjectKind, Rules, exists_on};
use crate::everywhere::reconcile::stored;
use crate::everywhere::update::Update;
use crate::everywhere::view::View;
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::model::links::{self, Change};
use crate::model::users::Users;
use base::failpoint::reached;
use host::network::{self, Interface, NetworkDriver, Traffic, Tunnel, Vlan};
use lookups::Lookups;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, Object, State};
use lxd_member::db::tables::references;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::tasks;
use serde::{Deserialize, Serialize};
use shared_api::config::network::LXD_TYPES;
use shared_api::config::{self, Map, device};
use shared_api::name::NetworkName;
use shared_api::networks::{Network, NetworksPost};
use shared_api::paths;

/// The kind "network".
pub struct Networks;

impl ObjectKind for Networks {
    const RULES: &'static Rules = &Rules {
        tables: &NETWORKS,
        references: references::networks,
        url: paths::NETWORKS,
        internal_url: |name| paths::internal_network(name),
        event_source: scoped::url,
        is_member_specific: config::network::is_member_key_of,
        needs_definition: |kind| network::capabilities(kind).needs_parent,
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
    type Lookups = Lookups;

    fn name(request: &NetworksPost) -> &str {
        &request.name
    }

    fn validate(request: NetworksPost) -> Result<Requested> {
        let NetworksPost { mut config, description, name, kind, mut member_config } = request;
        name_of(&name).parse::<NetworkName>().map_err(Error::invalid)?;
        let is_in_project = !Scope::of_key(&name).is_default();
        let kind = if kind.is_empty() { network::default_type(is_in_project) } else { &kind };
        let kind = driver(kind)?.name().to_owned();
        if is_in_project && !ovn::is_logical(&kind) {
            return Err(Error::invalid("Network type does not support non-default projects"));
        }
        if !member_config.is_empty() {
            scoped::require_member_keys(&kind)?;
        }
        for config in member_config.values_mut().chain([&mut config]) {
            config.retain(|_, value| !value.is_empty());
        }
        Ok(Requested { name, kind, description, config, member_config })
    }

    fn show(network: Object, users: &Users, view: View) -> Network {
        let (config, status) = view.show(&network);
        Network {
            config,
            status,
            locations: Some(network.locations()),
            used_by: users.get(&network.name).cloned(),
            description: network.description,
            name: name_of(&network.name).to_owned(),
            kind: network.kind,
            managed: true,
            project: String::new(),
        }
    }

    /// Returns the host's interfaces.
    async fn unmanaged(
        users: &Users,
        is_requested: impl Fn(&str) -> bool + Send,
    ) -> Result<Vec<Network>> {
        let interfaces = network::interfaces().await.map_err(host_error)?;
        let requested = interfaces.into_iter().filter(|interface| is_requested(&interface.name));
        let show = |Interface { name, kind }| Network {
            used_by: users.get(&name).cloned().or((kind == "loopback").then(Vec::new)),
            name,
            kind: kind.to_owned(),
            ..Network::default()
        };
        Ok(requested.map(show).collect())
    }

    /// Sets defaults, including the encryption, and chooses subnets for `auto`.
    async fn complete(ctx: &Context, new: &Requested) -> Result<Map> {
        encryption::check_new(ctx, &new.config).await?;
        let is_logical = ovn::is_logical(&new.kind);
        let reachable =
            async { if is_logical { ovn::require_reachable(ctx).await } else { Ok(()) } };
        let (config, reachable) =
            tokio::join!(driver(&new.kind)?.complete(new.config.clone()), reachable);
        let config = reachable.and(config.map_err(host_error))?;
        encryption::add_default(ctx, new, config).await
    }

    /// Chooses subnets for `auto`.
    async fn choose(ctx: &Context, name: &str, mut update: Update) -> Result<Update> {
        let config = match &mut update {
            Update::Replace(config, _) => config,
            Update::Patch(patch) => &mut patch.config,
        };
        encryption::keep_default(ctx, name, config).await?;
        encryption::check_update(ctx, name, config).await?;
        *config = network::choose(std::mem::take(config)).await.map_err(host_error)?;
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

    fn assign(tx: &mut Tx<'_>, network: &Object, former: &Map) -> Result<()> {
        match ovn::is_logical(&network.kind) && network.state != State::Pending {
            true => ovn::uplinks::assign(tx, network, former),
            false => Ok(()),
        }
    }

    async fn apply_shared(ctx: &Context, kind: &str) -> Result<()> {
        if ovn::is_logical(kind) { ovn::apply(ctx).await } else { Ok(()) }
    }

    /// Checks that the ACLs and DNS zones exist, that parents and the VXLAN ID are free, and that the targets of forwards and
    /// load balancers are in the subnets of the network.
    fn check_references(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
        acls::check_network(tx, network)?;
        zones::check_names(tx, network)?;
        scoped::check_limits(tx, network)?;
        check_exclusive_parent(tx, network)?;
        tunnel::check_segment(tx, network)?;
        match ovn::is_logical(&network.kind) {
            true => ovn::external::check_network(tx, network)?,
            false => ovn::external::check_uplink(tx, network)?,
        }
        peers::check_subnets(tx, network)?;
        load_balancers::check_all(tx, network)?;
        forwards::check_all(tx, network)
    }

    fn release_name(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
        peers::require_unused(tx, network)?;
        links::apply_to_network(tx, network, Change::Delete)
    }

    async fn plan(ctx: &Context, object: &HostObject) -> Result<Map> {
        let object = member_keys::locate(object).await?;
        let network = separate(ctx, &object)?;
        driver(&object.kind)?.check(&network).await.map_err(host_error)?;
        Ok(object.config)
    }

    async fn create(ctx: &Context, network: &HostObject) -> Result<()> {
        let planned = on_host(ctx, network, &Lookups::default()).await?;
        planned.tunnel.iter().try_for_each(tunnel::require_unique_address)?;

        let created = driver(&network.kind)?.create(ctx.networks(), &planned).await;
        reached("network: created");
        created.map_err(host_error)?;
        ovn::connect(ctx, network, ovn::Reuse::Success).await
    }

    async fn start(ctx: &Context, network: &HostObject, lookups: &Lookups) -> Result<()> {
        let driver = driver(&network.kind)?;
        let planned = on_host(ctx, network, lookups).await?;
        let started = driver.start(ctx.networks(), &planned).await;
        if started.map_err(host_error)? {
            changed::add(ctx, &network.name);
            // The network may have got its first DNS server.
            ctx.tasks.wake(tasks::DNS_NAMES);
        }
        boundary::follow_network(ctx, &network.name).await?;
        ovn::connect(ctx, network, ovn::Reuse::AlsoRecentFailure).await?;
        driver.check_connection(&planned).await.map_err(host_error)
    }

    async fn disturbances(ctx: &Context) -> u64 {
        ctx.networks().changes().await + repeat::count(ctx)
    }

    async fn start_together(ctx: &Context) {
        let node = ctx.node.id();
        let before = stored::<Self>(ctx).await;
        let locks: Vec<_> = before.iter().map(|network| Self::RULES.lock(&network.name)).collect();
        let _locked = ctx.jobs.lock(locks).await;
        let Ok(_permit) = gate::enter(ctx).await else { return };
        // Networks may have been deleted or changed in the meantime.
        let mut objects = stored::<Self>(ctx).await;
        objects.retain(|object| {
            exists_on(object, node) && before.iter().any(|old| old.name == object.name)
        });
        let objects: Vec<_> = objects.iter().map(|object| HostObject::of(object, node)).collect();
        let lookups = &Lookups::default();
        for driver in network::DRIVERS {
            let own = objects.iter().filter(|object| object.kind == driver.name());
            let planned: Vec<_> = own.map(|network| on_host(ctx, network, lookups)).collect();
            let planned = futures::future::join_all(planned).await;
            let networks: Vec<_> = planned.into_iter().flatten().collect();
            if let Err(error) = driver.start_together(ctx.networks(), &networks).await {
                tracing::warn!("Starting the networks one by one: {}", host_error(&error).chain());
            }
        }
    }

    async fn delete(ctx: &Context, network: &HostObject) -> Result<()> {
        ovn::disconnect(ctx, network).await?;
        let driver = driver(&network.kind)?;
        let network = separate(ctx, network)?;
        driver.delete(ctx.networks(), &network).await.map_err(host_error)
    }

    async fn follow_record(ctx: &Context, name: &str) -> Result<()> {
        boundary::follow_network(ctx, name).await
    }

    async fn check_take_over(new: &HostObject) -> Result<()> {
        encryption::check_here(&new.config).await?;
        member_keys::locate(new).await.map(drop)
    }

    async fn take_over(
        ctx: &Context,
        job: &mut Job,
        existing: HostObject,
        new: &HostObject,
    ) -> Result<()> {
        job.undo(&RestoreNetwork(existing)).await?;
        let started = Self::start(ctx, new, &Lookups::default()).await;
        started.map_err(|error| Self::RULES.not_created(&new.name, error))
    }
}

/// Restores the previous keys of a network that a join has taken over.
#[derive(Serialize, Deserialize)]
pub struct RestoreNetwork(HostObject);

impl Undo for RestoreNetwork {
    const NAME: &'static str = "restore network";

    async fn undo(self, ctx: &Context) -> Result<()> {
        Networks::start(ctx, &self.0, &Lookups::default()).await
    }
}

/// Returns the driver of a type of network.
fn driver(kind: &str) -> Result<&'static dyn NetworkDriver> {
    network::driver(kind).ok_or_else(|| match LXD_TYPES.contains(&kind) {
        true => {
            let text = format!("Networks of type \"{kind}\" are not implemented");
            Error::new(Kind::NotImplemented, text)
        }
        false => Error::invalid("Unknown driver"),
    })
}

/// Checks that no other network uses a parent that instances take from the host, except with another VLAN.
fn check_exclusive_parent(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    if !network::capabilities(&network.kind).takes_parent {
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

/// Returns a network as this host has it.
async fn on_host(
    ctx: &Context,
    network: &HostObject,
    lookups: &Lookups,
) -> Result<network::Network> {
    let network = &member_keys::publish(ctx, network).await?;
    let separate = separate(ctx, network)?;
    let tunnel =
        tunnel::tunnel(ctx, network, Tunnel::chosen_address(&separate.config), lookups).await?;
    let traffic = traffic::traffic(ctx, network, tunnel.as_ref(), lookups).await?;
    if !config::tunnel::names(&separate.config).is_empty() {
        // The failure of an external tunnel is only logged.
        repeat::request(ctx);
    }
    Ok(network::Network { tunnel, traffic, ..separate })
}

/// Returns a network without its connection to other members.
pub(crate) fn separate(ctx: &Context, network: &HostObject) -> Result<network::Network> {
    let HostObject { name, kind, config } = network.clone();
    let config = driver(&kind)?.effective(config);
    let name: NetworkName = name_of(&name).parse().map_err(Error::internal)?;
    let root = ctx.dir.clone();
    let traffic = Traffic::default();
    Ok(network::Network { name, config, root, tunnel: None, traffic })
}
