//! The names of the interfaces that instances have on the host.
//!
//! Firewall rules match interfaces by name, and are in place before the interface exists. An instance therefore
//! reserves a name before it gets rules, and keeps it until they are removed, even if it deletes the interface.

use std::collections::BTreeMap;

use base::id::InstanceId;
use containers::{Container, Device, Devices};
use parking_lot::Mutex;

use super::{Error, Instance, devices, nics};

/// The id of the instance that has each name. A restarted daemon fills it when it resumes its containers.
#[derive(Default)]
pub(super) struct HostNames(Mutex<BTreeMap<String, InstanceId>>);

impl HostNames {
    /// Reserves the names of the interfaces of an instance, in addition to those that it has.
    ///
    /// # Errors
    /// A name belongs to another instance or to an interface of the host.
    pub(super) fn reserve(&self, container: &Container, instance: &Instance) -> Result<(), Error> {
        let recorded = container.devices();
        let wanted = nics::all(instance)?;
        let is_running = container.running().is_some();
        let mut owners = self.0.lock();
        for (_, name) in names(&recorded).filter(|_| is_running) {
            owners.entry(name.to_owned()).or_insert(instance.id);
        }
        for (device, name) in names(&wanted) {
            let is_taken = match owners.get(name) {
                Some(owner) if *owner != instance.id => true,
                Some(_) if is_running => false,
                _ => {
                    containers::has_interface(name).map_err(Error::host("look for an interface"))?
                }
            };
            if is_taken {
                return Err(taken(device, name));
            }
        }
        owners.extend(names(&wanted).map(|(_, name)| (name.to_owned(), instance.id)));
        Ok(())
    }

    /// Releases the names of an instance whose rules have been removed or replaced, except those of its running container.
    pub(super) fn release(&self, container: &Container, id: InstanceId) {
        let attached = container.running().map(|_| container.devices()).unwrap_or_default();
        let is_attached = |name: &str| names(&attached).any(|(_, attached)| attached == name);
        self.0.lock().retain(|name, owner| *owner != id || is_attached(name));
    }

    /// Waits until the kernel has removed the interfaces of a stopped container, which it does in the background if the
    /// monitor was killed.
    pub(super) async fn wait_for_removal(&self, container: &Container, id: InstanceId) {
        let recorded = container.devices();
        let is_free = |name: &&str| self.0.lock().get(*name).is_none_or(|owner| *owner == id);
        let left: Vec<_> =
            names(&recorded).map(|(_, name)| name).filter(is_free).map(str::to_owned).collect();
        if container.ended().is_none() && !left.is_empty() {
            // An interface that remains is reported by the reservation.
            let _ = tokio::task::spawn_blocking(move || containers::wait_for_removal(&left)).await;
        }
    }
}

/// Returns the error for a device whose name on the host belongs to another interface.
pub(super) fn taken(device: &str, name: &str) -> Error {
    devices::failed(device, &format!("Interface \"{name}\" already exists on the host"))
}

/// Returns the devices that have an end on the host, each with the name of that end.
fn names(devices: &Devices) -> impl Iterator<Item = (&str, &str)> {
    devices.iter().filter_map(|(name, device)| match device {
        Device::Nic(nic) => Some((name.as_str(), nic.host_end()?)),
        _ => None,
    })
}
