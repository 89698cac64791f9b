//! The firewall between restricted projects, the other instances, the hosts and the LAN.
//!
//! Each restricted project is a *zone*, and its MAC addresses identify the senders. The member of the sender decides,
//! because NAT hides the sender from the others. All networks share one table in each of the families `inet` and
//! `bridge`, with instances as elements of sets, so the cost of a packet does not grow with their number.

mod dropped;
mod elements;
mod inspection;
mod rules;

pub use dropped::Dropped;
pub(super) use inspection::is_inspected;
pub(super) use rules::from_tunnel;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use base::id::{InstanceId, ProjectId};
use ipnet::IpNet;
use sha2::{Digest, Sha256};
use shared_api::networks::NetworkAcl;

use super::Error;
use super::missing_rules::lacks_rules;
use super::nft::{Script, delete_table};
use super::ruleset::{self, Family};
use elements::Elements;

/// The parts of the cluster that do not change with each instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    pub bridges: Arc<Vec<Bridge>>,
    /// The restricted projects.
    pub zones: Arc<Vec<ProjectId>>,
    /// The addresses of all members.
    pub hosts: BTreeSet<IpAddr>,
    /// The ports that all projects may reach.
    pub published: BTreeSet<Published>,
}

/// A managed bridge that is not a part of the LAN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bridge {
    pub name: String,
    pub subnets: Vec<IpNet>,
    /// The subnets that the LAN only reaches through published ports.
    pub closed: Vec<IpNet>,
    pub acls: Vec<NetworkAcl>,
    /// Whether its ACLs filter the traffic between its instances.
    pub filters_neighbours: bool,
}

/// A service at an address of a member, a forward or a load balancer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Published {
    pub addresses: Vec<IpAddr>,
    /// The protocol with a list such as `80,90-99`, or `None` for all ports.
    pub ports: Option<(String, String)>,
}

/// An interface of a restricted project on a [`Bridge`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nic {
    pub zone: ProjectId,
    pub bridge: String,
    pub hwaddr: [u8; 6],
    pub addresses: Vec<IpAddr>,
    /// Whether it may use any IPv4 address, because the network assigns none.
    pub is_free_in_ipv4: bool,
}

/// The host's end of an interface of a restricted project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub name: String,
    pub zone: ProjectId,
    /// Whether it may only use the addresses of its interface.
    pub is_filtered: bool,
    /// `None` if the interface is being removed.
    pub nic: Option<Nic>,
}

/// An instance, or `None` for the routers of logical networks.
pub type Owner = Option<InstanceId>;

/// The interfaces of an [`Owner`], and their ports on this host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerInterfaces {
    pub nics: Vec<Nic>,
    pub ports: Vec<Port>,
}

/// The rules that this daemon has applied.
pub struct Boundary {
    /// The name of the tables. It differs between the daemons of one host.
    table: String,
    /// The chains in the tables, or `None` if their contents are unknown.
    applied: Option<Script>,
    elements: Elements,
    /// The bridges whose packets pass the firewall.
    inspected: inspection::Inspected,
    /// The generation of the ruleset at which the rules were last found intact.
    verified: Option<u32>,
}

impl Boundary {
    /// Returns the boundary of the daemon with this directory. Changes nothing.
    pub fn new(root: &Path) -> Self {
        let hash = format!("{:x}", Sha256::digest(root.as_os_str().as_encoded_bytes()));
        let table = format!("lxd_boundary_{}", &hash[..6]);
        Self {
            table,
            applied: None,
            elements: Elements::default(),
            inspected: inspection::Inspected::default(),
            verified: None,
        }
    }

    /// Replaces the part of an owner for the next [`Self::apply`], whose layout must have its zones.
    pub fn set(&mut self, owner: Owner, part: OwnerInterfaces) {
        self.elements.set(owner, part);
    }

    /// Returns the instances that have a part.
    pub fn instances(&self) -> impl Iterator<Item = InstanceId> {
        self.elements.parts().keys().flatten().copied()
    }

    /// Changes the rules in one transaction, which only contains the differences from the last one.
    pub async fn apply(&mut self, layout: &Layout) -> Result<(), Error> {
        let filtering = layout.bridges.iter().filter(|bridge| bridge.filters_neighbours);
        let nics = self.elements.parts().values().flat_map(|part| &part.nics);
        let used = nics.map(|nic| nic.bridge.as_str());
        self.inspected
            .select(filtering.map(|bridge| bridge.name.as_str()).chain(used).collect())?;

        let has_rules = |bridge: &Bridge| {
            !layout.zones.is_empty() || !bridge.closed.is_empty() || bridge.filters_neighbours
        };
        if !layout.bridges.iter().any(has_rules) {
            self.elements.forget_written();
            return self.remove().await;
        }

        // A failed or cancelled transaction leaves the contents unknown.
        let former = self.applied.take();
        let mut script = Script::default();
        if former.is_none() {
            script += self.deletion();
            self.elements.forget_written();
        }

        let wanted = rules::chains(&self.table, layout);
        if former.as_ref() != Some(&wanted) {
            script += rules::reset(&self.table, layout);
            script += wanted.clone();
        }
        script += self.elements.take_changes(&self.table);
        script.run().await?;
        self.applied = Some(wanted);
        Ok(())
    }

    /// Lets the rules see the packets between the ports of a bridge, if they need that. A new bridge lacks the setting.
    pub async fn inspect(&self, bridge: &str) -> Result<(), Error> {
        self.inspected.enable(|name| name == bridge).await
    }

    /// Like [`Self::inspect`], for all bridges.
    pub async fn inspect_all(&self) -> Result<(), Error> {
        self.inspected.enable(|_| true).await
    }

    /// Returns whether the applied rules are still complete. Otherwise, the next change writes all of them.
    pub fn is_intact(&mut self) -> bool {
        let Some(applied) = &self.applied else { return true };

        let generation = ruleset::generation();
        if generation != self.verified && lacks_rules(applied) {
            self.applied = None;
            return false;
        }
        self.verified = generation;
        true
    }

    /// Deletes the tables, also those of an earlier run of the daemon.
    pub async fn remove(&mut self) -> Result<(), Error> {
        self.applied = None;
        let is_own = |chain: &ruleset::Chain| chain.table == self.table;
        if !ruleset::chains().is_ok_and(|all| all.iter().any(is_own)) {
            return Ok(());
        }
        self.deletion().run().await
    }

    /// Returns the connections that were dropped since the last change of the layout, but at most for some minutes.
    pub fn dropped(&self) -> Vec<Dropped> {
        if self.applied.is_some() { dropped::list(&self.table) } else { Vec::new() }
    }

    fn deletion(&self) -> Script {
        Script::lines(
            [Family::Inet, Family::Bridge].map(|family| delete_table(family, &self.table)),
        )
    }
}
