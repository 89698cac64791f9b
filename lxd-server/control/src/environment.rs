//! Information about the server and its host, which is available without a quorum: the `environment` of `GET /1.0`, and
//! the hardware.

use host::instance::Runtime;
use host::{facts, network, resources, storage};
use lxd_member::context::Context;
use lxd_member::db::tables::objects;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::release;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::member;
use shared_api::architecture::Architecture;
use shared_api::instances::InstanceKind;
use shared_api::resources::Resources;
use shared_api::server::{Environment, StorageDriver};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::LazyLock;

/// Returns the hardware of this host.
pub async fn resources() -> Result<Resources> {
    let read = tokio::task::spawn_blocking(|| resources::read(Path::new("/")));
    read.await.context("read the hardware of the host")
}

/// Runs the programs whose results are cached for [`environment`] beside other work, so that the first request does not
/// wait for them.
pub async fn examine_host_during<T>(runtime: &dyn Runtime, work: impl Future<Output = T>) -> T {
    let examination = async {
        let _ = tokio::join!(storage::supported(), runtime.library(), runtime.hypervisor());
        std::future::pending().await
    };
    tokio::select! {
        biased;
        never = examination => never,
        done = work => done,
    }
}

/// Returns the current environment for a client that uses this project.
pub async fn environment(ctx: &Context, project: &str) -> Result<Environment> {
    let certificate = ctx.tls.public();
    let uname = rustix::system::uname();
    let (os_name, os_version) = OPERATING_SYSTEM.clone();
    let (drivers, library) = tokio::join!(storage::supported(), ctx.runtime().library());
    let (storage, storage_version) = in_use(ctx, drivers).await?;
    let driver = |driver: &storage::Driver| StorageDriver {
        name: driver.name.to_owned(),
        version: driver.version.clone(),
        remote: driver.remote,
    };
    let mut environment = Environment {
        addresses: addresses(ctx).await,
        architectures: architectures(),
        certificate: certificate.certificate.clone(),
        certificate_fingerprint: certificate.fingerprint.clone(),
        driver: "lxc".to_owned(),
        driver_version: library.version,
        instance_types: vec![InstanceKind::Container.to_string()],
        firewall: "nftables".to_owned(),
        kernel: uname.sysname().to_string_lossy().into_owned(),
        kernel_architecture: uname.machine().to_string_lossy().into_owned(),
        kernel_features: as_text(host::kernel::features()),
        lxc_features: as_text(library.features),
        kernel_version: uname.release().to_string_lossy().into_owned(),
        os_name,
        os_version,
        project: project.to_owned(),
        server: "lxd".to_owned(),
        server_clustered: member::is_clustered(ctx),
        server_event_mode: "full-mesh".to_owned(),
        server_name: name(ctx),
        server_pid: std::process::id(),
        server_version: release::LXD_VERSION.to_owned(),
        server_release: release::version(),
        server_commit: release::commit(),
        storage,
        storage_version,
        storage_supported_drivers: drivers.iter().map(driver).collect(),
    };

    if let Ok(version) = ctx.runtime().hypervisor().await {
        environment.driver += " | qemu";
        environment.driver_version += &format!(" | {version}");
        environment.instance_types.push(InstanceKind::VirtualMachine.to_string());
    }
    Ok(environment)
}

fn as_text(features: BTreeMap<String, bool>) -> BTreeMap<String, String> {
    features.into_iter().map(|(name, is_present)| (name, is_present.to_string())).collect()
}

/// Returns the name of the member, or the host name of a standalone server.
fn name(ctx: &Context) -> String {
    if member::is_clustered(ctx) { ctx.events.location() } else { ctx.host.clone() }
}

/// Returns the addresses at which clients can reach the API, as `host:port`. A wildcard address stands for all global
/// addresses of the host.
async fn addresses(ctx: &Context) -> Vec<String> {
    let bound = ctx.listeners.addresses();
    let global = match bound.iter().any(|address| address.ip().is_unspecified()) {
        true => network::addresses().await.unwrap_or_default(),
        false => Vec::new(),
    };
    let mut addresses = Vec::new();
    for address in bound {
        if !address.ip().is_unspecified() {
            addresses.push(address.to_string());
            continue;
        }
        let both = address.is_ipv6();
        let reached = global.iter().filter(|ip| both || ip.is_ipv4());
        addresses.extend(reached.map(|ip| SocketAddr::new(*ip, address.port()).to_string()));
    }
    addresses
}

fn architectures() -> Vec<String> {
    let own = facts::architecture_id();
    match Architecture::from_id(own) {
        Some(known) => known.guests().map(|guest| guest.to_string()).collect(),
        None => vec![facts::architecture_name(own).to_owned()],
    }
}

/// Returns the drivers of all existing pools and their versions, each joined by ` | `.
async fn in_use(ctx: &Context, drivers: &[storage::Driver]) -> Result<(String, String)> {
    let pools = ctx.db.read_local(|tx| objects::POOLS.list(tx)).await?;
    let used = |driver: &&storage::Driver| pools.iter().any(|pool| pool.kind == driver.name);
    let used: Vec<_> = drivers.iter().filter(used).collect();
    let join = |part: fn(&storage::Driver) -> &str| {
        used.iter().map(|driver| part(driver)).collect::<Vec<_>>().join(" | ")
    };
    Ok((join(|driver| driver.name), join(|driver| &driver.version)))
}

/// Name and version of the operating system from os-release(5), read once.
static OPERATING_SYSTEM: LazyLock<(String, String)> = LazyLock::new(|| {
    let text = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let value = |key: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        line.unwrap_or_default().trim_matches('"').to_owned()
    };
    (value("NAME"), value("VERSION_ID"))
});
