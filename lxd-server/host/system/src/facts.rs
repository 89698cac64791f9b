//! Name, architecture and load of the host.

use std::io::{self, ErrorKind};

use shared_api::architecture::Architecture;
use shared_api::cluster::SystemInfo;

/// Returns the host name without its domain.
pub fn name() -> String {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    name.split('.').next().unwrap_or_default().to_owned()
}

/// Returns the UUID from the firmware, or an empty text if it has none. Unlike `/etc/machine-id`, it is not on a disk.
pub fn machine_uuid() -> io::Result<String> {
    match std::fs::read_to_string("/sys/class/dmi/id/product_uuid") {
        Ok(uuid) => Ok(uuid.trim().to_owned()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            Ok(String::new())
        }
        Err(error) => Err(error),
    }
}

/// Returns LXD's id of the host's architecture, or 0 if LXD does not know it.
pub fn architecture_id() -> i64 {
    architecture_of(&rustix::system::uname().machine().to_string_lossy())
}

/// Returns LXD's id of an architecture by any of its names, or 0 if LXD does not know it.
pub fn architecture_of(name: &str) -> i64 {
    name.parse().map_or(0, Architecture::id)
}

/// Returns the name of an architecture by LXD's id, or "unknown".
pub fn architecture_name(id: i64) -> &'static str {
    Architecture::from_id(id).map_or("unknown", Architecture::name)
}

/// Returns the uptime, the load and the memory of the host.
pub fn system() -> SystemInfo {
    let info = rustix::system::sysinfo();
    let bytes = |units: u64| units.saturating_mul(info.mem_unit.into());
    // The kernel counts in units of 1/65536. Two decimals are common.
    let load = |load| (f64::from(u32::try_from(load).unwrap_or(u32::MAX)) / 655.36).round() / 100.0;
    SystemInfo {
        uptime: info.uptime,
        load_averages: info.loads.map(load).into(),
        total_ram: bytes(info.totalram),
        free_ram: bytes(info.freeram),
        shared_ram: bytes(info.sharedram),
        buffered_ram: bytes(info.bufferram),
        total_swap: bytes(info.totalswap),
        free_swap: bytes(info.freeswap),
        processes: info.procs,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn architecture_of_this_host_is_known() {
        assert_eq!(architecture_name(architecture_id()), std::env::consts::ARCH);
        assert!(!name().is_empty());
    }
}
