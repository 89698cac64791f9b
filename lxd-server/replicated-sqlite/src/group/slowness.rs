//! Adapts a member's [`Pace`](crate::transport::pace::Pace) to the delays that it observes: those of its timers, which show a
//! host without free processor time, and those of responses, which show slow members, links and disks.

use crate::group::parts::Parts;
use crate::transport::pace::Delays;
use std::time::Duration;

/// Chooses the pace for the delays of this member's timers, `own`, and for those of the responses.
pub(super) fn adapt(member: &Parts, own: &Delays) {
    member.links.pace().allow_for(own.repeated().max(delay_of_majority(member)));
}

/// Returns the delay within which a majority responds. A slow minority does not count, because it must be replaced
/// quickly. Neither does a missing majority, which longer timeouts would only report later.
fn delay_of_majority(member: &Parts) -> Duration {
    let membership = member.view.receiver().borrow().membership.clone();
    let delay = |voter| match voter == member.identity.node {
        true => Some(Duration::ZERO),
        false => member.links.delay(voter),
    };
    let mut delays: Vec<Duration> = membership.voter_ids().filter_map(delay).collect();
    delays.sort_unstable();
    delays.get(membership.voter_ids().count() / 2).copied().unwrap_or_default()
}
