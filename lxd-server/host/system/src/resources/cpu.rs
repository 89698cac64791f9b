//! Processors.

use super::{number, numbers, text};
use crate::facts;
use shared_api::resources::{Cpu, CpuCache, CpuCore, CpuSocket, CpuThread};
use std::collections::BTreeMap;
use std::path::Path;

pub(super) fn read(root: &Path) -> Cpu {
    let cpus = root.join("sys/devices/system/cpu");
    let info = text(&root.join("proc/cpuinfo"));
    let isolated = text(&cpus.join("isolated"));
    let mut sockets: BTreeMap<u64, CpuSocket> = BTreeMap::new();
    let mut total = 0;
    for id in numbers(&cpus, "cpu") {
        let cpu = cpus.join(format!("cpu{id}"));
        let topology = |file| number(&cpu.join("topology").join(file));
        let socket = topology("physical_package_id");
        let socket = sockets.entry(socket).or_insert_with(|| describe(&cpu, socket, &info, id));
        let core = topology("core_id");
        let die = topology("die_id");
        let known = socket.cores.iter().position(|known| (known.core, known.die) == (core, die));
        let index = known.unwrap_or_else(|| {
            let frequency = megahertz(&cpu, "scaling_cur_freq");
            socket.cores.push(CpuCore { core, die, frequency, threads: Vec::new() });
            socket.cores.len() - 1
        });
        let threads = &mut socket.cores[index].threads;
        threads.push(CpuThread {
            id,
            numa_node: numbers(&cpu, "node").first().copied().unwrap_or(0),
            thread: threads.len() as u64,
            online: text(&cpu.join("online")) != "0",
            isolated: is_in(&isolated, id),
        });
        total += 1;
    }
    let mut sockets: Vec<CpuSocket> = sockets.into_values().collect();
    for socket in &mut sockets {
        let sum: u64 = socket.cores.iter().map(|core| core.frequency).sum();
        socket.frequency = sum / socket.cores.len() as u64;
    }
    let architecture = facts::architecture_name(facts::architecture_id()).to_owned();
    Cpu { architecture, sockets, total }
}

/// Returns a socket without its cores, whose first CPU is `id`.
fn describe(cpu: &Path, socket: u64, info: &str, id: u64) -> CpuSocket {
    let block = info.split("\n\n").find(|block| field(block, "processor") == id.to_string());
    let field = |name| block.map(|block| field(block, name)).unwrap_or_default().to_owned();
    let caches = cpu.join("cache");
    let cache = |index| {
        let cache = caches.join(format!("index{index}"));
        let kilobytes = text(&cache.join("size")).trim_end_matches('K').parse().unwrap_or(0);
        let level = number(&cache.join("level"));
        let kind = text(&cache.join("type"));
        CpuCache { level, kind, size: kilobytes * 1024 }
    };
    CpuSocket {
        name: field("model name"),
        vendor: field("vendor_id"),
        socket,
        cache: numbers(&caches, "index").into_iter().map(cache).collect(),
        frequency_minimum: megahertz(cpu, "cpuinfo_min_freq"),
        frequency_turbo: megahertz(cpu, "cpuinfo_max_freq"),
        ..CpuSocket::default()
    }
}

/// Returns a field of a block in `/proc/cpuinfo`.
fn field<'a>(block: &'a str, name: &str) -> &'a str {
    let fields = block.lines().filter_map(|line| line.split_once(':'));
    let value = fields.into_iter().find(|(field, _)| field.trim() == name);
    value.map_or("", |(_, value)| value.trim())
}

fn megahertz(cpu: &Path, file: &str) -> u64 {
    number(&cpu.join("cpufreq").join(file)) / 1000
}

/// Returns whether a list such as `0,2-3` contains a number.
fn is_in(list: &str, number: u64) -> bool {
    list.split(',').any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let range = first.parse().ok().zip(last.parse().ok());
        range.is_some_and(|(first, last): (u64, u64)| (first..=last).contains(&number))
    })
}
