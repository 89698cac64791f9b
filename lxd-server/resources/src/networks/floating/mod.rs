//! Floating addresses of forwards, load balancers and ingresses. One member at a time has such an address.
//!
//! An address only changes its member in three ways, each of which excludes a second user. The member removes it from its
//! host and then names a successor (`task`). Or a fence has outlasted its lease ([`fail_over`]). Or it has no member, and no
//! neighbour answers a probe for it (`choice`).

mod choice;
mod held;
mod ingresses;
mod rejections;
mod requests;
mod status;
mod targets;
mod task;

pub use choice::{Finding, Question, answer};
pub(super) use held::Held;
pub use held::{Lease, follow_lease, needs_lease};
pub(crate) use ingresses::{answers_for, check_host, decline};
pub(super) use rejections::Rejections;
pub(super) use requests::{admit, check, wait_for_members};
pub use status::{behind_external_routes, conditions, fragile_addresses};
pub use task::{Absence, FloatingAddresses, leave};

use crate::model::cache;
use base::id::MemberId;
use host::network::{all_backends, all_targets};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::floating_addresses::{self, Assignment};
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::db::tables::{self, load_balancers, network_forwards};
use lxd_member::error::{Error, Result};
use replicated_sqlite::leases::ExpiredFence;
use serde::{Deserialize, Serialize};
use shared_api::config::floating::{Settings, settings};
use shared_api::load_balancers::NetworkLoadBalancer;
use shared_api::networks::NetworkForward;
use shared_api::paths;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// A forward, load balancer or ingress whose address floats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Floating {
    address: IpAddr,
    url: String,
    settings: Settings,
    #[serde(flatten)]
    service: Service,
}

/// The receiver of the connections to a floating address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum Service {
    /// A forward or load balancer, whose rules all members have.
    Network {
        /// The name of a bridge.
        network: String,
        /// The addresses to which it sends connections.
        targets: BTreeSet<IpAddr>,
    },
    /// An ingress, whose proxy and rules only the member with the address has.
    Ingress { ingress: String, ports: [u16; 2] },
}

impl Floating {
    pub(super) fn of_forward(network: &Object, forward: &NetworkForward) -> Option<Self> {
        Some(Self {
            settings: settings(&forward.config)?,
            address: forward.listen_address.parse().ok()?,
            url: paths::network_forward(&network.name, &forward.listen_address),
            service: Service::Network {
                network: network.name.clone(),
                targets: all_targets(forward).collect(),
            },
        })
    }

    pub(super) fn of_balancer(network: &Object, balancer: &NetworkLoadBalancer) -> Option<Self> {
        Some(Self {
            settings: settings(&balancer.config)?,
            address: balancer.listen_address.parse().ok()?,
            url: paths::network_load_balancer(&network.name, &balancer.listen_address),
            service: Service::Network {
                network: network.name.clone(),
                targets: all_backends(balancer).collect(),
            },
        })
    }
}

/// Reassigns the addresses of a member whose lease has ended. If an operator vouches that its host `is_off`, this
/// includes those that it keeps without a lease.
pub async fn fail_over(ctx: &Context, fence: ExpiredFence, is_off: bool) -> Result<()> {
    let node = MemberId::new(fence.node());
    let mut lost = ctx.db.read(|tx| floating_addresses::of_member(tx, node)).await?;
    lost.retain(|assignment| is_off || !assignment.is_kept);

    for old in lost {
        let successor = match ctx.db.read_local(|tx| find(tx, old.address)).await? {
            Some(floating) => choice::successor(ctx, &floating, node).await,
            None => None,
        };

        let new = successor.map(|successor| Assignment::new(old.address, successor));
        let written = ctx.db.write_idempotent(|tx| match fence.holds(tx)? {
            true => floating_addresses::replace(tx, old, new),
            false => Err(Error::conflict("The member of the floating address has returned")),
        });
        written.await?;
        tracing::warn!(address = %old.address, "A floating address was taken from a lost member");
    }
    Ok(())
}

/// Returns the forwards, load balancers and ingresses whose addresses float.
fn all(tx: &mut Tx<'_>) -> Result<Vec<Floating>> {
    let forwards = network_forwards::all(tx)?;
    let balancers = load_balancers::all(tx)?;
    let ingresses = tables::ingresses::list(tx)?;
    let floating = ingresses.iter().filter(|ingress| ingress.is_floating);
    let mut all = Vec::from_iter(floating.map(Floating::of_stored));
    if forwards.is_empty() && balancers.is_empty() {
        return Ok(all);
    }

    for network in NETWORKS.list(tx)? {
        let forwards = forwards.iter().filter(|forward| forward.network == network.id);
        all.extend(forwards.filter_map(|forward| Floating::of_forward(&network, &forward.forward)));

        let balancers = balancers.iter().filter(|balancer| balancer.network == network.id);
        all.extend(
            balancers.filter_map(|balancer| Floating::of_balancer(&network, &balancer.balancer)),
        );
    }
    Ok(all)
}

async fn cached(ctx: &Context) -> Result<Arc<Vec<Floating>>> {
    cache::list(ctx, |tx, _| all(tx)).await
}

fn find(tx: &mut Tx<'_>, address: IpAddr) -> Result<Option<Floating>> {
    Ok(all(tx)?.into_iter().find(|assignment| assignment.address == address))
}

#[cfg(test)]
impl Floating {
    fn example() -> Self {
        Self {
            address: "192.0.2.50".parse().unwrap(),
            url: String::new(),
            settings: Settings::default(),
            service: Service::Network { network: String::new(), targets: BTreeSet::new() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::{Map, ingress};

    #[test]
    fn members_of_the_preceding_release_understand_a_forward() {
        let text = r#"{"address": "192.0.2.50", "network": "", "url": "", "targets": [],
            "settings": {"parent": null, "has_api": false}}"#;
        let former: serde_json::Value = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_value(Floating::example()).unwrap(), former);

        let settings = ingress::Settings::of(&Map::new());
        let ingress = Floating::of_ingress("public", [192, 0, 2, 50].into(), &settings);
        for floating in [Floating::example(), ingress] {
            let sent = serde_json::to_string(&floating).unwrap();
            assert_eq!(serde_json::from_str::<Floating>(&sent).unwrap(), floating);
        }
    }
}
