//! The free memory and the hypervisors of the members. They are collected in the background, so that placement asks
//! nobody. The leader asks all members, and the others ask the leader.

use super::shared;
use crate::model::host_parts::OnHost;
use crate::model::policy::Policy;
use base::id::MemberId;
use base::limits;
use futures::future::join_all;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks::Task;
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};
use shared_api::config::hardware::Platform;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// The answer of a member to a request for its free memory.
#[derive(Debug, Serialize, Deserialize)]
pub struct MemoryReport {
    /// The bytes that the member can give to new programs without swapping.
    own: u64,
    /// The last known values of all members, by node id.
    members: BTreeMap<MemberId, u64>,
    /// The members that cannot run virtual machines, as far as the member knows. It always knows about itself.
    #[serde(default)]
    without_hypervisor: BTreeSet<MemberId>,
    /// The virtual hardware of the others, as far as the member knows. It always knows its own.
    #[serde(default)]
    platforms: Platforms,
}

/// The virtual hardware that members can provide, by node id.
pub(super) type Platforms = BTreeMap<MemberId, Platform>;

/// The task that collects the free memory.
pub struct MemorySurvey;

impl Task<Context> for MemorySurvey {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(10));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        if let Some(leader) = lookup::leader(ctx).await?
            && let Some(report) = ask(&leader).await
        {
            *known(ctx) = report.members;
            *known_without_hypervisor(ctx) = report.without_hypervisor;
            shared::state(ctx).platforms.lock().extend(report.platforms);
            return Ok(());
        }

        let answers = ask_all(ctx).await?;
        let unable = answers.iter().filter(|(id, report)| report.without_hypervisor.contains(id));
        *known_without_hypervisor(ctx) = unable.map(|(id, _)| *id).collect();

        let all = answers.iter().map(|(id, report)| (*id, report.own));
        let all = all.chain([(ctx.node.id(), measure())]).collect();
        *known(ctx) = all;
        Ok(())
    }
}

/// Returns the virtual hardware that this member shares with all others on which a project may run machines. A member
/// that does not answer counts with its last report.
pub async fn shared_platform(ctx: &Context, who: &Caller, project: &str) -> Result<Platform> {
    let own = ctx.runtime().platform().await.map_err(Error::invalid)?;
    ask_all(ctx).await?;

    let allowed = ctx.db.read_local(|tx| {
        let policy = Policy::of(tx, who, project)?;
        let mut all = members::without_witnesses(tx)?;
        all.retain(|member| policy.allows(|rules| rules.check_member(&member.groups).is_ok()));
        Ok(all)
    });
    let allowed = allowed.await?;

    let known = platforms(ctx).await;
    Ok(allowed.iter().filter_map(|member| known.get(&member.id)).fold(own, Platform::shared_with))
}

/// Returns the free memory of this member, and its knowledge of the others.
pub async fn memory_report(ctx: &Context) -> MemoryReport {
    let without_hypervisor = without_hypervisor(ctx).await;
    let platforms = platforms(ctx).await;
    MemoryReport { own: measure(), members: known(ctx).clone(), without_hypervisor, platforms }
}

/// Returns the last known virtual hardware of the members.
pub(super) async fn platforms(ctx: &Context) -> Platforms {
    let own = ctx.runtime().platform().await.ok();
    let mut all = shared::state(ctx).platforms.lock().clone();
    all.remove(&ctx.node.id());
    all.extend(own.map(|own| (ctx.node.id(), own)));
    all
}

/// Returns the members that are known to be unable to run virtual machines.
pub async fn without_hypervisor(ctx: &Context) -> BTreeSet<MemberId> {
    let own = ctx.node.id();
    let mut all = known_without_hypervisor(ctx).clone();
    all.remove(&own);
    all.extend(ctx.runtime().hypervisor().await.is_err().then_some(own));
    all
}

/// Returns the last known free memory of a member in bytes.
pub fn of(ctx: &Context, node: MemberId) -> Option<u64> {
    look_up(&known(ctx), ctx.node.id(), node)
}

/// Only uses a survey that includes this member. Another one is from before its join, when the ids meant other servers.
fn look_up(survey: &BTreeMap<MemberId, u64>, own: MemberId, node: MemberId) -> Option<u64> {
    if survey.contains_key(&own) { survey.get(&node).copied() } else { (node == own).then(measure) }
}

/// Returns the reports of the other members that answer, and records their virtual hardware.
async fn ask_all(ctx: &Context) -> Result<BTreeMap<MemberId, MemoryReport>> {
    let others = lookup::answering(ctx).await?;
    let answers = others.iter().zip(join_all(others.iter().map(ask)).await);
    let answers =
        BTreeMap::from_iter(answers.filter_map(|(member, report)| Some((member.id, report?))));

    let mut known = shared::state(ctx).platforms.lock();
    for (id, report) in &answers {
        known.remove(id);
        known.extend(report.platforms.get(id).map(|platform| (*id, platform.clone())));
    }
    Ok(answers)
}

async fn ask(member: &OtherMember) -> Option<MemoryReport> {
    timeout(limits::STATE_TIMEOUT, member.remote.get(paths::INTERNAL_MEMORY)).await.ok()?.ok()
}

/// Returns the free memory of this host in bytes.
pub fn measure() -> u64 {
    let memory = host::resources::memory(Path::new("/"));
    memory.total.saturating_sub(memory.used)
}

fn known_without_hypervisor(ctx: &Context) -> MutexGuard<'_, BTreeSet<MemberId>> {
    shared::state(ctx).without_hypervisor.lock()
}

fn known(ctx: &Context) -> MutexGuard<'_, BTreeMap<MemberId, u64>> {
    shared::state(ctx).memory.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survey_from_before_the_join_is_ignored() {
        assert_eq!(
            look_up(&BTreeMap::from([(MemberId::new(1), 5)]), MemberId::new(2), MemberId::new(1)),
            None
        );
        assert!(
            look_up(&BTreeMap::from([(MemberId::new(1), 5)]), MemberId::new(2), MemberId::new(2))
                .is_some()
        );
        assert_eq!(
            look_up(
                &BTreeMap::from([(MemberId::new(1), 5), (MemberId::new(2), 7)]),
                MemberId::new(2),
                MemberId::new(1)
            ),
            Some(5)
        );
    }
}
