//! Arguments that change the configuration of a new instance.

use anyhow::{Context as _, anyhow, bail};
use shared_api::config::{Devices, Map};
use shared_api::instances::InstancePut;
use shared_api::networks::Network;
use shared_api::profiles::Profile;
use shared_api::storage::Pool;
use shared_api::{paths, projects};

use crate::client::{Client, is_forbidden};
use crate::pairs;

#[derive(clap::Args)]
pub(super) struct Overrides {
    /// Configuration key of the new instance (repeatable)
    #[arg(short, long, value_name = "key=value")]
    pub(super) config: Vec<String>,
    /// Option of a device, which is added to the profiles' options (repeatable)
    #[arg(short, long, value_name = "device,key=value")]
    pub(super) device: Vec<String>,
    /// Delete the instance when it stops
    #[arg(short, long)]
    pub(super) ephemeral: bool,
    /// Do not apply any profile
    #[arg(long)]
    pub(super) no_profiles: bool,
    /// Profile to apply, instead of `default` (repeatable)
    #[arg(short, long, value_name = "profile")]
    pub(super) profile: Vec<String>,
    /// Storage pool of the root disk
    #[arg(short, long, value_name = "pool")]
    pub(super) storage: Option<String>,
}

impl Overrides {
    /// Applies the arguments to a configuration. `network` is the network of the interface eth0.
    pub(super) async fn apply(
        &self,
        client: &Client,
        network: Option<&str>,
        mut instance: InstancePut,
    ) -> anyhow::Result<InstancePut> {
        let invalid = |pair: &str| format!("Bad key=value pair: {pair}");
        instance.config.extend(pairs::parse(&self.config, invalid)?);
        instance.ephemeral |= self.ephemeral;
        if !self.profile.is_empty() {
            instance.profiles = Some(self.profile.clone());
        } else if self.no_profiles {
            instance.profiles = Some(Vec::new());
        }
        if let Some(network) = network {
            instance.devices.insert("eth0".to_owned(), nic(client, network).await?);
        }
        if let Some(pool) = &self.storage {
            let found = client.get::<Pool>(&paths::storage_pool(pool)).await;
            found.map_err(|error| anyhow!("Failed loading storage pool \"{pool}\": {error}"))?;
            let is_root = |options: &Map| options.get("path").is_some_and(|path| path == "/");
            let root = instance.devices.iter().find(|(_, options)| is_root(options));
            let root = root.map_or("root", |(name, _)| name).to_owned();
            let options = device(&[("type", "disk"), ("path", "/"), ("pool", pool)]);
            instance.devices.entry(root).or_default().extend(options);
        }
        let profiles = instance.profiles.clone();
        override_devices(client, &self.device, profiles, &mut instance.devices).await?;
        Ok(instance)
    }
}

fn device(options: &[(&str, &str)]) -> Map {
    options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// Returns the interface eth0 in a network, which may also be an interface of the host.
async fn nic(client: &Client, network: &str) -> anyhow::Result<Map> {
    let path = client.in_project(&paths::network(network), &[]);
    let found: Network = match client.get(&path).await {
        // A user may be allowed to use a network without viewing it, which the server decides.
        Err(error) if is_forbidden(&error) => Network { managed: true, ..Network::default() },
        found => found.map_err(|error| anyhow!("Failed loading network \"{network}\": {error}"))?,
    };

    let mut nic = device(&[("type", "nic"), ("name", "eth0")]);
    nic.extend(match (found.managed, found.kind.as_str()) {
        (true, _) => device(&[("network", network)]),
        (false, "bridge") => device(&[("nictype", "bridged"), ("parent", network)]),
        (false, _) => device(&[("nictype", "macvlan"), ("parent", network)]),
    });
    Ok(nic)
}

/// Applies the options of `--device`. Devices that are only in the profiles are copied first.
pub(super) async fn override_devices(
    client: &Client,
    options: &[String],
    profiles: Option<Vec<String>>,
    devices: &mut Devices,
) -> anyhow::Result<()> {
    let mut inherited: Option<Devices> = None;
    for option in options {
        let parts =
            option.split_once(',').and_then(|(name, pair)| Some((name, pair.split_once('=')?)));
        let Some((name, (key, value))) = parts else {
            bail!("Bad device override syntax, expecting <device>,<key>=<value>: {option}");
        };
        if !devices.contains_key(name) {
            let inherited = match &inherited {
                Some(inherited) => inherited,
                None => inherited.insert(profile_devices(client, profiles.as_deref()).await?),
            };
            let device = inherited.get(name).with_context(|| {
                format!(
                    "Cannot override config for device \"{name}\": Device not found in profile devices"
                )
            })?;
            devices.insert(name.to_owned(), device.clone());
        }
        let device = devices.entry(name.to_owned()).or_default();
        if (key, value) == ("type", "none") {
            device.clear();
        }
        device.insert(key.to_owned(), value.to_owned());
    }
    Ok(())
}

/// Returns the devices of these profiles, or of the default profile.
async fn profile_devices(client: &Client, profiles: Option<&[String]>) -> anyhow::Result<Devices> {
    let default = [projects::DEFAULT.to_owned()];
    let mut devices = Devices::new();
    for name in profiles.unwrap_or(&default) {
        let path = client.in_project(&paths::profile(name), &[]);
        let profile = client.get::<Profile>(&path).await;
        let profile =
            profile.map_err(|error| anyhow!("Failed loading profile \"{name}\": {error}"));
        devices.extend(profile?.devices);
    }
    Ok(devices)
}
