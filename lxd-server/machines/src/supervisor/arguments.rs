//! The command line of QEMU. Apart from `raw.qemu`, text of users only appears in JSON or as a whole argument.

use std::os::fd::RawFd;

use serde_json::json;

use super::{link, services};
use crate::spec::{self, Hardware, Uefi};
use crate::{ScreenProtocol, port};

/// The names of further serial ports, by which older images and those of Incus recognise their host.
const OTHER_PORTS: [&str; 2] = ["org.linuxcontainers.lxd", "org.linuxcontainers.incus"];

/// The first slot of the PCIe ports. Each slot has eight.
const FIRST_SLOT: usize = 0x10;

struct Arguments(Vec<String>);

/// Returns the arguments for a paused machine without disks and network cards.
pub(super) fn all(hardware: &Hardware, ports: usize, monitor: RawFd) -> Vec<String> {
    let mut all = Arguments(["-S", "-nodefaults", "-no-user-config"].map(str::to_owned).into());
    all.add("-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny");
    all.add("-chardev", format!("socket,id=monitor,fd={monitor}"));
    all.add("-mon", "chardev=monitor,mode=control");

    all.add_board(hardware);
    all.add_controllers(ports);
    all.add_agent();
    all.add_consoles(hardware);
    if let Some(uefi) = &hardware.uefi {
        all.add_uefi(uefi);
    }
    if hardware.has_tpm {
        all.add("-chardev", format!("socket,id=tpm,path={}", services::TPM_SOCKET));
        all.add("-tpmdev", "emulator,id=tpm,chardev=tpm");
        all.add("-device", "tpm-crb,tpmdev=tpm");
    }

    [all.0, hardware.raw.clone()].concat()
}

impl Arguments {
    fn add(&mut self, option: &str, value: impl ToString) {
        self.0.extend([option.to_owned(), value.to_string()]);
    }

    fn add_board(&mut self, hardware: &Hardware) {
        // Nehalem is the simplest model with x86-64-v2, which some distributions require.
        self.add("-accel", if hardware.is_emulated { "tcg" } else { "kvm" });
        self.add("-cpu", if hardware.is_emulated { "Nehalem" } else { "host" });
        self.add("-smp", hardware.cpus);

        // virtiofsd maps the memory of the guest.
        let size = format!("{}K", hardware.memory >> 10);
        self.add("-m", &size);
        self.add("-object", format!("memory-backend-memfd,id=memory,size={size},share=on"));

        let kind = hardware.machine_type.as_deref().unwrap_or("q35").replace(',', ",,");
        self.add("-machine", format!("type={kind},sata=off,memory-backend=memory"));
        if hardware.machine_type.is_some() {
            self.add("-incoming", "defer");
        }

        // Nothing would wake a suspended guest.
        self.add("-global", "ICH9-LPC.disable_s3=1");
        self.add("-global", "ICH9-LPC.disable_s4=1");

        // cloud-init and the loaders of the agent look for this name.
        self.add("-smbios", "type=2,product=LXD");
        if let Some(uuid) = &hardware.uuid {
            self.add("-uuid", uuid);
        }
    }

    fn add_controllers(&mut self, ports: usize) {
        self.add("-device", "virtio-scsi-pci,id=scsi");
        self.add("-device", "virtio-rng-pci");
        self.add("-device", "qemu-xhci,id=usb");
        for index in 0..ports {
            let number = index + 1;
            let address = format!("{:x}.{}", FIRST_SLOT + index / 8, index % 8);
            self.add("-device", format!("pcie-root-port,id=port{number},chassis={number},addr={address},multifunction=on"));
        }
    }

    fn add_agent(&mut self) {
        let options = "security_model=none,readonly=on,multidevs=remap";
        self.add("-fsdev", format!("local,id=config,path={},{options}", spec::CONFIG));
        self.add("-device", "virtio-9p-pci,fsdev=config,mount_tag=config");

        self.add("-chardev", format!("socket,id=agent,path={},server=on,wait=off", link::SOCKET));
        self.add("-device", "virtio-serial-pci,max_ports=8");
        self.add("-device", format!("virtserialport,id=agent,chardev=agent,name={}", port::NAME));
        for name in OTHER_PORTS {
            self.add("-device", format!("virtserialport,name={name}"));
        }
    }

    fn add_consoles(&mut self, hardware: &Hardware) {
        self.add("-chardev", "stdio,id=console,signal=off");
        self.add("-serial", "chardev:console");

        self.add("-display", "none");
        self.add("-device", "virtio-vga");
        self.add("-device", "usb-tablet");
        self.add("-vnc", format!("unix:{}", ScreenProtocol::Vnc.socket()));
        if hardware.has_spice {
            let socket = ScreenProtocol::Spice.socket();
            self.add("-spice", format!("unix=on,addr={socket},disable-ticketing=on"));
        }
    }

    fn add_uefi(&mut self, uefi: &Uefi) {
        let code = json!({"driver": "file", "node-name": "code", "filename": uefi.code, "read-only": true});
        self.add("-blockdev", code);
        self.add(
            "-blockdev",
            json!({"driver": "file", "node-name": "nvram", "filename": spec::NVRAM}),
        );
        self.add("-machine", "pflash0=code,pflash1=nvram");

        if uefi.needs_smm {
            self.add("-machine", "smm=on");
            self.add("-global", "driver=cfi.pflash01,property=secure,value=on");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emulation_only_changes_the_processor() {
        let [real, emulated] = [false, true]
            .map(|is_emulated| all(&Hardware { is_emulated, ..Hardware::default() }, 8, 3));

        let different = real.iter().zip(&emulated).filter(|(one, other)| one != other);
        assert_eq!(Vec::from_iter(different.map(|(real, _)| real)), ["kvm", "host"]);
        assert_eq!(real.len(), emulated.len());
    }
}
