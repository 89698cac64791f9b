//! Applies a plan step by step and rolls back if a step fails.

use super::plan::{ClusterStep, Plan, Step};
use crate::Client;
use lxd_member::error::{Error, Result};
use std::io;
use tokio::signal;
use tokio::task::JoinHandle;

/// Applies all steps of a plan: configuration, storage pools, networks, projects, volumes, profiles and finally the cluster.
///
/// If the process is killed between two steps, the earlier ones stay applied. Running `lxd init` with the same preseed
/// completes the rest.
///
/// # Errors
/// A step failed, or the user pressed Ctrl-C before the last step. The earlier steps have been rolled back.
pub(super) async fn apply(client: &Client, plan: &Plan) -> Result<()> {
    let mut applied = Vec::new();
    let result = apply_steps(client, plan, &mut applied).await;
    if result.is_err() {
        for step in applied.into_iter().rev() {
            undo(client, step).await;
        }
    }
    result
}

/// Applies the steps in order and adds each completed one to `applied`.
async fn apply_steps<'a>(
    client: &Client,
    plan: &'a Plan,
    applied: &mut Vec<&'a Step>,
) -> Result<()> {
    let mut interrupted = tokio::spawn(signal::ctrl_c());
    for step in &plan.steps {
        check_interrupted(&interrupted)?;
        let sent = client.send(&step.request).await;
        sent.map_err(|error| error.prefix(format_args!("Failed to {}", step.action)))?;
        applied.push(step);
    }
    check_interrupted(&interrupted)?;
    let Some(step) = &plan.cluster else { return Ok(()) };
    let done = bootstrap_or_join(client, step);
    tokio::pin!(done);
    tokio::select! {
        done = &mut done => return done,
        _ = &mut interrupted => {}
    }
    crate::print_notice("Already in progress; waiting for it to finish");
    done.await
}

async fn undo(client: &Client, step: &Step) {
    if let Err(error) = client.send(&step.undo).await {
        let action = &step.action;
        crate::print_notice(format_args!("Failed to undo \"{action}\": {}", error.chain()));
    }
}

fn check_interrupted(interrupted: &JoinHandle<io::Result<()>>) -> Result<()> {
    if interrupted.is_finished() { Err(Error::invalid("Interrupted")) } else { Ok(()) }
}

async fn bootstrap_or_join(client: &Client, step: &ClusterStep) -> Result<()> {
    let done = client.run_operation(&step.request()).await;
    done.map_err(|error| {
        // Errors of a join already begin with this text.
        let failure = step.failure;
        if error.message.starts_with(failure) { error } else { error.prefix(failure) }
    })
}
