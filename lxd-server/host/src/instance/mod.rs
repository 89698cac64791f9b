//! Instances on this host: turns their configuration and devices into containers, and starts programs in them.

mod console;
mod devices;
mod files;
pub mod host_names;
mod ids;
mod limits;
pub mod metadata;
mod program;
mod proxies;
pub mod render;
mod rules;
mod running;
mod templates;
mod trial;

pub use console::{Consoles, open_console};
pub use containers::{
    Container, Counters, DiskStatistics, Exec, FileError, FileInfo, FileKind, FileRequest,
    FileSystem, FileTree, Interface, NewFile, Running, Statistics, Target, Usage,
    container_of_peer, end_of, no_apparmor,
};
pub use files::{Files, Session, Sftp, tree};
pub(super) use ids::unshift;
pub use metadata::{defer_templates, pending as pending_templates};
pub use program::{Exit, Program as Command, Remote, Streams};
pub use running::{RunningContainer, running_containers};
pub use templates::apply as apply_templates;
pub use trial::check;

use base::id::InstanceId;
use containers::{IdKind, Setting, Spec};
use shared_api::config::{Devices, Map, is_true};
use std::io;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use crate::network::{InstanceRules, Lease};
use crate::programs::{self, Failed, Program};
use crate::storage::open_to_instance;
use base::limits::START_TIMEOUT;

/// The directory of the guest API's socket in the daemon's directory.
pub const GUEST_API: &str = "devlxd";

/// An instance with the configuration and devices of its profiles.
#[derive(Clone, Debug)]
pub struct Instance {
    pub id: InstanceId,
    pub name: String,
    pub architecture: &'static str,
    pub ephemeral: bool,
    /// The directory of its volume, which contains `rootfs`.
    pub volume: PathBuf,
    pub config: Map,
    pub devices: Devices,
}

impl Instance {
    /// Returns the firewall rules for its interfaces and proxies.
    pub fn rules(&self) -> Result<InstanceRules, Error> {
        rules::of(self)
    }

    /// Returns the names and fixed addresses of its network interfaces on bridges.
    pub fn leases(&self) -> Result<Vec<Lease>, Error> {
        devices::leases(self)
    }
}

/// An error while starting or stopping a container.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The instance has no root file system, because it was created without an image.
    #[error("Failed to handle idmapped storage: No such file or directory: {0:?}")]
    NoRoot(PathBuf),
    /// A device cannot be attached.
    #[error("Failed to start device {name:?}: {reason}")]
    Device { name: String, reason: String },
    /// A key or its value cannot be passed to liblxc. Earlier releases have stored such keys.
    #[error("Invalid configuration key {key:?}: {reason}")]
    Key { key: String, reason: &'static str },
    /// A template of the image cannot be applied.
    #[error("Failed to create {path:?} from its template: {reason}")]
    Template { path: String, reason: String },
    /// The devices of a running container could not be changed.
    #[error("{0}")]
    Change(String),
    /// A module of `linux.kernel_modules` cannot be loaded.
    #[error("Failed to load kernel module {0:?}")]
    Module(String, #[source] Failed),
    /// liblxc did not start the container.
    #[error("Failed to start the container: {0}")]
    Start(String),
    /// The host refused.
    #[error("Failed to {action}")]
    Host {
        action: &'static str,
        #[source]
        source: io::Error,
    },
}

impl Error {
    /// Describes the action of a system call that failed.
    pub fn host(action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Host { action, source }
    }
}

/// Returns the container of an instance. `root` is the daemon's directory.
pub fn container(root: &Path, id: InstanceId) -> Container {
    let id = id.to_string();
    Container::new(&id, &root.join("run").join(&id))
}

/// Starts the container of an instance, and returns once its first process runs.
pub async fn start(root: &Path, instance: &Instance) -> Result<Running, Error> {
    let modules = instance.config.get("linux.kernel_modules").map_or("", String::as_str);
    for module in modules.split(',').map(str::trim).filter(|module| !module.is_empty()) {
        let loaded = Program::new("modprobe").args(["--use-blacklist", "--", module]).run().await;
        loaded.map_err(|failed| Error::Module(module.to_owned(), failed))?;
    }
    let container = container(root, instance.id);
    let (prepared, found) = (container.clone(), instance.clone());
    // Changing the owners of files can take long.
    let guest_api = root.join(GUEST_API);
    let work = tokio::task::spawn_blocking(move || prepare(&prepared, &found, guest_api));
    work.await.expect("the work does not panic and is not cancelled")?;
    let helper = Program::helper().map_err(Error::host("open the daemon's program"))?;
    let helper = helper.args(container.start_arguments()).limit(START_TIMEOUT);
    helper.run().await.map_err(|failed| Error::Start(reason(failed)))?;
    container.running().ok_or_else(|| Error::Start("it ended at once".to_owned()))
}

/// Returns the owners of an instance's files as LXD describes them in `volatile.last_state.idmap`.
pub fn owners(instance: &Instance) -> Result<String, Error> {
    ids::describe(&instance.volume.join("rootfs")).map_err(Error::host("read the owners of files"))
}

/// Writes the configuration for the next start.
fn prepare(container: &Container, instance: &Instance, guest_api: PathBuf) -> Result<(), Error> {
    let rootfs = instance.volume.join("rootfs");
    if !rootfs.is_dir() {
        return Err(Error::NoRoot(rootfs));
    }
    let has_guest_api = instance.config.get("security.devlxd").is_none_or(|value| is_true(value));
    let guest_api = Some(guest_api).filter(|_| has_guest_api);
    let spec = Spec { guest_api, ..spec(container, instance, rootfs)? };
    // Only the container's root may enter the volume.
    let owner = spec.host_id(IdKind::User, 0);
    chown(&instance.volume, Some(owner), None)
        .map_err(Error::host("set the owner of the volume"))?;
    open_to_instance(&instance.volume).map_err(Error::host("open the volume"))?;
    let program = programs::own_path().map_err(Error::host("find the daemon's program"))?;
    container.prepare(&spec, &program).map_err(Error::host("configure the container"))
}

fn spec(container: &Container, instance: &Instance, root: PathBuf) -> Result<Spec, Error> {
    let Instance { config, .. } = instance;
    let is_on = |key: &str| config.get(key).is_some_and(|value| is_true(value));
    let ids = ids::choose(&root, container, config).map_err(Error::host("map user ids"))?;
    let shared_ids = ids::shared(config, ids).map_err(Error::host("map user ids"))?;
    Ok(Spec {
        hostname: instance.name.clone(),
        root,
        ids,
        shared_ids,
        devices: devices::all(instance)?,
        limits: limits::all(instance)?,
        guest_api: None,
        settings: settings(config)?,
        nesting: is_on("security.nesting"),
        apparmor: config.get("raw.apparmor").cloned().unwrap_or_default(),
        raw: config.get("raw.lxc").cloned().unwrap_or_default(),
    })
}

/// Returns the environment variables, limits and kernel parameters, which liblxc applies.
pub(super) fn settings(config: &Map) -> Result<Vec<Setting>, Error> {
    let setting = |(key, value): (&String, &String)| {
        let with = |prefix| key.strip_prefix(prefix).filter(|_| !value.is_empty());
        let environment = key.strip_prefix("environment.");
        let setting = environment
            .map(|name| Setting::environment(name, value))
            .or_else(|| Some(Setting::resource_limit(with("limits.kernel.")?, value)))
            .or_else(|| Some(Setting::sysctl(with("linux.sysctl.")?, value)))?;
        // The API does not check the names of keys without a value.
        let setting = Some(setting).filter(|setting| setting.is_ok() || !value.is_empty())?;
        Some(setting.map_err(|reason| Error::Key { key: key.clone(), reason }))
    };
    config.iter().filter_map(setting).collect()
}

/// Applies the limits and devices of an instance to its running container. If a device fails, the container keeps its
/// former ones.
pub async fn change(root: &Path, instance: &Instance) -> Result<(), Error> {
    let container = container(root, instance.id);
    let limits = limits::all(instance)?;
    container.set_limits(&limits).map_err(Error::host("change the limits"))?;
    container.reconnect().map_err(Error::host("connect the network interfaces"))?;
    let devices = devices::all(instance)?;
    if devices == container.devices() {
        return Ok(());
    }
    let devices = serde_json::to_vec(&devices).expect("plain data is valid JSON");
    let helper = Program::helper().map_err(Error::host("open the daemon's program"))?;
    let changed = helper.args(container.change_arguments()).stdin(devices).run().await;
    changed.map(drop).map_err(|failed| Error::Change(reason(failed)))
}

/// Returns what a helper has reported, or why it has not reported anything.
fn reason(failed: Failed) -> String {
    if failed.stderr.is_empty() { failed.to_string() } else { failed.stderr }
}
