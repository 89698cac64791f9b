//! The checks of a failover, applied to planned moves of running instances.

use super::host_facts::{self, Forecast, Transfer};
use base::id::{InstanceId, MemberId};
use lxd_member::context::Context;
use lxd_resources::model::expand::Expanded;
use lxd_resources::owned::Candidate;
use lxd_workloads::instances::Rehearsal;
use shared_api::config::replicas::tie_to_host;
use std::collections::{BTreeMap, HashMap};

/// A running instance and the member to which it would move.
pub(crate) struct PlannedMove<'a> {
    pub instance: &'a Expanded,
    pub target: &'a Candidate,
}

/// Asks the targets, and returns for each instance the reasons why it may not start or work there.
pub(crate) async fn foresee_moves(
    ctx: &Context,
    moves: &[PlannedMove<'_>],
) -> HashMap<InstanceId, Vec<String>> {
    let mut questions: BTreeMap<MemberId, Vec<InstanceId>> = BTreeMap::new();
    for PlannedMove { instance, target } in moves {
        questions.entry(target.id).or_default().push(instance.row.id);
    }
    let answers = host_facts::ask_all(ctx, &questions, Transfer::Move).await;

    let mut all = HashMap::new();
    for PlannedMove { instance, target } in moves {
        let id = instance.row.id;
        let forecast = match answers.get(&target.id).and_then(|answer| answer.forecasts.get(&id)) {
            None | Some(Forecast::NoData(_)) => &Forecast::Unchecked,
            Some(forecast) => forecast,
        };

        let mut warnings = Vec::from_iter(forecast.problem(&target.name));
        warnings.extend(tie_to_host(&instance.devices));
        warnings.extend(Rehearsal::unchecked(instance));
        all.insert(id, warnings);
    }
    all
}
