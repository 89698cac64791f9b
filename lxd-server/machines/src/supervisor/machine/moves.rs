//! The requests that move a running guest to another host.

use std::io::{Error, Result};
use std::os::fd::OwnedFd;

use super::{Machine, crashed};
use crate::control::{Files, failed};
use crate::spec::{Blueprint, Bus, Device, Devices, Disk, Hardware};
use crate::supervisor::migration;

impl Machine {
    /// Builds a machine with the hardware of another one, and begins to read its memory.
    pub(in crate::supervisor) async fn arrive(
        blueprint: &Blueprint,
        devices: &Devices,
        files: &Files,
        stream: OwnedFd,
    ) -> Result<Self> {
        let mut machine = Self::launch(&blueprint.hardware, blueprint.ports).await?;
        machine.state.change(|state| state.is_moving = true);

        let mut slots = Vec::from_iter(&blueprint.slots);
        slots.sort_by_key(|(_, slot)| slot.number);
        for (name, slot) in slots {
            let plugged = match devices.get(name) {
                Some(device) => machine.plug_into(*slot, name, device, files.get(name)).await,
                None => Err(Error::other("This host does not provide it")),
            };
            plugged.map_err(|error| failed("start", name, &error))?;
        }

        machine.reset().await?;
        migration::receive(&mut machine.qmp, stream).await?;
        Ok(machine)
    }

    pub(super) async fn describe(&mut self) -> Result<Blueprint> {
        if let Some(reason) = self.obstacle().await? {
            return Err(Error::other(reason));
        }

        let machine_type = Some(migration::machine_type(&mut self.qmp).await?);
        Ok(Blueprint {
            hardware: Hardware { machine_type, ..self.hardware.clone() },
            ports: self.ports,
            slots: self.devices.iter().map(|(name, one)| (name.clone(), one.slot)).collect(),
        })
    }

    pub(super) async fn leave(&mut self, stream: OwnedFd) -> Result<()> {
        self.state.change(|state| state.is_moving = true);
        migration::send(&mut self.qmp, stream).await
    }

    pub(super) async fn finish_transfer(&mut self) -> Result<()> {
        // A receiver that cannot load the state exits, and has logged the reason.
        migration::finish(&mut self.qmp).await.map_err(|error| match error.kind() {
            std::io::ErrorKind::Other => error,
            _ => crashed(),
        })
    }

    pub(super) async fn stay(&mut self) -> Result<()> {
        if !self.state.read(|state| state.is_moving) {
            return Ok(());
        }

        migration::cancel(&mut self.qmp).await?;
        self.qmp.run("cont").await?;
        self.state.change(|state| state.is_moving = false);
        migration::announce(&mut self.qmp).await
    }

    async fn obstacle(&mut self) -> Result<Option<String>> {
        if let Some(error) = self.state.read(|state| state.disk_error.clone()) {
            return Ok(Some(format!("A disk has paused the guest: {error}")));
        }

        for (name, plugged) in &self.devices {
            let kind = match plugged.device {
                Device::Share(_) => "a shared directory",
                Device::Disk(Disk { bus: Bus::Nvme, .. }) => "an NVMe disk",
                Device::Disk(Disk { bus: Bus::Usb, .. }) => "a USB disk",
                Device::Disk(_) | Device::Nic(_) => continue,
            };
            return Ok(Some(format!("Device \"{name}\" is {kind}")));
        }
        migration::obstacle(&mut self.qmp).await
    }
}
