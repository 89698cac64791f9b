//! Translates `qemu-server.conf`, the configuration in the backup of a virtual machine.

use std::collections::BTreeMap;

use super::interfaces::take_firewall;
use super::keys;
use super::syntax::{self, Settings};
use crate::machine::{Bus, FormerDisk, FormerNic, Position, System};
use crate::{Destination, InvalidMachine, Machine, Translation};
use shared_api::config::hardware::NIC_NAMES;
use shared_api::config::machine::{BootMode, is_windows};
use shared_api::instances::identity::UUID;

/// The beginning of a line `#qmdump#map:SETTING:DEVICE:STORAGE:FORMAT:`, which names the data of a disk in the archive.
const MAP: &str = "#qmdump#map:";
/// The options of disks that only describe the former storage.
const OF_STORAGE: &[&str] = &["backup", "file", "format", "media", "replicate", "shared", "size"];
/// The beginnings of the names of NIC models, which are also the option for the MAC address.
const MODELS: [&str; 7] = ["e1000", "i825", "ne2k", "pcnet", "rtl8139", "virtio", "vmxnet3"];

/// The PCI slots of `net0` and the following NICs. Further ones are on another bus.
const NIC_SLOTS: [usize; 6] = [18, 19, 20, 21, 22, 23];

/// Translates the text of `qemu-server.conf`. `sizes` has the bytes of each device in the archive.
pub fn translate_machine(
    text: &str,
    sizes: &BTreeMap<String, u64>,
    to: &Destination,
) -> Result<Machine, InvalidMachine> {
    let (maps, rest): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with(MAP));
    let rest = rest.join("\n");
    let syntax::File { description, mut settings, sections } = syntax::parse(&rest);

    let stored = maps.into_iter().filter_map(|line| {
        let mut fields = line.strip_prefix(MAP)?.split(':');
        Some((fields.next()?, fields.next()?))
    });
    let archive = Archive { devices: stored.collect(), sizes };

    let mut machine = Machine::new(take_system(&mut settings, description));
    take_keys(&mut settings, &mut machine.instance);
    let disks = take_disks(&mut settings, &archive, &mut machine.instance)?;
    machine.add_disks(&disks, to)?;
    take_nics(&mut settings, to, &mut machine)?;

    let new = &mut machine.instance;
    new.dropped.extend(settings.names().chain(sections).map(str::to_owned));
    new.report_dropped("Dropped settings of Proxmox");
    Ok(machine)
}

/// The data of the disks in a backup.
struct Archive<'a> {
    /// The devices by the settings of their disks.
    devices: BTreeMap<&'a str, &'a str>,
    sizes: &'a BTreeMap<String, u64>,
}

fn take_system<'a>(settings: &mut Settings<'a>, description: String) -> System<'a> {
    let mut variables = Settings::options(settings.take("efidisk0").unwrap_or_default(), "file");
    let firmware = match settings.take("bios") {
        Some("ovmf") if variables.take_switch("pre-enrolled-keys") => BootMode::SecureBoot,
        Some("ovmf") => BootMode::Uefi,
        _ => BootMode::Bios,
    };

    let host_name = settings.take("name").unwrap_or_default();
    System {
        name: host_name.split('.').next().unwrap_or_default(),
        architecture: settings.take("arch").unwrap_or("x86_64"),
        description,
        firmware,
        // The types of Windows range from `wxp` and `w2k` to `win11`.
        is_windows: settings.take("ostype").is_some_and(|kind| kind.starts_with('w')),
        has_tpm: settings.take("tpmstate0").is_some(),
    }
}

fn take_keys(settings: &mut Settings<'_>, new: &mut Translation) {
    keys::take_common(settings, new);
    // Every machine here has a port for the agent. The others are state of the former server.
    settings.ignore(&["agent", "meta", "vmgenid"]);

    let mut count = |name: &str| settings.take_with(name, |value| value.parse::<u16>().ok());
    let installed =
        u32::from(count("sockets").unwrap_or(1)) * u32::from(count("cores").unwrap_or(1));
    let cpus = count("vcpus").map_or(installed, u32::from);
    new.set("limits.cpu", &cpus.to_string());

    settings.set_default("memory", "512");
    settings.take_with("memory", |list| {
        let mebibytes = Settings::options(list, "current").take("current")?.parse::<u64>().ok()?;
        new.set("limits.memory", &format!("{mebibytes}MiB"))
    });

    // Windows and cloud-init identify the machine by this UUID.
    let mut smbios = Settings::options(settings.take("smbios1").unwrap_or_default(), "");
    smbios.take_with("uuid", |uuid| new.set(UUID, uuid));
    new.drop_rest("smbios1", &smbios);
}

/// Returns the boot disk, and then the others by their buses and numbers.
fn take_disks<'a>(
    settings: &mut Settings<'a>,
    archive: &Archive<'a>,
    new: &mut Translation,
) -> Result<Vec<FormerDisk<'a>>, InvalidMachine> {
    let is_virtio = settings.take("scsihw").is_some_and(|model| model.starts_with("virtio"));
    let scsi = if is_virtio { Bus::VirtioScsi } else { Bus::Sata };
    let buses =
        [("ide", Bus::Sata), ("scsi", scsi), ("virtio", Bus::VirtioBlock), ("sata", Bus::Sata)];

    let mut all = Vec::new();
    for (prefix, bus) in buses {
        for (setting, list) in settings.take_numbered(prefix) {
            all.extend(take_disk(setting, list, bus, archive, new)?);
        }
    }

    let mut boot = Settings::options(settings.take("boot").unwrap_or_default(), "legacy");
    let order = boot.take("order").or(settings.take("bootdisk")).unwrap_or_default();
    let first = order.split(';').find_map(|name| all.iter().position(|disk| disk.label == name));
    if let Some(index) = first {
        all[..=index].rotate_right(1);
    }
    Ok(all)
}

/// Returns a disk with the data in the archive, or `None` for a drive without such data.
fn take_disk<'a>(
    setting: &'a str,
    list: &'a str,
    bus: Bus,
    archive: &Archive<'a>,
    new: &mut Translation,
) -> Result<Option<FormerDisk<'a>>, InvalidMachine> {
    let mut options = Settings::options(list, "file");
    if options.take("media") == Some("cdrom") {
        new.dropped.insert(setting.to_owned());
        return Ok(None);
    }

    let Some(&device) = archive.devices.get(setting) else {
        let source = options.take("file").unwrap_or_default();
        new.notes.push(format!(
            "The backup lacks disk {setting:?}; copy {source:?}, and import it with \"lxc storage volume import\""
        ));
        return Ok(None);
    };
    let missing = || InvalidMachine(format!("the archive lacks the data of disk {setting:?}"));
    let bytes = *archive.sizes.get(device).ok_or_else(missing)?;

    options.ignore(OF_STORAGE);
    new.drop_rest(setting, &options);
    Ok(Some(FormerDisk { label: setting, bus, file: Some(device), bytes }))
}

fn take_nics(
    settings: &mut Settings<'_>,
    to: &Destination,
    machine: &mut Machine,
) -> Result<(), InvalidMachine> {
    let board = settings.take("machine");
    machine.instance.dropped.extend(board.map(|_| "machine".to_owned()));
    let is_q35 = board.is_some_and(|board| board.contains("q35"));
    let mut names = Vec::new();

    let all = settings.take_numbered("net");
    for (index, &(setting, list)) in all.iter().enumerate() {
        let mut options = Settings::options(list, "model");
        let short = options.names().find(|name| MODELS.iter().any(|model| name.starts_with(model)));
        let nic = FormerNic {
            label: setting,
            bridge: options.take("bridge").unwrap_or_default(),
            model: options.take("model").or(short).unwrap_or_default(),
            hwaddr: options.take(short.unwrap_or("macaddr")),
            is_down: options.take_switch("link_down"),
        };

        take_firewall(&mut options, setting, &mut machine.instance);

        let position = Position { index, count: all.len() };
        let Some(mut interface) = machine.connect(&nic, position, to)? else { continue };
        let new = &mut machine.instance;
        interface.take_link(&mut options, nic.bridge, new);

        names.extend(
            name_in_guest(setting, is_q35).map(|name| format!("{}={name}", interface.name)),
        );
        new.drop_rest(setting, &options);
        interface.add_to(new);
    }

    // Windows does not name its interfaces after their slots.
    if !names.is_empty() && !is_windows(&machine.instance.config) {
        machine.instance.set(NIC_NAMES, &names.join(","));
    }
    Ok(())
}

/// Returns the name that udev has given to the NIC of a setting such as `net0`.
fn name_in_guest(setting: &str, is_q35: bool) -> Option<String> {
    let slot = NIC_SLOTS.get(setting.strip_prefix("net")?.parse::<usize>().ok()?)?;
    Some(if is_q35 { format!("enp6s{slot}") } else { format!("ens{slot}") })
}

#[cfg(test)]
mod tests;
