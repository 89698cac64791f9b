//! The ports of instances on the integration bridge.
//!
//! Open vSwitch keeps its ports when the host restarts. A port is stale if its interface is missing and this run of the
//! daemon has not asked for it, because ports are added before their interfaces.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use base::id::InstanceId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::RwLock;

use super::switch::{OWNER, Switch};
use super::vsctl::Transaction;
use super::{Chassis, Error, LocalPort};
use crate::netlink::Netlink;

/// The key of `external_ids` with the id of an interface's instance.
const INSTANCE: &str = "lxd_instance";
/// The key of `external_ids` by which `ovn-controller` finds the logical port.
const LOGICAL_PORT: &str = "iface-id";

type Wanted = BTreeMap<InstanceId, Vec<LocalPort>>;

/// The latest ports of each instance that has any or whose removal is pending, by the daemon's directory.
static WANTED: Mutex<BTreeMap<PathBuf, Wanted>> = Mutex::new(BTreeMap::new());
/// Instances change their ports at the same time, but not during a repair.
static TURN: RwLock<()> = RwLock::const_new(());

/// The difference between the present and the wanted ports.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) removed: BTreeSet<String>,
    pub(super) added: Vec<(InstanceId, LocalPort)>,
}

pub(super) async fn set(
    chassis: &Chassis,
    instance: InstanceId,
    ports: &[LocalPort],
) -> Result<(), Error> {
    let _turn = TURN.read().await;
    let marker = instance.to_string();
    record_removal(chassis, instance, ports);
    let switch = Switch::read().await?;
    if !ports.is_empty() {
        switch.integration_bridge(chassis)?;
        chassis.mark(&marker)?;
    }
    let wanted = Wanted::from([(instance, ports.to_vec())]);
    Changes::of(chassis, &switch, &wanted, |_| false).write(chassis).await?;
    if ports.is_empty() {
        all_wanted().entry(chassis.root.clone()).or_default().remove(&instance);
        return chassis.unmark(&marker);
    }
    all_wanted().entry(chassis.root.clone()).or_default().extend(wanted);
    Ok(())
}

/// Records the remaining ports of an instance that gets no new ones, so that a repair completes a failed removal. An
/// interface that is not on a logical network can have the name of a former port.
pub(super) fn record_removal(chassis: &Chassis, instance: InstanceId, remaining: &[LocalPort]) {
    let mut all = all_wanted();
    let wanted = all.entry(chassis.root.clone()).or_default();
    if remaining.iter().all(|port| wanted.get(&instance).is_some_and(|old| old.contains(port))) {
        wanted.insert(instance, remaining.to_vec());
    }
}

/// Returns the ports that this run of the daemon has asked for.
pub(super) fn wanted(chassis: &Chassis) -> Wanted {
    all_wanted().get(&chassis.root).cloned().unwrap_or_default()
}

/// Restores the ports that this run of the daemon has set, and removes stale ones.
pub(super) async fn repair(chassis: &Chassis) -> Result<(), Error> {
    // Waiting would delay the instances that start later. The next repair follows soon.
    let Ok(_turn) = TURN.try_write() else { return Ok(()) };
    let wanted = wanted(chassis);
    let switch = Switch::read().await?;
    let links = Netlink::open()?.links().await?;
    let is_missing = |name: &str| links.iter().all(|link| link.name != name);
    Changes::of(chassis, &switch, &wanted, is_missing).write(chassis).await?;
    all_wanted().entry(chassis.root.clone()).or_default().retain(|_, ports| !ports.is_empty());

    let mut used = BTreeSet::from_iter(wanted.keys().copied());
    for (name, instance) in own_interfaces(chassis, &switch) {
        // The marker of a port may have been lost in a crash.
        if !is_missing(name) {
            chassis.mark(&instance.to_string())?;
            used.insert(instance);
        }
    }
    let is_unused = |marker: &&String| marker.parse().is_ok_and(|id| !used.contains(&id));
    chassis.markers().iter().filter(is_unused).try_for_each(|marker| chassis.unmark(marker))
}

impl Changes {
    /// Compares the ports of the instances in `wanted`. Ports of other instances are only removed if they are stale, or
    /// if their names are needed.
    pub(super) fn of(
        chassis: &Chassis,
        switch: &Switch,
        wanted: &Wanted,
        is_stale: impl Fn(&str) -> bool,
    ) -> Self {
        let mut added = Vec::new();
        for (instance, ports) in wanted {
            added.extend(ports.iter().map(|port| (*instance, port.clone())));
        }
        let attached = switch.bridges.get(&chassis.integration_bridge).map(|bridge| &bridge.ports);
        let mut removed = BTreeSet::new();
        for (name, instance) in own_interfaces(chassis, switch) {
            let port = switch.interfaces[name].get(LOGICAL_PORT).to_owned();
            let present = (instance, LocalPort { interface: name.to_owned(), port });
            if attached.is_some_and(|ports| ports.contains(name)) && added.contains(&present) {
                added.retain(|port| *port != present);
            } else if wanted.contains_key(&instance)
                || is_stale(name)
                || added.iter().any(|(_, port)| port.interface == name)
            {
                removed.insert(name.to_owned());
            }
        }
        Self { removed, added }
    }

    async fn write(&self, chassis: &Chassis) -> Result<(), Error> {
        let mut removal = Transaction::default();
        let mut addition = Transaction::default();
        for name in &self.removed {
            removal.add(&["--if-exists", "del-port", name]);
        }
        for (instance, LocalPort { interface, port }) in &self.added {
            addition.add(&["add-port", &chassis.integration_bridge, interface]);
            addition.set_id("Interface", interface, OWNER, &chassis.owner());
            addition.set_id("Interface", interface, INSTANCE, &instance.to_string());
            addition.set_id("Interface", interface, LOGICAL_PORT, port);
        }
        // Open vSwitch has to close an interface before a new one gets its name.
        removal.apply().await?;
        addition.store().await
    }
}

/// Returns the interfaces that this daemon has added, with their instances.
fn own_interfaces<'a>(
    chassis: &Chassis,
    switch: &'a Switch,
) -> impl Iterator<Item = (&'a str, InstanceId)> {
    let own = switch.interfaces.iter().filter(|(_, ids)| ids.belongs_to(chassis));
    own.filter_map(|(name, ids)| Some((name.as_str(), ids.get(INSTANCE).parse().ok()?)))
}

fn all_wanted() -> MutexGuard<'static, BTreeMap<PathBuf, Wanted>> {
    WANTED.lock()
}
