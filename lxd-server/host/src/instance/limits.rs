//! The limits of containers.

use base::id::InstanceId;
use containers::{DiskLimit, Limits};
use nix::sys::stat::{major, minor};
use shared_api::config::device::{Rate, get, parse_rate};
use shared_api::config::limits::{Allowance, Cpus, KernelLimit, Memory, ranges};
use shared_api::config::{Effective, Map, setting};
use shared_api::size::Size;
use std::fs;
use std::num::NonZero;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{Error, Instance, devices};
use crate::facts;

/// CPU shares of a container without a limit.
const SHARES: u64 = 1024;
/// The sizes of huge pages in the order of [`Limits::huge_pages`], as keys name them and in KiB.
const HUGE_PAGES: [(&str, u32); 4] =
    [("64KB", 64), ("1MB", 1 << 10), ("2MB", 2 << 10), ("1GB", 1 << 20)];

/// Returns all limits of an instance. Its values were checked.
pub(super) fn all(instance: &Instance) -> Result<Limits, Error> {
    let mut limits = of(instance.id, &instance.config);
    for (name, device) in &instance.devices {
        let rate = |key: &str| get(device, "limits.max").or(get(device, key)).and_then(parse_rate);
        let rates = (rate("limits.read"), rate("limits.write"));
        if get(device, "type") != Some("disk") || rates == (None, None) {
            continue;
        }
        let path = get(device, "source").map_or(&*instance.volume, Path::new);
        let disk = block_device(path);
        let unknown = || devices::failed(name, "Limits need a file system on a single disk");
        let bytes = Rate::bytes;
        let operations = Rate::operations;
        limits.disks.push(DiskLimit {
            device: disk.ok_or_else(unknown)?,
            read_bytes: rates.0.and_then(bytes),
            write_bytes: rates.1.and_then(bytes),
            read_operations: rates.0.and_then(operations),
            write_operations: rates.1.and_then(operations),
        });
    }
    Ok(limits)
}

/// Returns the disk with the file system of a path, by its major and minor number.
fn block_device(path: &Path) -> Option<(u32, u32)> {
    let path = &fs::canonicalize(path).ok()?;
    let file = fs::metadata(path).ok()?;
    let mut device = if crate::storage::is_block(path) { file.rdev() } else { file.dev() };
    if major(device) == 0 {
        // Btrfs has a virtual device for each subvolume. The last mount above the path is the one that is seen.
        let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
        let source = mounts.lines().filter_map(|line| {
            let (mount, system) = line.split_once(" - ")?;
            let point = mount.split(' ').nth(4)?;
            path.starts_with(point).then_some((point.len(), system.split(' ').nth(1)?))
        });
        let (_, source) = source.max_by_key(|(length, _)| *length)?;
        device = fs::metadata(source).ok()?.rdev();
    }
    let number = format!("{}:{}", major(device), minor(device));
    let folder = Path::new("/sys/dev/block").join(&number);
    let is_partition = folder.join("partition").exists();
    let number = if is_partition {
        fs::read_to_string(fs::canonicalize(folder).ok()?.parent()?.join("dev")).ok()?
    } else {
        number
    };
    let (major, minor) = number.trim().split_once(':')?;
    Some((major.parse().ok()?, minor.parse().ok()?)).filter(|(major, _)| *major != 0)
}

/// Returns the limits that the configuration of an instance sets.
fn of(id: InstanceId, config: &Map) -> Limits {
    let get = |key: &str| config.get(key).map(String::as_str).filter(|value| !value.is_empty());
    let memory = get("limits.memory").and_then(|value| value.parse::<Memory>().ok());
    let memory = memory.map(|memory| memory.bytes(facts::system().total_ram));
    let effective = Effective::instance(config);
    let is_soft = effective.text(setting::instance::LIMITS_MEMORY_ENFORCE) == "soft";
    let (shares, cpu_quota) = match effective.parsed(setting::instance::LIMITS_CPU_ALLOWANCE) {
        Allowance::Share(percent) => (SHARES * u64::from(percent) / 100, None),
        Allowance::Quota { time, period } => {
            (SHARES, Some((u64::from(time) * 1000, u64::from(period) * 1000)))
        }
    };
    let has_share = cpu_quota.is_none() && get("limits.cpu.allowance").is_some();
    let shares = (has_share || get("limits.cpu.priority").is_some()).then(|| {
        shares.saturating_sub(10 - effective.parsed(setting::instance::LIMITS_CPU_PRIORITY).min(10))
    });
    Limits {
        memory: memory.filter(|_| !is_soft),
        memory_soft: memory.map(|memory| if is_soft { memory } else { memory / 10 * 9 }),
        swap: get("limits.memory.swap")
            .map(|_| effective.is_on(setting::instance::LIMITS_MEMORY_SWAP)),
        processes: get("limits.processes").and_then(|value| value.parse().ok()),
        cpus: get("limits.cpu").and_then(|value| Some(cpus(id, &value.parse().ok()?))),
        cpu_quota,
        cpu_shares: shares.map(|shares| shares.max(2)),
        huge_pages: HUGE_PAGES.map(|(size, _)| {
            let limit = get(&format!("limits.hugepages.{size}"))?.parse::<Size>().ok()?;
            Some(limit.bytes())
        }),
        disks: Vec::new(),
    }
}

/// Returns the CPUs to use: a given set, or as many as wanted. The id of the instance spreads them over the host.
fn cpus(id: InstanceId, wanted: &Cpus) -> String {
    let all = std::thread::available_parallelism().map_or(1, NonZero::get) as u64;
    let first = id.get().unsigned_abs() % all;
    let chosen: Vec<String> = match wanted {
        Cpus::Count(count) => {
            (0..(*count).clamp(1, all)).map(|next| ((first + next) % all).to_string()).collect()
        }
        Cpus::Set(ranges) => {
            ranges.iter().map(|range| format!("{}-{}", range.start(), range.end())).collect()
        }
    };
    chosen.join(",")
}

/// Checks that this host can apply a key, if it is a limit.
pub(super) fn check(key: &str, value: &str) -> Result<(), String> {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    if key == "limits.cpu"
        && let Cpus::Set(wanted) = value.parse()?
        && let online = read("/sys/devices/system/cpu/online")
        && let Some(present) = ranges(&online)
        && !wanted.iter().all(|cpus| {
            present.iter().any(|all| all.contains(cpus.start()) && all.contains(cpus.end()))
        })
    {
        return Err(format!("The host only has the CPUs {online}"));
    }
    if key == "limits.kernel.nofile"
        && let Ok(max) = read("/proc/sys/fs/nr_open").parse::<u64>()
        && value.parse::<KernelLimit>()?.hard > max
    {
        return Err(format!("The host allows at most {max} open files (fs.nr_open)"));
    }
    if let Some(size) = key.strip_prefix("limits.hugepages.") {
        let kib = HUGE_PAGES.iter().find(|(name, _)| *name == size).map_or(0, |(_, kib)| *kib);
        let controllers = read("/proc/self/cgroup") + &read("/sys/fs/cgroup/cgroup.controllers");
        let has_size = Path::new(&format!("/sys/kernel/mm/hugepages/hugepages-{kib}kB")).exists();
        if !has_size || !controllers.contains("hugetlb") {
            return Err(format!("The host cannot limit huge pages of {size}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_those_of_lxd() {
        let limits = |pairs: &[(&str, &str)]| {
            let config = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            of(InstanceId::new(0), &config.collect())
        };
        let memory = limits(&[("limits.memory", "100MB")]);
        assert_eq!((memory.memory, memory.memory_soft), (Some(100_000_000), Some(90_000_000)));
        let soft = limits(&[("limits.memory", "64MiB"), ("limits.memory.enforce", "soft")]);
        assert_eq!((soft.memory, soft.memory_soft), (None, Some(64 << 20)));
        let half = limits(&[("limits.cpu.allowance", "50%"), ("limits.cpu.priority", "3")]);
        assert_eq!((half.cpu_shares, half.cpu_quota), (Some(505), None));
        let hard = limits(&[("limits.cpu.allowance", "25ms/100ms")]);
        assert_eq!((hard.cpu_shares, hard.cpu_quota), (None, Some((25_000, 100_000))));
        assert_eq!(limits(&[("limits.cpu", "0-1")]).cpus.as_deref(), Some("0-1"));
        assert_eq!(limits(&[("limits.cpu", "1")]).cpus.as_deref(), Some("0"));
        assert_eq!(limits(&[]), Limits::default());
    }
}
