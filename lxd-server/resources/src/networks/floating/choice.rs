//! The choice of the member for a floating address. Only the hosts know their subnets and links, so they are asked.

use super::{Floating, Service, ingresses, targets};
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::model::{member, problems};
use crate::networks::{scoped, shared};
use base::id::MemberId;
use base::limits::STATE_TIMEOUT;
use futures::FutureExt;
use futures::future::join_all;
use host::network::capabilities;
use host::network::floating::{Addresses, Position, api_socket};
use lxd_member::context::Context;
use lxd_member::db::tables::floating_addresses::{self, Assignment};
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout;

/// The question whether a member can have an address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Question {
    floating: Floating,
    /// Whether the member also asks its neighbours for the address.
    probes: bool,
}

/// The answer of a member, from the best to the worst. The texts are the reasons.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    Suitable,
    /// The member is evacuated, its part of the network has a problem, or its kernel has rejected the address before.
    LastResort,
    Unsuitable(String),
    /// No member may have the address, because it has another user.
    InUse(String),
}

/// A member that was asked. The order of the fields is that of their importance, and the least candidate is the best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub finding: Finding,
    /// Only the instances of the member itself see the addresses of clients.
    lacks_target: bool,
    /// The number of its floating addresses.
    load: usize,
    name: String,
    pub node: MemberId,
}

/// Answers for this member, which does not have the address yet.
pub async fn answer(ctx: &Context, question: &Question) -> Finding {
    if !*ctx.ready.borrow() || ctx.stop.is_cancelled() || !ctx.db.status().quorum {
        return Finding::Unsuitable("The member is not ready".to_owned());
    }

    let Question { floating, probes } = question;
    let finding = examine(ctx, floating, *probes).await;
    if let (Ok(Finding::Suitable | Finding::LastResort), Service::Ingress { ingress, ports }) =
        (&finding, &floating.service)
        && let Err(error) = ingresses::check_host(ctx, ingress, floating.address, *ports).await
    {
        return Finding::Unsuitable(error.chain());
    }
    finding.unwrap_or_else(|error| Finding::Unsuitable(error.chain()))
}

/// Examines this host for an address that it has.
pub(super) async fn own_finding(ctx: &Context, floating: &Floating) -> Result<Finding> {
    examine(ctx, floating, false).await
}

/// Chooses the member for an address that has none, and checks that no neighbour uses the address.
pub(super) async fn first(ctx: &Context, floating: &Floating) -> Result<Assignment> {
    let mut best = best(ctx, floating, |_| true).await?;
    best.finding = ask(ctx, best.node, Question { floating: floating.clone(), probes: true }).await;

    Ok(Assignment::new(floating.address, pick(floating, vec![best])?.node))
}

/// Returns the member that would take an address from its `present` one.
pub(super) async fn successor(
    ctx: &Context,
    floating: &Floating,
    present: MemberId,
) -> Option<MemberId> {
    let best = best(ctx, floating, |node| node != present).await;
    best.ok().map(|best| best.node)
}

/// Returns the best one of the eligible members.
///
/// # Errors
/// Invalid, with the reasons of the members, if none can have the address.
pub(super) async fn best(
    ctx: &Context,
    floating: &Floating,
    is_eligible: impl Fn(MemberId) -> bool,
) -> Result<Candidate> {
    let mut members = ctx.db.read_local(members::without_witnesses).await?;
    members.retain(|member| is_eligible(member.id));

    let question = Question { floating: floating.clone(), probes: false };
    let requests = members.iter().map(|member| ask(ctx, member.id, question.clone()).boxed());
    let findings = join_all(Vec::from_iter(requests)).await;

    let assignments = ctx.db.read_local(floating_addresses::list).await?;
    let preferred = members_with_targets(ctx, floating).await?;
    let candidates = members.into_iter().zip(findings).map(|(member, finding)| Candidate {
        finding,
        lacks_target: !preferred.contains(&member.id),
        load: assignments.iter().filter(|assignment| assignment.node == member.id).count(),
        name: if ctx.node.is_clustered() { member.name } else { ctx.host.clone() },
        node: member.id,
    });
    pick(floating, candidates.collect())
}

/// Returns the members of the instances that receive the connections to an address. An ingress has none, because its
/// backends learn the addresses of clients on any member.
pub(super) async fn members_with_targets(
    ctx: &Context,
    floating: &Floating,
) -> Result<BTreeSet<MemberId>> {
    let Service::Network { network, targets } = &floating.service else {
        return Ok(BTreeSet::new());
    };
    let targets = targets::find(ctx, network, targets).await?;
    Ok(targets.iter().map(|target| target.node).collect())
}

fn pick(floating: &Floating, candidates: Vec<Candidate>) -> Result<Candidate> {
    let address = floating.address;
    let mut usable = Vec::new();
    let mut reasons = BTreeMap::<String, Vec<String>>::new();
    for candidate in candidates {
        match candidate.finding {
            Finding::Suitable | Finding::LastResort => usable.push(candidate),
            Finding::Unsuitable(reason) => reasons.entry(reason).or_default().push(candidate.name),
            Finding::InUse(user) => {
                return Err(Error::conflict(format_args!("Address {address} is in use by {user}")));
            }
        }
    }

    usable.into_iter().min().ok_or_else(|| {
        let mut text = format!("No member can take the address {address}");
        for (reason, names) in reasons {
            text += &format!(". On {}: {reason}", names.join(", "));
        }
        Error::invalid(text)
    })
}

async fn ask(ctx: &Context, node: MemberId, question: Question) -> Finding {
    if node == ctx.node.id() {
        return answer(ctx, &question).await;
    }

    let request = async {
        let member = lookup::if_answering(ctx, node).await.ok()??;
        let finding = member.remote.post(paths::INTERNAL_FLOATING, &question);
        timeout(STATE_TIMEOUT, finding).await.ok()?.ok()
    };
    request.await.unwrap_or_else(|| Finding::Unsuitable("The member does not respond".to_owned()))
}

async fn examine(ctx: &Context, floating: &Floating, probes: bool) -> Result<Finding> {
    let addresses = Addresses::read(&ctx.dir).await.map_err(host_error)?;
    if addresses.is_foreign(floating.address) {
        return Ok(Finding::InUse(format!("the host {}", ctx.host)));
    }

    let position = match locate(ctx, &addresses, floating).await {
        Ok(position) => position,
        Err(error) => return Ok(Finding::Unsuitable(error.chain())),
    };
    if probes && let Some(hwaddr) = position.probe().await.map_err(host_error)? {
        return Ok(Finding::InUse(format!("the device with the MAC address {hwaddr}")));
    }

    let is_active = member::own(ctx).await?.state == State::Member;
    let mut finding = if is_active { Finding::Suitable } else { Finding::LastResort };
    if let Service::Network { network, .. } = &floating.service
        && let Some(problem) = problems::of(ctx).of_object(&scoped::url(network))
    {
        finding = match ctx.networks().has_rules_for(network, floating.address).await {
            true => Finding::LastResort,
            false => Finding::Unsuitable(format!("The firewall rules are missing: {problem}")),
        };
    }
    Ok(finding.max(shared::state(ctx).rejections.finding(floating)))
}

/// Finds the interface for an address, and checks that this host can serve the address there.
async fn locate(ctx: &Context, addresses: &Addresses, floating: &Floating) -> Result<Position> {
    let Floating { address, settings, .. } = floating;
    let position = addresses.locate(*address, settings.parent.as_deref()).await;
    let position = position.map_err(host_error)?;

    let interface = position.interface();
    let managed = ctx.db.read_local(|tx| NETWORKS.by_name(tx, interface)).await?;
    if managed.is_some_and(|network| capabilities(&network.kind).has_forwards) {
        return Err(Error::invalid(format_args!(
            "It is in the managed network \"{interface}\"; choose an address in the network of the hosts"
        )));
    }

    if settings.has_api && api_socket(&ctx.listeners.addresses(), *address).is_none() {
        return Err(Error::invalid(
            "The API does not listen on this version of IP; set core.https_address=[::]:8443",
        ));
    }
    Ok(position)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the name of the chosen member, or the error. Only the last member has the target.
    fn choose<const N: usize>(findings: [Finding; N]) -> String {
        let floating = Floating::example();
        let candidates = findings.into_iter().zip(1..).map(|(finding, number)| Candidate {
            finding,
            lacks_target: number < N,
            load: number,
            name: format!("node{number}"),
            node: MemberId::NONE,
        });
        pick(&floating, candidates.collect()).map_or_else(|error| error.message, |best| best.name)
    }

    #[test]
    fn the_member_of_the_target_is_only_preferred_among_equally_suitable_ones() {
        use Finding::{InUse, LastResort, Suitable, Unsuitable};
        let down = || Unsuitable("No link".to_owned());

        assert_eq!(choose([Suitable, Suitable, Suitable]), "node3");
        assert_eq!(choose([Suitable, Suitable, LastResort]), "node1");
        assert_eq!(choose([down(), LastResort, down()]), "node2");
        assert_eq!(
            choose([down(), down()]),
            "No member can take the address 192.0.2.50. On node1, node2: No link"
        );
        assert_eq!(choose([Suitable, InUse("b".to_owned())]), "Address 192.0.2.50 is in use by b");
    }
}
