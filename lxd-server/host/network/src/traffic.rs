//! The forwards, load balancers and ACLs of a network. Their rules are in one table of nftables, which is replaced at once.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use shared_api::load_balancers::NetworkLoadBalancer;
use shared_api::networks::{NetworkAcl, NetworkForward};

use super::nft::{Script, delete_table, nft};
use super::plan::Plan;
use super::ruleset::Family;
use super::{acls, forwards};

/// Forwards, load balancers and ACLs that administrators define for a network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The forwards of this member, and the floating ones.
    pub forwards: Vec<NetworkForward>,
    pub load_balancers: Vec<NetworkLoadBalancer>,
    /// Targets of forwards and load balancers that are on other members.
    pub remote_targets: BTreeSet<IpAddr>,
    /// The addresses at which the API listens, if the network has forwards or load balancers.
    pub api: Vec<SocketAddr>,
    /// The ACLs of the network.
    pub acls: Vec<NetworkAcl>,
    /// The VLANs of the instances of all members, or `None` if none of them chooses its VLANs.
    pub vlans: Option<BTreeSet<u16>>,
}

/// Returns commands that replace the rules of a network, or remove them if the plan has none.
pub(super) fn script(plan: &Plan) -> Script {
    let table = table(&plan.name);
    let mut script = delete_table(Family::Inet, &table);
    if needs_table(plan) {
        let forwards = forwards::chains(plan);
        let acls = acls::chains(plan);
        script += nft!("table inet {table} {{\n{forwards}{acls}}}\n", table, forwards, acls);
    }
    script
}

fn needs_table(plan: &Plan) -> bool {
    let Traffic { forwards, load_balancers, .. } = &plan.traffic;
    !forwards.is_empty() || !load_balancers.is_empty() || plan.access.is_some()
}

fn table(network: &str) -> String {
    format!("lxd_traffic_{network}")
}
