//! The measurement between a joiner and the members. The joiner coordinates it, and a member passes its requests on.

use super::wire::{Answer, Answers, Host, JOINER, Request, Step};
use super::{Participants, findings, measure, steps};
use crate::everywhere::kind::{HostObject, ObjectKind};
use crate::everywhere::of_cluster;
use crate::networks::{Networks, host_names, member_keys};
use host::network::probe::{Probe, Route};
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::peers::Remotes;
use shared_api::cluster::MemberConfigKey;
use shared_api::paths;
use std::collections::BTreeMap;

/// This server and the members of the cluster that it wants to join.
struct Join<'a> {
    ctx: &'a Context,
    cluster: &'a Remotes,
    own: Host,
    networks: Vec<HostObject>,
    members: Vec<Host>,
    probe: Option<Probe>,
}

/// Returns the reasons why the tunnels between this server and the members would not work. Changes nothing. Members that
/// cannot take part are left out.
pub async fn join_problems(
    ctx: &Context,
    cluster: &Remotes,
    name: &str,
    address: &str,
    keys: &[MemberConfigKey],
) -> Result<Vec<String>> {
    // Even a network without a tunnel may be the uplink of OVN networks in other projects.
    let all = of_cluster::<Networks>(cluster).await?;
    if all.is_empty() {
        return Ok(Vec::new());
    }

    let networks = networks(all, keys).await;
    let own = Host { name: name.to_owned(), address: address.to_owned(), ..Host::default() };
    let mut join = Join { ctx, cluster, own, networks, members: Vec::new(), probe: None };
    let subject = Request { joiner: Some(address.to_owned()), ..Request::default() };
    let findings = match measure(&mut join, subject).await {
        Ok(measurement) => findings::of(&measurement),
        Err(error) => {
            tracing::warn!("Joining without a check of the tunnels: {}", error.chain());
            Vec::new()
        }
    };
    Ok(findings
        .iter()
        .map(|finding| format!("{}. {}", finding.problem, finding.solution))
        .collect())
}

/// Returns the networks with tunnels as this server would have them, except those with conflicts that the join reports.
async fn networks(mut all: Vec<HostObject>, keys: &[MemberConfigKey]) -> Vec<HostObject> {
    all.retain(steps::has_tunnel);

    let mut located = Vec::new();
    for mut network in all {
        let Ok(own) = Networks::RULES.own_keys(&network.name, &network.kind, keys) else {
            continue;
        };
        network.config.extend(own);
        located.extend(member_keys::locate(&network).await.ok());
    }
    located
}

impl Participants for Join<'_> {
    async fn step(&mut self, request: &Request) -> Result<Answers> {
        let mut answers: Answers =
            self.cluster.post(paths::INTERNAL_CLUSTER_PROBE, request).await?;

        let own = match (&self.probe, request.step) {
            (None, _) => self.listen(request.id, &mut answers).await?,
            (Some(probe), Step::Send) => self.send(probe, request).await?,
            (Some(probe), _) => Answer::Received(probe.arrivals()),
        };
        answers.insert(JOINER, own);
        Ok(answers)
    }
}

impl Join<'_> {
    async fn listen(&mut self, id: u32, answers: &mut Answers) -> Result<Answer> {
        let mut addresses = BTreeMap::from([(JOINER, self.own.address.clone())]);
        for (node, answer) in answers {
            let Answer::Listening(member) = answer else { continue };
            // A member that has lost its link does not prevent the join, like an offline one.
            member.ends.retain(|_, end| !end.lacks_address());
            addresses.insert(*node, member.address.clone());
            self.members.push(member.clone());
        }

        self.own.resolved = host_names::resolve_all(self.ctx, &addresses, JOINER).await;
        self.own.ends = steps::ends(&self.networks, self.own.resolved[&JOINER]).await?;

        let mtus = self.logical_mtus();
        steps::add_geneve(&mut self.own, mtus).await;

        let probe = Probe::open(id, JOINER, Route::Port, self.own.ends.clone());
        self.probe = Some(probe.context("listen for test packets")?);
        Ok(Answer::Listening(self.own.clone()))
    }

    /// Returns the MTUs of the OVN networks of all projects, as the members report them.
    fn logical_mtus(&self) -> BTreeMap<String, u32> {
        let ends = self.members.iter().flat_map(|member| &member.ends);
        ends.filter(|(_, end)| end.is_geneve).map(|(name, end)| (name.clone(), end.mtu)).collect()
    }

    async fn send(&self, probe: &Probe, request: &Request) -> Result<Answer> {
        for network in request.networks.keys() {
            for end in self.members.iter().filter_map(|member| member.ends.get(network)) {
                probe.send_to(network, end.address).context("send test packets")?;
            }
            tokio::time::sleep(steps::PACE).await;
        }
        Ok(Answer::Done)
    }
}
