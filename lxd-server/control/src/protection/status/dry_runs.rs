//! The regular dry run of this member's failover. Warnings and metrics use its result, so they send no requests.

use crate::protection::plan::verdicts::{Verdict, is_meant_to_fail_over};
use crate::protection::plan::{self, IfTied};
use crate::protection::shared;
use base::id::InstanceId;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::tasks::Task;
use lxd_workloads::replicas::scope;
use parking_lot::MutexGuard;
use shared_api::protection::Readiness;
use std::collections::HashMap;
use std::time::Duration;

/// The task that plans the failover of this member's instances.
pub struct FailoverChecks;

/// The result of the latest dry run for one instance.
pub(crate) struct Checked {
    verdict: Verdict,
    /// Whether the previous run has found problems, too.
    is_lasting: bool,
}

impl Task<Context> for FailoverChecks {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(30));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let own = scope::own(ctx).await?;
        let scopes = own.iter().filter(|scope| is_meant_to_fail_over(scope)).cloned().collect();
        let steps = plan::plan(ctx, scopes, IfTied::Stay).await?;

        let mut results = results(ctx);
        let former = std::mem::take(&mut *results);
        for step in steps {
            let id = step.scope.id();
            let is_lasting = former.get(&id).is_some_and(|one| !one.verdict.problems.is_empty());
            results.insert(id, Checked { verdict: step.verdict, is_lasting });
        }
        Ok(())
    }
}

/// Returns whether an instance was ready to fail over at its last check.
pub fn was_ready(ctx: &Context, id: InstanceId) -> Option<bool> {
    Some(results(ctx).get(&id)?.verdict.readiness == Some(Readiness::Ready))
}

/// Returns the last verdict on an instance, unless its problems are new. Those of a first round or a move pass.
pub(crate) fn lasting(ctx: &Context, id: InstanceId) -> Verdict {
    let results = results(ctx);
    results.get(&id).filter(|one| one.is_lasting).map(|one| one.verdict.clone()).unwrap_or_default()
}

fn results(ctx: &Context) -> MutexGuard<'_, HashMap<InstanceId, Checked>> {
    let all = &shared::state(ctx).checks;
    all.lock()
}
