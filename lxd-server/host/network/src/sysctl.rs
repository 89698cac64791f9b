//! Kernel settings below /proc/sys/net, in the daemon's network namespace.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::Error;

const ROOT: &str = "/proc/sys/net";

/// The interfaces that accept router advertisements in spite of forwarding. The kernel announces no change of that.
#[derive(Debug, Default)]
pub(super) struct Advertisements(BTreeSet<String>);

impl Advertisements {
    /// Repeats the change of [`forward_ipv6`] for those of the host's own interfaces that have lost it since the last
    /// call. The host would otherwise lose its default route. The value 0 is a choice of the operator, and stays.
    pub(super) fn restore(&mut self, is_own: impl Fn(&str) -> bool) -> Result<(), Error> {
        let conf = path("ipv6/conf");
        let entries = fs::read_dir(&conf).map_err(Error::host("read", &conf))?;
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());

        let mut accepting = BTreeSet::new();
        for name in names.filter(|name| is_own(name)) {
            let accept = conf.join(&name).join("accept_ra");
            match fs::read_to_string(&accept).unwrap_or_default().trim() {
                "1" if self.0.contains(&name) => set(&accept, "2")?,
                "2" => {}
                _ => continue,
            }
            accepting.insert(name);
        }

        self.0 = accepting;
        Ok(())
    }
}

/// Returns whether the kernel supports IPv6.
pub fn has_ipv6() -> bool {
    Path::new(ROOT).join("ipv6").exists()
}

/// Enables forwarding of IPv4 packets.
pub(super) fn forward_ipv4() -> Result<(), Error> {
    set(&path("ipv4/ip_forward"), "1")
}

/// Enables forwarding of IPv6 packets.
///
/// Interfaces that accept router advertisements are set to do so even with forwarding, which would otherwise stop it.
pub(super) fn forward_ipv6() -> Result<(), Error> {
    let conf = path("ipv6/conf");
    for entry in fs::read_dir(&conf).map_err(Error::host("read", &conf))? {
        let accept = entry.map_err(Error::host("read", &conf))?.path().join("accept_ra");
        if fs::read_to_string(&accept).is_ok_and(|value| value.trim() == "1") {
            set(&accept, "2")?;
        }
    }
    set(&conf.join("all/forwarding"), "1")
}

/// Returns whether the host forwards IPv6 packets.
pub(super) fn forwards_ipv6() -> bool {
    fs::read_to_string(path("ipv6/conf/all/forwarding")).is_ok_and(|value| value.trim() == "1")
}

/// Disables IPv6 on an interface.
pub(super) fn disable_ipv6(interface: &str) -> Result<(), Error> {
    if !has_ipv6() {
        return Ok(());
    }
    set(&path("ipv6/conf").join(interface).join("disable_ipv6"), "1")
}

/// Enables IPv6 on a bridge, without autoconfigured addresses and duplicate address detection, because the daemon
/// assigns its addresses.
pub(super) fn enable_ipv6(interface: &str) -> Result<(), Error> {
    let conf = path("ipv6/conf").join(interface);
    set(&conf.join("disable_ipv6"), "0")?;
    set(&conf.join("autoconf"), "0")?;
    set(&conf.join("accept_dad"), "0")
}

/// Makes the host ignore the router advertisements that arrive at an interface, if that exists.
pub(super) fn ignore_advertisements(interface: &str) -> Result<(), Error> {
    let accept = path("ipv6/conf").join(interface).join("accept_ra");
    set(&accept, "0").or_else(|error| if accept.exists() { Err(error) } else { Ok(()) })
}

/// Limits the size of IPv6 packets on an interface. A change of the interface's MTU resets the limit.
pub(super) fn set_ipv6_mtu(interface: &str, mtu: u32) -> Result<(), Error> {
    set(&path("ipv6/conf").join(interface).join("mtu"), &mtu.to_string())
}

fn path(name: &str) -> PathBuf {
    Path::new(ROOT).join(name)
}

/// Writes a setting unless it already has this value, because /proc/sys may be read-only.
pub(super) fn set(path: &Path, value: &str) -> Result<(), Error> {
    match fs::read_to_string(path) {
        Ok(current) if current.trim() == value => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Error::host("find the setting", path)(error))
        }
        _ => fs::write(path, value).map_err(Error::host("set", path)),
    }
}
