//! Names of the instances of all members, for the DNS server of a network on this host.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;

use shared_api::config::Map;
use shared_api::name::NetworkName;

use super::dnsmasq_syntax::host_lines;
use super::{Error, Word, plan};

/// The directory of a network with the file. dnsmasq detects changes automatically.
pub(super) const DIRECTORY: &str = "dnsmasq.names";

/// Replaces the names and their addresses. `root` is the daemon's directory, and `config` the network's configuration.
/// Networks that this host does not have are skipped.
pub fn set_names(
    root: &Path,
    network: &NetworkName,
    config: &Map,
    hosts: &[(Word, IpAddr)],
) -> Result<(), Error> {
    let names = host_lines(&plan::domain(config)?, hosts);
    let directory = root.join("networks").join(network.as_str()).join(DIRECTORY);
    let path = directory.join("instances");
    let present = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        present => present.map_err(Error::host("read", &path))?,
    };
    if present == names || !directory.is_dir() {
        return Ok(());
    }
    fs::write(&path, names).map_err(Error::host("write", &path))
}
