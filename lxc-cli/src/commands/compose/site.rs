//! The objects that a stack already has on a server, and the surroundings that follow from them.

use std::net::Ipv4Addr;

use anyhow::{Context as _, ensure};
use compose::plan::{self, HostPaths, Role};
use compose::{Loaded, Plan, Site, names};
use shared_api::config::device::{self, get};
use shared_api::config::project::is_restricted;
use shared_api::config::restrictions::{CheckedObject, Restrictions};
use shared_api::config::usable::changed;
use shared_api::config::{Devices, Effective, Map, protect};
use shared_api::instances::{Instance, InstanceFull};
use shared_api::networks::{Network, NetworkAcl};
use shared_api::paths;
use shared_api::placement::PlacementGroup;
use shared_api::profiles::Profile;
use shared_api::projects::DEFAULT;
use shared_api::protection::Policy;
use shared_api::server::Server;
use shared_api::volumes::Volume;
use uuid::Uuid;

use super::network::{ADDRESS, own_name};
use super::paths::PathOptions;
use super::stack::Stack;

/// The value of an option that removes a setting.
const NONE: &str = "none";

/// The settings that a stack keeps until they are given again.
#[derive(clap::Args, Default)]
pub(super) struct Settings {
    /// Unused IPv4 address in the LAN of the members, which serves the ports and follows failovers; none removes it
    #[arg(long, value_name = "address")]
    address: Option<String>,
    /// Protection policy of the instances; none removes it
    #[arg(long, value_name = "policy")]
    policy: Option<String>,
    /// Storage pool of a new stack, instead of that of the default profile
    #[arg(short, long, value_name = "pool")]
    storage: Option<String>,
    #[command(flatten)]
    paths: PathOptions,
}

/// The present objects of a stack.
pub(super) struct Found {
    pub(super) instances: Vec<InstanceFull>,
    /// All custom volumes of the project.
    pub(super) volumes: Vec<Volume>,
    pub(super) group: Option<PlacementGroup>,
}

impl Found {
    pub(super) async fn read(stack: &Stack) -> anyhow::Result<Self> {
        let (instances, volumes, group) =
            tokio::try_join!(stack.instances(), stack.volumes(), stack.group())?;
        Ok(Self { instances, volumes, group })
    }

    pub(super) fn instance(&self, name: &str) -> Option<&InstanceFull> {
        self.instances.iter().find(|instance| instance.instance.name == name)
    }

    /// Returns the instances in the stack's group.
    pub(super) fn grouped(&self) -> impl Iterator<Item = &InstanceFull> {
        self.instances.iter().filter(|instance| !super::copies::is_apart(instance))
    }

    /// Returns a planned instance without the disks whose volumes are still missing.
    pub(super) fn without_missing_disks(&self, planned: &plan::Instance) -> plan::Instance {
        let mut bare = planned.clone();
        for (name, pool, volume) in device::volumes(&planned.devices) {
            if self.volume(pool, volume).is_none() {
                bare.devices.remove(name);
            }
        }
        bare
    }

    pub(super) fn volume(&self, pool: &str, name: &str) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.pool == pool && volume.name == name)
    }

    /// Returns the volumes that were created for the stack.
    pub(super) fn own_volumes(&self, stack: &Stack) -> impl Iterator<Item = &Volume> {
        self.volumes.iter().filter(|volume| stack.owns(&volume.name, &volume.config))
    }

    /// Returns a key that the instances have in common.
    pub(super) fn key(&self, key: &str) -> Option<&str> {
        // The group keeps some of them while the stack only consists of volumes.
        let kept = self.group.as_ref().filter(|_| self.instances.is_empty());
        let configs = self.instances.iter().map(|instance| &instance.instance.config);
        configs.chain(kept.map(|group| &group.config)).find_map(|config| get(config, key))
    }
}

/// Returns the surroundings for a translation without a server.
pub(super) fn unknown() -> Site {
    Site {
        pool: "POOL".to_owned(),
        network: "NETWORK".to_owned(),
        allows_proxies: true,
        allows_low_level: true,
        ..Site::default()
    }
}

/// Returns the plan for commands that only need to know that the stack can run, and its images.
pub(super) fn check(loaded: &Loaded) -> anyhow::Result<Plan> {
    // This choice accepts the most files, and reads no path outside of the stack.
    Plan::new(loaded, &Site { host_paths: Some(HostPaths::Member), ..unknown() })
}

/// Returns the surroundings of a stack.
pub(super) async fn survey(
    stack: &Stack,
    found: &Found,
    settings: &Settings,
) -> anyhow::Result<Site> {
    let project = if stack.project.is_some() { stack.client.project() } else { DEFAULT };
    let url = stack.client.in_other_project(&paths::profile(DEFAULT), Some(project), &[]);
    let profile: Profile = stack.client.get_tagged(&url).await?.value;

    let pool = pool(stack, found, settings, &profile)?;
    let prepared = prepared_network(stack, found, &profile);
    let domain = match &prepared {
        Some(network) => Some(domain(stack, network).await?),
        None => None,
    };

    let policy = chosen(settings.policy.as_deref(), found.key(protect::POLICY));
    if let Some(name) = policy {
        let found: Option<Policy> = stack.read(&paths::protection_policy(name)).await?;
        ensure!(
            found.is_some(),
            "The policy \"{name}\" does not exist; create it with lxc protect create"
        );
    }

    let config = stack
        .project
        .as_ref()
        .map(|project| &project.config)
        .filter(|config| is_restricted(config));
    let allows = |key| config.is_none_or(|config| get(config, key) == Some("allow"));
    Ok(Site {
        devices: devices(&profile, &pool),
        pool,
        network: prepared.unwrap_or_else(|| own_name(stack)),
        networks: Some(super::shared_networks::visible(stack).await?),
        ingresses: Some(super::routes::ingresses(stack).await?),
        is_restricted: config.is_some(),
        domain,
        salt: found
            .key(names::SALT)
            .map_or_else(|| Uuid::new_v4().simple().to_string(), str::to_owned),
        directories: directories(stack, found),
        host_paths: settings.paths.choose(stack, found)?,
        copy_limit: settings.paths.copy_limit,
        address: address(found, settings)?,
        policy: policy.map(str::to_owned),
        allows_proxies: allows("restricted.devices.proxy"),
        allows_low_level: allows("restricted.containers.lowlevel"),
    })
}

/// Rejects a plan that needs the name of an object which the stack has not created, or more than the project allows.
pub(super) async fn check_names(
    stack: &Stack,
    found: &Found,
    site: &Site,
    plan: &Plan,
) -> anyhow::Result<()> {
    let mut problems = Vec::new();
    let mut check = |kind: &str, name: &str, config: &Map| {
        if !stack.owns(name, config) {
            problems
                .push(format!("The {kind} \"{name}\" exists, and was not created for this stack"));
        }
    };

    if plan.instances.iter().any(|planned| found.instance(&planned.name).is_none()) {
        for instance in stack.list::<Instance>(paths::INSTANCES, "1").await? {
            if plan.instances.iter().any(|planned| planned.name == instance.name) {
                check("instance", &instance.name, &instance.config);
            }
        }
    }
    if let Some(group) = &found.group {
        check("placement group", &group.name, &group.config);
    }
    if site.network == own_name(stack) {
        let network: Option<Network> = stack.read(&paths::network(&site.network)).await?;
        network.inspect(|network| check("network", &network.name, &network.config));
        let acl: Option<NetworkAcl> = stack.read(&paths::network_acl(&site.network)).await?;
        acl.inspect(|acl| check("ACL", &acl.name, &acl.config));
    }

    let mut missing = Vec::new();
    for (name, planned) in &plan.volumes {
        match (found.volume(&site.pool, name), planned.role == Role::External) {
            (Some(volume), false) => check("volume", name, &volume.config),
            (None, true) => missing.push(format!(
                "The external volume \"{name}\" is missing in the pool {}",
                site.pool
            )),
            (None, false) => missing.extend(planned.missing.iter().map(|path| {
                format!("{} is missing, and its mount has create_host_path: false", path.display())
            })),
            (Some(_), true) => {}
        }
    }

    problems.append(&mut missing);
    problems.extend(forbidden(stack, found, plan).await?);
    ensure!(
        problems.is_empty(),
        "The stack \"{}\" does not fit into its project:\n  {}",
        stack.name,
        problems.join("\n  ")
    );
    Ok(())
}

/// Returns the new keys and devices that the project forbids. The server would only reject them one by one.
async fn forbidden(stack: &Stack, found: &Found, plan: &Plan) -> anyhow::Result<Vec<String>> {
    const ISOLATED: &str = "security.idmap.isolated";

    // The restrictions of any project apply to clients that are no administrators, and so do not see the server's keys.
    let Some(project) = stack.project.as_ref() else { return Ok(Vec::new()) };
    if !is_restricted(&project.config)
        && stack.client.get::<Server>(paths::API).await?.config.is_some()
    {
        return Ok(Vec::new());
    }

    let rules =
        Restrictions { project: &project.name, config: &project.config, logical_networks: &[] };
    let mut all = Vec::new();
    for planned in &plan.instances {
        let former = found.instance(&planned.name).map(|instance| &instance.instance);
        let (mut config, mut devices) = match former {
            Some(instance) => (
                changed(&instance.config, &planned.config),
                changed(&instance.devices, &planned.devices),
            ),
            None => (planned.config.clone(), planned.devices.clone()),
        };

        // The profile may have this key, and the server knows the networks of the project.
        config.entry(ISOLATED.to_owned()).or_insert_with(|| "true".to_owned());
        devices.retain(|_, device| get(device, "type") != Some("nic"));

        let violations =
            rules.violations(CheckedObject::Container(&planned.name), &config, &devices);
        all.extend(
            violations.iter().map(|violation| format!("{violation} ({})", violation.restriction)),
        );
    }
    Ok(all)
}

/// Returns the value of an option, or else the former one.
fn chosen<'a>(option: Option<&'a str>, former: Option<&'a str>) -> Option<&'a str> {
    option.or(former).filter(|value| *value != NONE)
}

/// Returns the local directories whose data is in volumes of the stack.
fn directories(stack: &Stack, found: &Found) -> Vec<String> {
    let own = found.own_volumes(stack);
    own.filter_map(|volume| volume.config.get(names::DIRECTORY)).cloned().collect()
}

fn address(found: &Found, settings: &Settings) -> anyhow::Result<Option<Ipv4Addr>> {
    let former = found.group.as_ref().and_then(|group| get(&group.config, ADDRESS));
    let parse = |text: &str| {
        text.parse().ok().with_context(|| format!("\"{text}\" is not an IPv4 address"))
    };
    chosen(settings.address.as_deref(), former).map(parse).transpose()
}

fn pool(
    stack: &Stack,
    found: &Found,
    settings: &Settings,
    profile: &Profile,
) -> anyhow::Result<String> {
    let of_instance =
        found.instances.first().and_then(|instance| root_pool(&instance.instance.expanded_devices));
    let own_volume = found.own_volumes(stack).next();
    let present = of_instance.or(own_volume.map(|volume| volume.pool.as_str()));

    if let (Some(present), Some(wanted)) = (present, &settings.storage) {
        ensure!(
            present == wanted,
            "The stack has its data in the pool \"{present}\"; leave out --storage"
        );
    }
    let pool = present.or(settings.storage.as_deref()).or_else(|| root_pool(&profile.devices));
    Ok(pool
        .context("The profile \"default\" has no root disk; choose a pool with --storage")?
        .to_owned())
}

fn root_pool(devices: &Devices) -> Option<&str> {
    get(device::root(devices).ok()?.1, "pool")
}

/// Returns the devices that adapt the profile: a root disk in another pool, and none for each of its NICs.
fn devices(profile: &Profile, pool: &str) -> Devices {
    let pairs = |pairs: &[(&str, &str)]| {
        Map::from_iter(pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())))
    };
    let nics = profile.devices.iter().filter(|(_, device)| get(device, "type") == Some("nic"));
    let mut devices =
        Devices::from_iter(nics.map(|(name, _)| (name.clone(), pairs(&[("type", "none")]))));

    if root_pool(&profile.devices) != Some(pool) {
        let name = device::root(&profile.devices).map_or("root", |(name, _)| name);
        devices.insert(name.to_owned(), pairs(&[("type", "disk"), ("path", "/"), ("pool", pool)]));
    }
    devices
}

/// Returns the network that an administrator has prepared in the profile. A stack keeps its network.
fn prepared_network(stack: &Stack, found: &Found, profile: &Profile) -> Option<String> {
    let present = found
        .instances
        .iter()
        .find_map(|instance| get(instance.instance.devices.get(names::NIC)?, "network"));
    let of_profile = device::networks(&profile.devices).next().map(|(_, network)| network);
    let network = present.or(of_profile.filter(|_| !stack.owns_project()))?;
    Some(network.to_owned()).filter(|network| *network != own_name(stack))
}

/// Returns the domain of the project's instances, in which their names also resolve on a shared network.
async fn domain(stack: &Stack, network: &str) -> anyhow::Result<String> {
    let network: Network = stack.client.get(&stack.url(&paths::network(network))).await?;
    let domain = Effective::network(&network.config).get("dns.domain").to_owned();

    Ok(match stack.client.project() {
        DEFAULT => domain,
        project => format!("{project}.{domain}"),
    })
}
