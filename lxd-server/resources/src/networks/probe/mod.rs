//! Measures the tunnels between the members with test packets, for `lxc cluster doctor` and before a join.
//!
//! A coordinator has all hosts listen, send and report, each step on all of them at once. It repeats the last two steps
//! for the networks in which packets are missing.

mod findings;
mod join;
mod measurement;
pub(super) mod steps;
mod trial;
mod wire;

pub(super) use findings::list;
pub use join::join_problems;
pub use steps::{step_everywhere, step_here};
pub(super) use trial::try_encrypted;
pub use wire::{Answer, Answers, Request};

use super::{encryption, ovn};
use crate::everywhere::kind::HostObject;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, Member, State};
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::Result;
use measurement::Measurement;
use shared_api::health::TunnelReport;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wire::Step;

/// The milliseconds for which each round waits for its packets.
const WAITS: [u64; 6] = [0, 20, 100, 400, 1000, 1500];
/// Time after which no further round begins.
const DURATION_MAX: Duration = Duration::from_secs(20);

/// The hosts of a measurement.
trait Participants {
    /// Has all hosts take one step of the measurement, and returns their answers.
    fn step(&mut self, request: &Request) -> impl Future<Output = Result<Answers>> + Send;
}

struct Members<'a>(&'a Context);

impl Participants for Members<'_> {
    async fn step(&mut self, request: &Request) -> Result<Answers> {
        step_everywhere(self.0, request).await
    }
}

/// Measures the tunnels of all networks between all members. Needs no quorum.
pub async fn report(ctx: &Context) -> Result<TunnelReport> {
    let mut report = TunnelReport::default();
    let members = measured_members(ctx).await?;
    if members.len() < 2 {
        return Ok(report);
    }

    let mut networks = ctx.db.read_local(|tx| NETWORKS.list(tx)).await?;
    networks.retain(|network| !network.state.is_pending());
    let has_geneve = networks.iter().any(|network| ovn::is_logical(&network.kind));
    if !has_geneve
        && !networks
            .iter()
            .any(|network| steps::has_tunnel(&HostObject::of(network, ctx.node.id())))
    {
        return Ok(report);
    }

    // Each can wait for a silent member.
    let mut hosts = Members(ctx);
    let (measurement, cleartext) =
        tokio::join!(measure(&mut hosts, Request::default()), encryption::describe_cleartext(ctx));
    let measurement = measurement?;
    report.cleartext = cleartext?;
    report.findings = findings::of(&measurement);

    report.unchecked = unchecked("tunnels", &members, |node| measurement.absence(node));
    report
        .unchecked
        .extend(unchecked("Geneve tunnels", &members, |node| measurement.geneve_absence(node)));
    Ok(report)
}

async fn measured_members(ctx: &Context) -> Result<Vec<Member>> {
    let mut members = ctx.db.read_local(members::without_witnesses).await?;
    members.retain(|member| member.state != State::Joining);
    Ok(members)
}

/// Returns a remark for each reason why these tunnels of some members were not measured.
fn unchecked<'a>(
    tunnels: &str,
    members: &[Member],
    absence: impl Fn(MemberId) -> Option<&'a str>,
) -> Vec<String> {
    absent(members, absence)
        .iter()
        .map(|(reason, names)| format!("the {tunnels} of {} ({reason})", list(names)))
        .collect()
}

/// Returns the names of the members that were not measured, by the reason.
fn absent<'a>(
    members: &[Member],
    absence: impl Fn(MemberId) -> Option<&'a str>,
) -> BTreeMap<&'a str, BTreeSet<&str>> {
    let mut absent = BTreeMap::<&str, BTreeSet<&str>>::new();
    for member in members {
        if let Some(reason) = absence(member.id) {
            absent.entry(reason).or_default().insert(&member.name);
        }
    }
    absent
}

/// Coordinates a measurement. `subject` has the joiner or the network of a trial, if there is one.
async fn measure(hosts: &mut impl Participants, subject: Request) -> Result<Measurement> {
    let begin = Instant::now();
    let mut request = Request { id: rand::random(), ..subject };
    let mut measurement = Measurement::default();
    take(Step::Listen, hosts, &mut request, &mut measurement).await?;

    for wait in WAITS {
        request.networks = measurement.incomplete_networks();
        if request.networks.is_empty() {
            break;
        }

        take(Step::Send, hosts, &mut request, &mut measurement).await?;
        sleep(Duration::from_millis(wait)).await;
        take(Step::Report, hosts, &mut request, &mut measurement).await?;
        if begin.elapsed() > DURATION_MAX {
            break;
        }
    }

    // After a failure, the probes expire.
    let _ = hosts.step(&Request { step: Step::Close, ..request }).await;
    Ok(measurement)
}

async fn take(
    step: Step,
    hosts: &mut impl Participants,
    request: &mut Request,
    measurement: &mut Measurement,
) -> Result<()> {
    request.step = step;
    measurement.record(hosts.step(request).await?);
    request.members = measurement.members();
    request.addresses = measurement.addresses(request.trial.is_some());
    Ok(())
}

#[cfg(test)]
mod tests;
