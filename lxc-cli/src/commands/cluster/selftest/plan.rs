//! The members, storage pools, network and image of a self-test. Planning changes nothing.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::join_all;
use serde::Serialize;
use shared_api::backups::Target;
use shared_api::cluster::Member;
use shared_api::config::pool::{self, Capabilities};
use shared_api::config::{Map, device};
use shared_api::images::Image;
use shared_api::ingress::Ingress;
use shared_api::instances::InstanceKind;
use shared_api::networks::Network;
use shared_api::paths;
use shared_api::profiles::Profile;
use shared_api::server::{Environment, Server};
use shared_api::storage::Pool;
use tokio::time::timeout;

use super::{Arguments, map};
use crate::client::Client;
use crate::commands::image::catalog;
use crate::context::Context;
use crate::remote::Resource;

/// The image for a cluster that has no suitable one.
const FALLBACK_IMAGE: &str = "images:debian/12";
/// The time in which a member has to describe itself.
const RESPONSE_LIMIT: Duration = Duration::from_secs(30);
/// The keys that are copied from the profile's NIC. Others, such as addresses, could collide with its instances.
const NIC_KEYS: [&str; 6] = ["type", "network", "nictype", "parent", "vlan", "mtu"];
/// The types of networks and NICs that take no interface away from the host.
const SHARED_TYPES: [&str; 4] = ["bridge", "bridged", "macvlan", "ovn"];

pub(super) struct Plan {
    /// The remote that is tested.
    pub(super) remote: String,
    pub(super) is_clustered: bool,
    pub(super) kind: InstanceKind,
    pub(super) hosts: Vec<Host>,
    pub(super) pools: Vec<Storage>,
    pub(super) image: Origin,
    pub(super) nic: Option<Nic>,
    pub(super) backup_target: Option<String>,
    pub(super) floating_address: Option<IpAddr>,
    pub(super) ingresses: Vec<Ingress>,
}

/// A member, or the standalone server.
#[derive(Clone, Serialize)]
pub(super) struct Host {
    pub(super) name: String,
    pub(super) state: State,
    /// The reason why it is offline.
    #[serde(skip)]
    pub(super) problem: String,
    #[serde(flatten)]
    pub(super) software: Software,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    Online,
    Witness,
    Evacuated,
    Offline,
}

/// The facts about a host that a bug report needs. They are empty if it is offline.
#[derive(Clone, Default, Serialize)]
pub(super) struct Software {
    version: String,
    commit: String,
    os: String,
    kernel: String,
    pub(super) architecture: String,
    pub(super) instance_types: Vec<String>,
    driver: String,
    driver_version: String,
    storage: String,
    storage_version: String,
}

/// A storage pool.
#[derive(Clone, Serialize)]
pub(super) struct Storage {
    pub(super) name: String,
    pub(super) driver: String,
}

/// The place of the image.
pub(super) enum Origin {
    /// An image of the project `default`.
    Stored(Box<Image>),
    /// An image that is downloaded into the temporary project.
    Remote(Resource),
}

/// The NIC of the instances.
pub(super) struct Nic {
    pub(super) device: Map,
    /// Its network, if that is a managed one.
    pub(super) network: Option<Network>,
}

impl Plan {
    /// Reads the cluster with a client of the project `default`, and rejects invalid arguments.
    pub(super) async fn new(
        ctx: &Context,
        client: &Client,
        arguments: &Arguments,
    ) -> anyhow::Result<Self> {
        let remote = ctx.resource(arguments.remote.as_deref().unwrap_or_default())?.remote;
        let kind =
            if arguments.vm { InstanceKind::VirtualMachine } else { InstanceKind::Container };

        if let Some(name) = &arguments.backup_target {
            client.get::<Target>(&paths::of_target(paths::BACKUP_TARGET, name)).await?;
        }

        let nic = nic(client, arguments.network.as_deref()).await?;
        let is_managed = nic.as_ref().is_some_and(|nic| nic.network.is_some());
        ensure!(
            is_managed || arguments.floating_address.is_none(),
            "--floating-address needs a managed network; choose one with --network"
        );

        let server: Server = client.get(paths::API).await?;
        let is_clustered = server.environment.server_clustered;
        let hosts = hosts(client, server.environment).await?;
        let pools = pools(client).await?;

        let image = match &arguments.image {
            Some(name) => named_image(ctx, client, &remote, name, kind).await?,
            None => default_image(ctx, client, &hosts, kind).await?,
        };

        let backup_target = arguments.backup_target.clone();
        let floating_address = arguments.floating_address;
        Ok(Self {
            remote,
            is_clustered,
            kind,
            hosts,
            pools,
            image,
            nic,
            backup_target,
            floating_address,
            ingresses: ingresses(client).await?,
        })
    }

    /// Returns the hosts that get instances.
    pub(super) fn online(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| host.state == State::Online)
    }

    /// Returns whether another member is meant to run instances, even if it is unavailable now.
    pub(super) fn has_peers(&self) -> bool {
        self.hosts.iter().filter(|host| host.state != State::Witness).count() > 1
    }

    pub(super) fn network(&self) -> Option<&Network> {
        self.nic.as_ref()?.network.as_ref()
    }

    /// Returns the query that selects a member.
    pub(super) fn target<'a>(&self, member: &'a str) -> Vec<(&'static str, &'a str)> {
        Vec::from_iter(self.is_clustered.then_some(("target", member)))
    }
}

impl Storage {
    pub(super) fn capabilities(&self) -> Capabilities {
        pool::capabilities(&self.driver)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Remote(Resource { remote, name }) => write!(formatter, "{remote}:{name}"),
            Self::Stored(image) => formatter
                .write_str(image.properties.get("description").unwrap_or(&image.fingerprint)),
        }
    }
}

impl From<Environment> for Software {
    fn from(environment: Environment) -> Self {
        Self {
            version: environment.server_release,
            commit: environment.server_commit,
            os: format!("{} {}", environment.os_name, environment.os_version),
            kernel: environment.kernel_version,
            architecture: environment.kernel_architecture,
            instance_types: environment.instance_types,
            driver: environment.driver,
            driver_version: environment.driver_version,
            storage: environment.storage,
            storage_version: environment.storage_version,
        }
    }
}

/// Returns all ingresses.
pub(super) async fn ingresses(client: &Client) -> anyhow::Result<Vec<Ingress>> {
    client.get(&in_full(paths::INGRESSES)).await
}

async fn hosts(client: &Client, server: Environment) -> anyhow::Result<Vec<Host>> {
    if !server.server_clustered {
        let name = server.server_name.clone();
        let software = server.into();
        return Ok(vec![Host { name, state: State::Online, problem: String::new(), software }]);
    }

    let mut members: Vec<Member> = client.get(&in_full(paths::CLUSTER_MEMBERS)).await?;
    members.sort_by(|member, other| member.server_name.cmp(&other.server_name));
    Ok(join_all(members.iter().map(|member| host(client, member))).await)
}

async fn host(client: &Client, member: &Member) -> Host {
    let software = software(client, member).await;
    let state = match &software {
        _ if member.status == "Evacuated" => State::Evacuated,
        Err(_) => State::Offline,
        Ok(_) if member.is_witness() => State::Witness,
        Ok(_) => State::Online,
    };

    let problem = software.as_ref().err().map(ToString::to_string).unwrap_or_default();
    Host {
        name: member.server_name.clone(),
        state,
        problem,
        software: software.unwrap_or_default(),
    }
}

async fn software(client: &Client, member: &Member) -> anyhow::Result<Software> {
    ensure!(["Online", "Evacuated"].contains(&member.status.as_str()), "{}", member.message);

    let path = paths::with_query(paths::API, &[("target", &member.server_name)]);
    let server = timeout(RESPONSE_LIMIT, client.get::<Server>(&path)).await;
    Ok(server.context("The member does not respond")??.environment.into())
}

async fn pools(client: &Client) -> anyhow::Result<Vec<Storage>> {
    let pools: Vec<Pool> = client.get(&in_full(paths::STORAGE_POOLS)).await?;
    let pools =
        Vec::from_iter(pools.into_iter().map(|Pool { name, driver, .. }| Storage { name, driver }));

    ensure!(
        pools.iter().any(|pool| pool.capabilities().holds_instances),
        "The server has no storage pool for instances; create one with \"lxd init\" or \"lxc storage create\""
    );
    Ok(pools)
}

/// Returns a NIC in the requested network, or else one like that of the profile `default`.
async fn nic(client: &Client, requested: Option<&str>) -> anyhow::Result<Option<Nic>> {
    let device = match requested {
        Some(name) => Some(map([("type", "nic"), ("network", name)])),
        None => {
            let profile: Profile = client.get(&paths::profile("default")).await?;
            profile.devices.into_values().find(|device| device::get(device, "type") == Some("nic"))
        }
    };
    let Some(mut device) = device else { return Ok(None) };
    device.retain(|key, _| NIC_KEYS.contains(&key.as_str()));

    let name = device::get(&device, "network").or(device::get(&device, "parent"));
    let networks: Vec<Network> = client.get(&in_full(paths::NETWORKS)).await?;
    let network =
        networks.into_iter().find(|network| network.managed && Some(network.name.as_str()) == name);

    let kind =
        device::get(&device, "nictype").or(network.as_ref().map(|network| network.kind.as_str()));
    match requested {
        _ if kind.is_some_and(|kind| SHARED_TYPES.contains(&kind)) => {
            Ok(Some(Nic { device, network }))
        }
        Some(name) => {
            bail!("\"{name}\" is not a managed network of the type bridge, macvlan or ovn")
        }
        None => Ok(None),
    }
}

/// Finds the image of `--image`. A name without a remote belongs to the tested one.
async fn named_image(
    ctx: &Context,
    client: &Client,
    remote: &str,
    name: &str,
    kind: InstanceKind,
) -> anyhow::Result<Origin> {
    let image = Resource::parse(name, remote);
    if image.remote != remote {
        ctx.remote(&image.remote)?;
        return Ok(Origin::Remote(image));
    }

    let stored = catalog::look_up_kind(client, image.name_of("image")?, Some(kind)).await?;
    Ok(Origin::Stored(Box::new(stored)))
}

/// Chooses an image of an image server, because an imported or published one could start the user's services.
async fn default_image(
    ctx: &Context,
    client: &Client,
    hosts: &[Host],
    kind: InstanceKind,
) -> anyhow::Result<Origin> {
    let is_suitable = |image: &Image| {
        let mut online = hosts.iter().filter(|host| host.state == State::Online);

        image.kind == kind.name()
            && image.update_source.as_ref().is_some_and(|source| source.protocol == "simplestreams")
            && online.all(|host| host.software.architecture == image.architecture)
    };

    let images: Vec<Image> = client.get(&in_full(paths::IMAGES)).await?;
    Ok(match images.into_iter().filter(is_suitable).min_by_key(|image| image.size) {
        Some(image) => Origin::Stored(Box::new(image)),
        None => Origin::Remote(ctx.resource(FALLBACK_IMAGE)?),
    })
}

fn in_full(collection: &str) -> String {
    paths::with_query(collection, &[("recursion", "1")])
}
