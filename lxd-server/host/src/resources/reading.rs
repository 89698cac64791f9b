//! The counters from which the usage of the host and of its instances is computed.

use super::{memory, names, number, text};
use containers::Inspection;
use std::path::Path;
use std::time::Duration;

/// The unit of `/proc/stat`.
const MILLISECONDS_PER_TICK: u64 = 10;
/// The columns of `/proc/stat` for user, nice, system, irq and softirq. The first two include virtual machines.
const BUSY_COLUMNS: [usize; 5] = [1, 2, 3, 6, 7];

/// The counters of a host or an instance at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Processor time since the start.
    pub cpu: Duration,
    /// Bytes in use.
    pub memory: u64,
    /// Bytes since the start.
    pub received: u64,
    /// Bytes since the start.
    pub sent: u64,
}

impl Reading {
    /// Reads the counters of the host below `root`, which is `/` except in tests.
    pub fn of_host(root: &Path) -> Self {
        let stat = text(&root.join("proc/stat"));
        let ticks = |column: &usize| stat.split_whitespace().nth(*column)?.parse::<u64>().ok();
        let busy: u64 = BUSY_COLUMNS.iter().filter_map(ticks).sum();

        // Bridges, VLANs and tunnels would count packets again. A host in a container has `eth0` without a device.
        let interfaces = root.join("sys/class/net");
        let mut cards = names(&interfaces);
        cards.retain(|name| name == "eth0" || interfaces.join(name).join("device").exists());
        let total = |counter: &str| -> u64 {
            cards.iter().map(|name| number(&interfaces.join(name).join(counter))).sum()
        };

        Self {
            cpu: Duration::from_millis(busy * MILLISECONDS_PER_TICK),
            memory: memory::read(root).used,
            received: total("statistics/rx_bytes"),
            sent: total("statistics/tx_bytes"),
        }
    }

    /// Returns the counters in the detailed inspection of an instance.
    pub fn of_instance(Inspection { usage, interfaces, .. }: &Inspection) -> Self {
        // Bridges in the instance would count packets again. A macvlan device has no end on the host.
        let mut counted = Vec::from_iter(interfaces.iter().filter(|one| !one.loopback));
        if counted.iter().any(|one| !one.host_name.is_empty()) {
            counted.retain(|one| !one.host_name.is_empty() || one.name.starts_with("eth"));
        }

        // The agent of a virtual machine can report any numbers.
        let counters = || counted.iter().map(|one| one.counters);
        Self {
            cpu: Duration::from_nanos(usage.cpu),
            memory: usage.memory,
            received: counters().map(|one| one.bytes_received).fold(0, u64::saturating_add),
            sent: counters().map(|one| one.bytes_sent).fold(0, u64::saturating_add),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn idle_time_and_bridges_of_the_host_do_not_count() {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("proc/stat", "cpu  100 20 30 9000 800 4 6 70 50 0\ncpu0 1 1 1 1"),
            ("proc/meminfo", "MemTotal: 5 kB\nMemAvailable: 3 kB"),
            ("sys/class/net/eno1/device", ""),
            ("sys/class/net/eno1/statistics/rx_bytes", "7"),
            ("sys/class/net/eno1/statistics/tx_bytes", "9"),
            ("sys/class/net/lxdbr0/statistics/rx_bytes", "5"),
        ] {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let expected =
            Reading { cpu: Duration::from_millis(1600), memory: 2048, received: 7, sent: 9 };
        assert_eq!(Reading::of_host(root.path()), expected);
    }
}
