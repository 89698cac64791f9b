//! Metrics of the running instances of this member, with the names that dashboards for LXD use.

use super::Selection;
use host::facts;
use host::instance::{self, DiskStatistics, Inspection, Interface, Runtime, Statistics};
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::metrics::openmetrics::{Label, Text};
use lxd_resources::model::host_parts::OnHost;

/// The kinds of memory. The last column has the names of the kernel, whose values are added up. They depend on the
/// version of cgroups.
const MEMORY: [(&str, &str, &[&str]); 13] = [
    ("Active", "Recently used memory", &["active_anon", "active_file"]),
    ("Active_anon", "Recently used anonymous memory", &["active_anon"]),
    ("Active_file", "Recently used cache of files", &["active_file"]),
    ("Cached", "Cache of files", &["cache", "file"]),
    ("Dirty", "Memory to be written to disk", &["dirty", "file_dirty"]),
    ("Inactive", "Memory that was not used recently", &["inactive_anon", "inactive_file"]),
    ("Inactive_anon", "Anonymous memory that was not used recently", &["inactive_anon"]),
    ("Inactive_file", "Cache of files that was not used recently", &["inactive_file"]),
    ("Mapped", "Mapped files", &["mapped_file", "file_mapped"]),
    ("RSS", "Anonymous memory", &["rss", "anon"]),
    ("Shmem", "Shared memory", &["shmem"]),
    ("Unevictable", "Memory that cannot be reclaimed", &["unevictable"]),
    ("Writeback", "Memory that is being written to disk", &["writeback", "file_writeback"]),
];

/// A metric: its name, its help text and the function that returns its value.
type Metric<T> = (&'static str, &'static str, fn(&T) -> u64);

/// The usage of a running instance.
struct Usage {
    row: Instance,
    statistics: Statistics,
    interfaces: Vec<Interface>,
    /// Memory that the instance may use, in bytes.
    memory_total: u64,
    memory: u64,
    swap: u64,
    processes: u64,
}

impl Usage {
    /// Returns the labels of all samples of the instance, after those of a single sample.
    fn labels<'a>(&'a self, own: &[Label<'a>]) -> Vec<Label<'a>> {
        let instance = [
            ("name", &*self.row.name),
            ("project", &*self.row.project),
            ("type", self.row.kind.name()),
        ];
        own.iter().copied().chain(instance).collect()
    }
}

/// Adds the metrics of the running instances of the selected projects.
pub(super) async fn add(ctx: &Context, selection: &Selection, text: &mut Text) -> Result<()> {
    let node = ctx.node.id();
    let mut rows = ctx.db.read_local(|tx| instances::on_member(tx, node)).await?;
    rows.retain(|row| selection.includes(&row.project));
    let runtime = ctx.runtime().clone();
    let read = move || {
        let ids = Vec::from_iter(rows.iter().map(|row| row.id));
        let mut running = runtime.inspect(&ids, true).context("read the states of instances")?;
        let usage = |row: Instance| usage(&*runtime, running.remove(&row.id)?, row);
        Ok::<_, Error>(Vec::from_iter(rows.into_iter().filter_map(usage)))
    };
    let all = tokio::task::spawn_blocking(read).await;
    let all = all.map_err(|_| Error::internal("A task panicked"))??;
    cpu_and_processes(&all, text);
    memory(&all, text);
    disks(&all, text);
    networks(&all, text);
    Ok(())
}

/// Returns the usage of an instance, or `None` if it has ended meanwhile.
fn usage(runtime: &dyn Runtime, inspection: Inspection, row: Instance) -> Option<Usage> {
    let Inspection { usage, interfaces, .. } = inspection;
    let statistics = runtime.statistics(row.id).ok()?;
    let instance::Usage { memory, swap, processes, .. } = usage;
    let of_host = facts::system().total_ram;
    let memory_total = statistics.memory_limit.map_or(of_host, |limit| limit.min(of_host));
    Some(Usage { row, statistics, interfaces, memory_total, memory, swap, processes })
}

fn cpu_and_processes(all: &[Usage], text: &mut Text) {
    let mut family = text.counter("lxd_cpu_seconds", "CPU time in seconds.");
    for instance in all {
        let Statistics { cpu_system, cpu_user, .. } = &instance.statistics;
        for (mode, time) in [("system", cpu_system), ("user", cpu_user)] {
            // The kernel only counts the time on all CPUs together.
            let labels = instance.labels(&[("cpu", "0"), ("mode", mode)]);
            family.sample(&labels, time.as_secs_f64());
        }
    }
    let mut family = text.gauge("lxd_cpu_effective_total", "CPUs that the instance may use.");
    for instance in all {
        family.sample(&instance.labels(&[]), u64::from(instance.statistics.cpus));
    }
    let mut family = text.gauge("lxd_procs_total", "Processes and threads.");
    for instance in all {
        family.sample(&instance.labels(&[]), instance.processes);
    }
}

fn memory(all: &[Usage], text: &mut Text) {
    for (name, help, keys) in MEMORY {
        let name = format!("lxd_memory_{name}_bytes");
        let help = format!("{help}, in bytes.");
        let mut family = text.gauge(&name, &help);
        for instance in all {
            let values = keys.iter().filter_map(|key| instance.statistics.memory.get(*key));
            family.sample(&instance.labels(&[]), values.sum::<u64>());
        }
    }
    let free: fn(&Usage) -> u64 = |usage| usage.memory_total.saturating_sub(usage.memory);
    let available: fn(&Usage) -> u64 = |usage| {
        let cache = usage.statistics.memory.get("inactive_file").copied().unwrap_or(0);
        usage.memory_total.saturating_sub(usage.memory) + cache
    };
    let values: [Metric<Usage>; 4] = [
        ("MemTotal", "Memory that the instance may use", |usage| usage.memory_total),
        ("MemFree", "Memory that is not used", free),
        ("MemAvailable", "Memory that is not used, or only as cache", available),
        ("Swap", "Used swap space", |usage| usage.swap),
    ];
    for (name, help, value) in values {
        let name = format!("lxd_memory_{name}_bytes");
        let help = format!("{help}, in bytes.");
        let mut family = text.gauge(&name, &help);
        for instance in all {
            family.sample(&instance.labels(&[]), value(instance));
        }
    }
    let help = "Processes that were killed because of the memory limit.";
    let mut family = text.counter("lxd_memory_OOM_kills", help);
    for instance in all {
        family.sample(&instance.labels(&[]), instance.statistics.memory_kills);
    }
}

fn disks(all: &[Usage], text: &mut Text) {
    let values: [Metric<DiskStatistics>; 4] = [
        ("lxd_disk_read_bytes", "Bytes read from disks.", |disk| disk.bytes_read),
        ("lxd_disk_reads_completed", "Completed reads from disks.", |disk| disk.reads),
        ("lxd_disk_written_bytes", "Bytes written to disks.", |disk| disk.bytes_written),
        ("lxd_disk_writes_completed", "Completed writes to disks.", |disk| disk.writes),
    ];
    for (name, help, value) in values {
        let mut family = text.counter(name, help);
        for instance in all {
            for (device, disk) in &instance.statistics.disks {
                family.sample(&instance.labels(&[("device", device)]), value(disk));
            }
        }
    }
    let values: [Metric<instance::FileSystem>; 3] = [
        ("lxd_filesystem_avail_bytes", "Available space in bytes.", |root| root.available),
        ("lxd_filesystem_free_bytes", "Free space in bytes.", |root| root.free),
        ("lxd_filesystem_size_bytes", "Size of the file system in bytes.", |root| root.size),
    ];
    for (name, help, value) in values {
        let mut family = text.gauge(name, help);
        for instance in all {
            let root = &instance.statistics.root;
            let labels = [("device", &*root.device), ("fstype", &*root.kind), ("mountpoint", "/")];
            family.sample(&instance.labels(&labels), value(root));
        }
    }
}

fn networks(all: &[Usage], text: &mut Text) {
    let values: [Metric<instance::Counters>; 8] = [
        ("receive_bytes", "Received bytes.", |counters| counters.bytes_received),
        ("receive_drop", "Dropped incoming packets.", |counters| counters.packets_dropped_inbound),
        ("receive_errs", "Errors while receiving.", |counters| counters.errors_received),
        ("receive_packets", "Received packets.", |counters| counters.packets_received),
        ("transmit_bytes", "Sent bytes.", |counters| counters.bytes_sent),
        ("transmit_drop", "Dropped outgoing packets.", |counters| {
            counters.packets_dropped_outbound
        }),
        ("transmit_errs", "Errors while sending.", |counters| counters.errors_sent),
        ("transmit_packets", "Sent packets.", |counters| counters.packets_sent),
    ];
    for (name, help, value) in values {
        let name = format!("lxd_network_{name}");
        let mut family = text.counter(&name, help);
        for instance in all {
            for interface in &instance.interfaces {
                family.sample(
                    &instance.labels(&[("device", &interface.name)]),
                    value(&interface.counters),
                );
            }
        }
    }
}
