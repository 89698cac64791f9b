//! Memory.

use super::{numbers, text};
use shared_api::resources::{Memory, MemoryNode};
use std::collections::HashMap;
use std::path::Path;

pub(super) fn read(root: &Path) -> Memory {
    let memory = Fields::read(&root.join("proc/meminfo"));
    let hugepages_size = memory.bytes("Hugepagesize");
    let total = memory.bytes("MemTotal");
    let nodes = root.join("sys/devices/system/node");
    let node = |numa_node| {
        let memory = Fields::read(&nodes.join(format!("node{numa_node}/meminfo")));
        let (hugepages_used, hugepages_total) = memory.hugepages(hugepages_size);
        let used = memory.bytes("MemUsed");
        let total = memory.bytes("MemTotal");
        MemoryNode { numa_node, hugepages_used, hugepages_total, used, total }
    };
    let (hugepages_used, hugepages_total) = memory.hugepages(hugepages_size);
    Memory {
        nodes: numbers(&nodes, "node").into_iter().map(node).collect(),
        hugepages_total,
        hugepages_used,
        hugepages_size,
        used: total.saturating_sub(memory.bytes("MemAvailable")),
        total,
    }
}

/// The numbers in a file such as `/proc/meminfo`, by name.
struct Fields(HashMap<String, u64>);

impl Fields {
    fn read(path: &Path) -> Self {
        let field = |line: &str| {
            let (name, value) = line.split_once(':')?;
            // The names of NUMA nodes come first.
            let name = name.split(' ').next_back()?;
            Some((name.to_owned(), value.split_whitespace().next()?.parse().ok()?))
        };
        Self(text(path).lines().filter_map(field).collect())
    }

    fn number(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// Returns a field that is given in kB.
    fn bytes(&self, name: &str) -> u64 {
        self.number(name) * 1024
    }

    /// Returns the used and the total bytes of huge pages.
    fn hugepages(&self, size: u64) -> (u64, u64) {
        let total = self.number("HugePages_Total");
        let free = self.number("HugePages_Free");
        (total.saturating_sub(free) * size, total * size)
    }
}
