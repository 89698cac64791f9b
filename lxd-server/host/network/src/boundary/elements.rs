//! The elements that the interfaces of restricted projects have in the sets of the boundary.

use std::collections::BTreeMap;
use std::mem;
use std::net::{IpAddr, Ipv6Addr};

use base::id::ProjectId;

use super::{Nic, Owner, OwnerInterfaces, Port};
use crate::hwaddr_text;
use crate::nft::{Script, bits, nft};

/// The elements of all owners.
#[derive(Default)]
pub(super) struct Elements {
    parts: BTreeMap<Owner, OwnerInterfaces>,
    /// One claim for each interface that has an element. The first one counts.
    claims: BTreeMap<Slot, Vec<Chain>>,
    /// The state in the kernel of the elements that may have changed. `None` means that one is missing there.
    written: BTreeMap<Slot, Option<Chain>>,
}

/// The elements of one owner.
struct List(Vec<(Slot, Chain)>);

/// The identity of an element.
type Slot = (Set, Key);
/// The zone whose chain an element selects, if it is in a map.
type Chain = Option<ProjectId>;

/// A set that `rules.rs` declares.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Set {
    family: &'static str,
    name: &'static str,
    /// The zone, if each has this set.
    zone: Option<ProjectId>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Value(Value),
    Port(String),
    OfPort(String, Value),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Hwaddr([u8; 6]),
    Address(IpAddr),
    /// The address in a neighbour advertisement.
    Target(Ipv6Addr),
}

impl Elements {
    /// Replaces the elements of an owner. The work does not depend on the number of others.
    pub(super) fn set(&mut self, owner: Owner, part: OwnerInterfaces) {
        let former = self.parts.remove(&owner).unwrap_or_default();
        if former != part {
            List::of(&former).0.into_iter().for_each(|(slot, chain)| self.release(slot, chain));
            List::of(&part).0.into_iter().for_each(|(slot, chain)| self.hold(slot, chain));
        }
        if part != OwnerInterfaces::default() {
            self.parts.insert(owner, part);
        }
    }

    pub(super) const fn parts(&self) -> &BTreeMap<Owner, OwnerInterfaces> {
        &self.parts
    }

    /// Notes that the sets of the kernel are empty.
    pub(super) fn forget_written(&mut self) {
        self.written = self.claims.keys().map(|slot| (slot.clone(), None)).collect();
    }

    /// Returns the commands for the changes since the last call.
    pub(super) fn take_changes(&mut self, table: &str) -> Script {
        let mut deleted = Vec::new();
        let mut added = Vec::new();
        for (slot, written) in mem::take(&mut self.written) {
            let wanted = self.wanted(&slot);
            if written != wanted {
                deleted.extend(written.map(|_| (slot.clone(), None)));
                added.extend(wanted.map(|chain| (slot, chain)));
            }
        }

        let mut script = command("delete", table, deleted);
        script += command("add", table, added);
        script
    }

    fn wanted(&self, slot: &Slot) -> Option<Chain> {
        self.claims.get(slot)?.first().copied()
    }

    fn hold(&mut self, slot: Slot, chain: Chain) {
        self.remember(&slot);
        self.claims.entry(slot).or_default().push(chain);
    }

    fn release(&mut self, slot: Slot, chain: Chain) {
        self.remember(&slot);
        let mut claims = self.claims.remove(&slot).unwrap_or_default();
        if let Some(position) = claims.iter().rposition(|claim| *claim == chain) {
            claims.remove(position);
        }
        if !claims.is_empty() {
            self.claims.insert(slot, claims);
        }
    }

    fn remember(&mut self, slot: &Slot) {
        let present = self.wanted(slot);
        self.written.entry(slot.clone()).or_insert(present);
    }
}

impl List {
    fn of(part: &OwnerInterfaces) -> Self {
        let mut all = Self(Vec::new());
        part.nics.iter().for_each(|nic| all.add_nic(nic));
        part.ports.iter().for_each(|port| all.add_port(port));
        all
    }

    fn add_nic(&mut self, nic: &Nic) {
        let hwaddr = Value::Hwaddr(nic.hwaddr);
        self.0.push(((Set::shared("inet", "senders"), Key::Value(hwaddr)), Some(nic.zone)));

        let addresses = nic.addresses.iter().map(|address| {
            ("inet", if address.is_ipv4() { "ip" } else { "ip6" }, Value::Address(*address))
        });
        let hwaddrs = ["inet", "bridge"].map(|family| (family, "ether", hwaddr));
        for (family, name, value) in addresses.chain(hwaddrs) {
            for zone in [None, Some(nic.zone)] {
                self.0.push(((Set { family, name, zone }, Key::Value(value)), None));
            }
        }
    }

    fn add_port(&mut self, port: &Port) {
        let name = || Key::Port(port.name.clone());
        self.0.push(((Set::shared("bridge", "receivers"), name()), Some(port.zone)));
        if !port.is_filtered {
            return;
        }

        let mut add = |set, key| self.0.push(((Set::shared("bridge", set), key), None));
        add("filtered", name());
        let Some(nic) = &port.nic else { return };
        if nic.is_free_in_ipv4 {
            add("free_in_ipv4", name());
        }

        let own = |value| Key::OfPort(port.name.clone(), value);
        add("own_ether", own(Value::Hwaddr(nic.hwaddr)));
        for &address in &nic.addresses {
            add(if address.is_ipv4() { "own_ip" } else { "own_ip6" }, own(Value::Address(address)));
            if let IpAddr::V6(address) = address {
                add("own_targets", own(Value::Target(address)));
            }
        }
    }
}

impl Set {
    const fn shared(family: &'static str, name: &'static str) -> Self {
        Self { family, name, zone: None }
    }
}

impl Key {
    fn script(&self) -> Script {
        match self {
            Self::Value(value) => value.script(),
            Self::Port(name) => nft!("\"{name}\"", name),
            Self::OfPort(name, value) => nft!("\"{name}\" . {value}", name, value = value.script()),
        }
    }
}

impl Value {
    fn script(self) -> Script {
        match self {
            Self::Hwaddr(hwaddr) => nft!("{hwaddr}", hwaddr = hwaddr_text(hwaddr)),
            Self::Address(address) => nft!("{address}", address),
            Self::Target(address) => bits(address),
        }
    }
}

/// Returns one command for each set that has some of these elements.
fn command(verb: &str, table: &str, elements: Vec<(Slot, Chain)>) -> Script {
    let mut by_set = BTreeMap::<Set, Vec<Script>>::new();
    for ((set, key), zone) in elements {
        let verdict = zone.map(|zone| nft!(" : goto zone_{zone}", zone = zone.get()));
        by_set.entry(set).or_default().push(nft!("{key}{verdict}", key = key.script(), verdict));
    }

    let mut script = Script::default();
    for (Set { family, name, zone }, items) in by_set {
        let suffix = zone.map(|zone| nft!("_{zone}", zone = zone.get()));
        script += nft!(
            "{verb} element {family} {table} tenant_{name}{suffix} {{ {items} }}\n",
            verb,
            family,
            table,
            name,
            suffix,
            items = Script::list(items),
        );
    }
    script
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::id::InstanceId;

    #[test]
    fn an_element_stays_until_its_last_owner_has_left() {
        let part = |number| {
            let nic = Nic {
                zone: ProjectId::new(1),
                bridge: "br0".to_owned(),
                hwaddr: [2, 0, 0, 0, 0, number],
                addresses: vec![[10, 0, 0, 5].into()],
                is_free_in_ipv4: false,
            };
            OwnerInterfaces { nics: vec![nic], ports: Vec::new() }
        };
        let mut elements = Elements::default();
        let mut change = |number: u8, part| {
            elements.set(Some(InstanceId::new(number.into())), part);
            elements.take_changes("t").text().unwrap().to_owned()
        };

        assert!(change(1, part(1)).contains("add element inet t tenant_ip { 10.0.0.5 }"));
        assert_eq!(change(1, part(1)), "");
        for script in [change(2, part(2)), change(2, OwnerInterfaces::default())] {
            assert!(script.contains("02:00:00:00:00:02") && !script.contains("10.0.0.5"));
        }
        let last = change(1, OwnerInterfaces::default());
        assert!(last.contains("delete element inet t tenant_ip { 10.0.0.5 }"), "{last}");
    }
}
