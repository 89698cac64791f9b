//! The virtual hardware that is chosen when a machine is created, so that all its possible hosts can run it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::check::{Checked, ensure};
use super::device::get;
use super::machine::CPU;
use super::{Map, idmap};

/// The beginning of the keys below.
pub const PREFIX: &str = "volatile.hardware.";
/// The key with the version of the built-in devices. Machines of release 0.4 lack it, and the next two.
pub const VERSION: &str = "volatile.hardware.version";
/// The key with QEMU's type of the machine.
pub const MACHINE: &str = "volatile.hardware.machine";
/// The key with the features of the CPU.
pub const FEATURES: &str = "volatile.hardware.cpu";
/// The beginning of the keys with the further features on the hosts of one vendor, such as its mitigations of Spectre.
pub const VENDOR_FEATURES: &str = "volatile.hardware.cpu.";
/// The key with the names that NICs had in another hypervisor, such as `eth0=ens18`.
pub const NIC_NAMES: &str = "volatile.hardware.nics";
/// The key with the UUID that changes when the disks return to an earlier state.
pub const GENERATION: &str = "volatile.uuid.generation";

/// The value of [`VERSION`] in new machines.
pub const LATEST: &str = "2";

/// The features that a shared CPU can have, by QEMU's names. They need no further settings, and updates of microcode
/// do not usually remove them.
const SHAREABLE: &str = "3dnowprefetch abm adx aes amd-ssbd arat avx avx2 avx512bw avx512cd avx512dq avx512f \
    avx512vl bmi1 bmi2 clflushopt erms f16c fma fsgsbase gfni ibpb invpcid kvm-pv-unhalt md-clear movbe pcid \
    pclmulqdq pdpe1gb popcnt rdrand rdseed rdtscp sha-ni smap smep spec-ctrl ssbd sse4.1 sse4.2 ssse3 stibp \
    tsc-deadline vaes virt-ssbd vpclmulqdq xsave xsaveopt";

/// The vendors of CPUs as they identify themselves, and their names in keys.
const VENDORS: [(&str, &str); 2] = [("AuthenticAMD", "amd"), ("GenuineIntel", "intel")];

/// Features by the names of vendors.
type ByVendor = BTreeMap<String, BTreeSet<String>>;

/// The virtual hardware that a host can provide.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Platform {
    machine: MachineType,
    features: BTreeSet<String>,
    /// The features that the hosts of each vendor share.
    #[serde(default)]
    vendors: ByVendor,
}

/// The virtual hardware that a machine needs. Without a part, it takes that of its host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    pub machine: Option<MachineType>,
    pub features: Option<BTreeSet<String>>,
    /// The further features on the hosts of each vendor.
    pub vendors: ByVendor,
}

/// A version of QEMU's board Q35.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MachineType {
    major: u32,
    minor: u32,
}

impl Platform {
    /// Returns the platform of a host with this version of QEMU, whose CPU has these features.
    pub fn new<'a>(qemu: &str, features: impl Iterator<Item = &'a str>) -> Option<Self> {
        let features =
            features.filter(|name| SHAREABLE.split_whitespace().any(|feature| feature == *name));
        let machine = MachineType::of_version(qemu)?;
        let features = features.map(str::to_owned).collect();
        Some(Self { machine, features, vendors: ByVendor::new() })
    }

    /// Sets the vendor of a host's CPU, such as `GenuineIntel`. An unknown one leaves the host without a vendor.
    #[must_use]
    pub fn of_vendor(self, id: &str) -> Self {
        let known = VENDORS.into_iter().filter(|(known, _)| *known == id);
        let vendors = known.map(|(_, name)| (name.to_owned(), self.features.clone())).collect();
        Self { vendors, ..self }
    }

    /// Returns the hardware that both hosts provide.
    #[must_use]
    pub fn shared_with(self, other: &Self) -> Self {
        let mut vendors = self.vendors;
        for (vendor, theirs) in &other.vendors {
            let shared = vendors.entry(vendor.clone()).or_insert_with(|| theirs.clone());
            shared.retain(|feature| theirs.contains(feature));
        }

        let features = &self.features & &other.features;
        Self { machine: self.machine.min(other.machine), features, vendors }
    }

    /// Sets the keys that a machine with a [`VERSION`] lacks.
    pub fn complete(&self, config: &mut Map) {
        if get(config, VERSION).is_none() {
            return;
        }

        if get(config, MACHINE).is_none() {
            config.insert(MACHINE.to_owned(), self.machine.to_string());
        }
        if get(config, FEATURES).is_some() {
            return;
        }

        let list =
            |all: &BTreeSet<String>| Vec::from_iter(all.iter().map(String::as_str)).join(",");
        config.insert(FEATURES.to_owned(), list(&self.features));
        config.retain(|key, _| !key.starts_with(VENDOR_FEATURES));
        for (vendor, shared) in self.vendors.iter().filter(|(_, shared)| **shared != self.features)
        {
            config.insert(format!("{VENDOR_FEATURES}{vendor}"), list(&(shared - &self.features)));
        }
    }

    /// Returns the features that a machine gets on this host, or `None` for the host's whole CPU.
    pub fn features_for(&self, demand: &Demand) -> Option<BTreeSet<String>> {
        let further = self.vendors.keys().filter_map(|vendor| demand.vendors.get(vendor));
        Some(demand.features.as_ref()?.iter().chain(further.flatten()).cloned().collect())
    }

    /// Returns the first part of a demand that the host does not meet.
    pub fn lacks(&self, demand: &Demand) -> Option<Shortfall> {
        if let Some(needed) = demand.machine.filter(|needed| *needed > self.machine) {
            return Some(Shortfall {
                part: format!("the machine type {needed} of QEMU"),
                key: MACHINE,
            });
        }

        let missing = Vec::from_iter(&self.features_for(demand)? - &self.features).join(" ");
        let part = format!("the CPU features {missing}");
        (!missing.is_empty()).then_some(Shortfall { part, key: FEATURES })
    }
}

/// Hardware that a host does not provide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The object of a sentence with "lacks".
    pub part: String,
    /// The key that asks for the hardware.
    pub key: &'static str,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let Self { part, key } = self;
        write!(formatter, "The host lacks {part}; to select the hardware again, unset \"{key}\"")
    }
}

impl Demand {
    /// Reads the expanded configuration of an instance.
    pub fn of(config: &Map) -> Self {
        let features = get(config, FEATURES).filter(|_| get(config, CPU) != Some("host"));
        let parse = |list: &str| BTreeSet::from_iter(list.split(',').map(str::to_owned));
        let of_vendor = |(_, name): (&str, &str)| {
            Some((name.to_owned(), parse(get(config, &format!("{VENDOR_FEATURES}{name}"))?)))
        };

        Self {
            machine: get(config, MACHINE).and_then(|text| text.parse().ok()),
            features: features.map(parse),
            vendors: VENDORS.into_iter().filter_map(of_vendor).collect(),
        }
    }
}

impl MachineType {
    /// Returns the newest type of a version of QEMU, such as `7.2.19`.
    fn of_version(version: &str) -> Option<Self> {
        let mut numbers = version.split('.').map(|number| number.parse().ok());
        Some(Self { major: numbers.next()??, minor: numbers.next()?? })
    }
}

impl FromStr for MachineType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = text.strip_prefix("pc-q35-").and_then(Self::of_version);
        found.ok_or_else(|| "The value must be a machine type such as pc-q35-7.2".to_owned())
    }
}

impl fmt::Display for MachineType {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "pc-q35-{}.{}", self.major, self.minor)
    }
}

/// Returns whether a machine has a [`VERSION`], but lacks one of the keys that belong to it.
pub fn is_incomplete(config: &Map) -> bool {
    get(config, VERSION).is_some()
        && [MACHINE, FEATURES].iter().any(|key| get(config, key).is_none())
}

/// Keeps the hardware of a machine whose new configuration has no [`VERSION`], and the ids of a container, as with clients
/// that omit volatile keys.
pub fn keep(new: &mut Map, former: &Map) {
    let is_omitted = get(new, VERSION).is_none();
    let is_kept = |key: &str| {
        [GENERATION, idmap::IS_ISOLATED].contains(&key) || is_omitted && key.starts_with(PREFIX)
    };
    for (key, value) in former.iter().filter(|(key, _)| is_kept(key)) {
        new.entry(key.clone()).or_insert_with(|| value.clone());
    }
}

/// The place of a NIC on a conventional PCI bus, from which udev derives its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NicPlace {
    pub bus: usize,
    pub slot: usize,
}

impl NicPlace {
    /// The buses of a machine, whose bridges are the functions of one device.
    const BUSES_MAX: usize = 8;
    const SLOTS: usize = 32;

    /// Parses a name such as `ens18` or `enp6s18`. Only the slots of the first bus have plain numbers in Linux, so udev
    /// names the NICs on the others by their paths.
    fn of_name(name: &str) -> Option<Self> {
        let (bus, slot) = name.strip_prefix("en")?.split_once('s')?;
        let bus = match bus {
            "" => 1,
            path => path.strip_prefix('p')?.parse::<usize>().ok().filter(|bus| *bus > 1)?,
        };
        let slot = slot.parse().ok().filter(|slot| (1..Self::SLOTS).contains(slot))?;
        (bus <= Self::BUSES_MAX).then_some(Self { bus, slot })
    }
}

/// Returns the places that [`NIC_NAMES`] gives to NICs, by the names of their devices.
pub fn nic_places(config: &Map) -> BTreeMap<&str, NicPlace> {
    get(config, NIC_NAMES).unwrap_or_default().split(',').filter_map(nic_place).collect()
}

/// Checks the value of [`NIC_NAMES`].
pub(super) fn check_nic_names(list: &str) -> Checked {
    let mut seen = BTreeSet::new();
    let is_valid =
        list.split(',').all(|item| nic_place(item).is_some_and(|(_, at)| seen.insert(at)));
    ensure(is_valid, || "The value must be a list such as eth0=ens18,eth1=enp6s19".to_owned())
}

fn nic_place(entry: &str) -> Option<(&str, NicPlace)> {
    let (device, name) = entry.split_once('=')?;
    Some((device, NicPlace::of_name(name)?))
}

/// Checks the value of [`FEATURES`].
pub(super) fn check_features(list: &str) -> Checked {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    let is_name = |name: &str| !name.is_empty() && name.bytes().all(is_allowed);
    ensure(list.split(',').all(is_name), || "The value must be a list such as aes,avx".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn platform(qemu: &str, features: &str) -> Platform {
        Platform::new(qemu, features.split(' ')).unwrap()
    }

    #[test]
    fn a_new_machine_runs_on_all_hosts_that_it_was_chosen_for() {
        let new = platform("10.0.2", "aes avx avx2 hle");
        let old = platform("7.2.19", "aes avx ibpb");
        let mut config = Map::from([(VERSION.to_owned(), LATEST.to_owned())]);
        new.clone().shared_with(&old).complete(&mut config);

        assert_eq!([&config[MACHINE], &config[FEATURES]], ["pc-q35-7.2", "aes,avx"]);
        assert_eq!([new, old].map(|host| host.lacks(&Demand::of(&config))), [None, None]);
    }

    #[test]
    fn a_host_that_joins_later_can_lack_the_hardware() {
        let mut config = Map::from([(VERSION.to_owned(), LATEST.to_owned())]);
        platform("8.2.2", "aes avx avx2").complete(&mut config);
        let lacks =
            |host: Platform, config: &Map| host.lacks(&Demand::of(config)).map(|lack| lack.part);

        assert_eq!(lacks(platform("9.0.0", "aes"), &config).unwrap(), "the CPU features avx avx2");
        assert!(lacks(platform("7.2.0", "aes avx avx2"), &config).unwrap().contains("pc-q35-8.2"));

        config.insert(CPU.to_owned(), "host".to_owned());
        assert_eq!(lacks(platform("9.0.0", "aes"), &config), None);
    }

    #[test]
    fn a_machine_gets_the_mitigations_that_the_hosts_of_each_vendor_share() {
        let intel = |features| platform("7.2.0", features).of_vendor("GenuineIntel");
        let amd = |features| platform("7.2.0", features).of_vendor("AuthenticAMD");
        let skylake = intel("aes avx2 avx512f md-clear pcid spec-ctrl ssbd stibp");
        let haswell = intel("aes avx2 md-clear pcid spec-ctrl ssbd stibp");
        let naples = amd("aes avx2 ibpb sha-ni virt-ssbd");
        let rome = amd("aes amd-ssbd avx2 ibpb sha-ni virt-ssbd");

        let mut config = Map::from([(VERSION.to_owned(), LATEST.to_owned())]);
        [&haswell, &naples, &rome]
            .into_iter()
            .fold(skylake.clone(), Platform::shared_with)
            .complete(&mut config);
        let demand = Demand::of(&config);
        let on = |host: &Platform| Vec::from_iter(host.features_for(&demand).unwrap()).join(" ");

        assert_eq!(
            [&skylake, &haswell].map(on),
            ["aes avx2 md-clear pcid spec-ctrl ssbd stibp"; 2]
        );
        assert_eq!([&naples, &rome].map(on), ["aes avx2 ibpb sha-ni virt-ssbd"; 2]);
        assert_eq!(
            amd("aes avx2 sha-ni").lacks(&demand).unwrap().part,
            "the CPU features ibpb virt-ssbd"
        );

        // Hosts of one vendor need no further key.
        config.remove(FEATURES);
        skylake.shared_with(&haswell).complete(&mut config);
        assert_eq!(Demand::of(&config).vendors, ByVendor::new());
    }

    #[test]
    fn names_of_nics_select_a_bus_and_a_slot() {
        let config = Map::from([(NIC_NAMES.to_owned(), "a=ens18,b=enp6s19".to_owned())]);
        let places = Vec::from_iter(nic_places(&config).into_values().map(|at| (at.bus, at.slot)));
        assert_eq!(places, [(1, 18), (6, 19)]);

        for list in
            ["ens18", "a=eth0", "a=ens0", "a=ens32", "a=enp1s18", "a=enp9s1", "a=ens1,b=ens1"]
        {
            let error = check_nic_names(list).unwrap_err();
            assert!(error.contains("must be a list such as"), "{list}: {error}");
        }
    }

    #[test]
    fn machines_of_release_0_4_get_no_keys() {
        let mut config = Map::new();
        platform("7.2.0", "aes").complete(&mut config);
        assert_eq!(Demand::of(&config), Demand::default());
    }
}
