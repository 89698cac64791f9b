//! Names and fixed addresses of instances for dnsmasq, with one file for each network interface. dnsmasq detects new
//! files automatically.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base::id::InstanceId;
use rustix::process::{Pid, Signal, kill_process};
use shared_api::name::NetworkName;

use super::dnsmasq_syntax::lease_line;
use super::plan::CONF_FILE;
use super::release::release;
use super::{Error, Search, Word, orphan};
use host_system::path::Directory;

/// The directory of a network with these files.
pub(super) const DIRECTORY: &str = "dnsmasq.hosts";

/// A network interface of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The name of the bridge. Bridges that are not managed networks are ignored.
    pub network: NetworkName,
    /// The id of the instance.
    pub instance: InstanceId,
    /// The name of the device.
    pub device: String,
    pub hwaddr: [u8; 6],
    /// The name of the instance, which resolves to its address. With `None`, the DHCP client chooses a name.
    pub name: Option<Word>,
    /// The fixed addresses.
    pub addresses: Vec<IpAddr>,
    /// The search domains, if they differ from those of the network.
    pub search: Option<Search>,
}

/// Replaces the leases of an instance. `root` is the daemon's directory.
pub fn set_leases(root: &Path, instance: InstanceId, leases: &[Lease]) -> Result<(), Error> {
    let networks = root.join("networks");
    let mut wanted: Vec<(PathBuf, String)> = Vec::new();
    for lease in leases {
        let network = networks.join(lease.network.as_str());
        lease.search.iter().try_for_each(|search| search.write(&network))?;

        let directory = network.join(DIRECTORY);
        if directory.is_dir() {
            let path = directory.entry(&format!("{instance}.{}", lease.device));
            wanted.push((path, lease_line(lease)));
        }
    }
    let prefix = format!("{instance}.");
    for network in fs::read_dir(&networks).map_err(Error::host("read", &networks))?.flatten() {
        let files = fs::read_dir(network.path().join(DIRECTORY)).into_iter().flatten().flatten();
        let mut is_outdated = false;
        for file in files.filter(|file| file.file_name().to_string_lossy().starts_with(&prefix)) {
            let path = file.path();
            let present = fs::read_to_string(&path).unwrap_or_default();
            if wanted.iter().any(|lease| lease.0 == path && lease.1 == present) {
                continue;
            }
            is_outdated = true;
            let hwaddr = present.trim_end().split(',').next().unwrap_or_default();
            let mut here = wanted.iter().filter(|(path, _)| path.starts_with(network.path()));
            if here.all(|(_, line)| !line.starts_with(hwaddr)) {
                release(&network.path(), hwaddr);
            }
            match fs::remove_file(&path) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(Error::host("delete", &path)(error));
                }
                _ => {}
            }
        }
        if is_outdated {
            reload(&network.path());
        }
    }
    for (path, text) in wanted.iter().filter(|(path, _)| !path.exists()) {
        fs::write(path, text).map_err(Error::host("write", path))?;
    }
    Ok(())
}

/// Deletes the leases of an instance in all networks.
pub fn remove_leases(root: &Path, instance: InstanceId) -> Result<(), Error> {
    set_leases(root, instance, &[])
}

/// Makes the dnsmasq of a network read its directories again and forget deleted files, if it is running.
pub(super) fn reload(network: &Path) {
    let pid = fs::read_to_string(network.join("dnsmasq.pid")).unwrap_or_default();
    let argument = format!("--conf-file={}", network.join(CONF_FILE).display());
    if orphan::is_dnsmasq_of(&Path::new("/proc").join(pid.trim()), &argument)
        && let Some(pid) = pid.trim().parse().ok().and_then(Pid::from_raw)
    {
        // dnsmasq has just ended if this fails. The next one reads all files.
        let _ = kill_process(pid, Signal::HUP);
    }
}
