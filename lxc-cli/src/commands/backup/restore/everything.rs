//! `lxc backup restore --all`: sends the requests of the server's plan.

use anyhow::{Context as _, ensure};
use reqwest::Method;
use serde::de::IgnoredAny;
use shared_api::backups::{Plan, PlannedRequest, Step};
use shared_api::paths;

use crate::commands::backup::repository::{Failures, Repository};
use crate::error::ErrorWithHint;
use crate::ui::Ui;

const NOTHING: &str = "Nothing to restore";

pub(super) async fn plan(repository: &Repository, query: &[(&str, &str)]) -> anyhow::Result<Plan> {
    let url = paths::with_query(&paths::of_target(paths::TARGET_PLAN, &repository.name), query);
    let _progress = repository.ui.progress("Reading the backups");
    // Unlike `get`, this accepts no plan from an outdated database.
    Ok(repository.client.get_tagged(&url).await?.value)
}

/// Prints the steps and the notes.
pub(super) fn print(ui: Ui, plan: &Plan) -> anyhow::Result<()> {
    match plan.steps.is_empty() {
        true => ui.text(format_args!("{NOTHING}\n"))?,
        false => ui.text(format_args!("Steps that restore cluster {}:\n", plan.cluster))?,
    }
    for (step, number) in plan.steps.iter().zip(1..) {
        ui.text(format_args!("{number:3}. {}\n", step.description))?;
    }
    for note in &plan.notes {
        ui.text(format_args!("Note: {note}\n"))?;
    }
    Ok(())
}

/// Takes all steps, also after a failed one.
pub(super) async fn apply(repository: &Repository, plan: &Plan) -> anyhow::Result<()> {
    let ui = repository.ui;
    let total = plan.steps.len();
    let mut failures = Failures::default();
    for (step, number) in plan.steps.iter().zip(1..) {
        ui.note(format_args!("[{number}/{total}] {}", step.description))?;
        failures.record(ui, step.description.clone(), take(repository, step).await)?;
    }
    for note in plan.notes.iter().filter(|note| !plan.missing.contains(note)) {
        ui.diagnose(format_args!("Note: {note}\n"))?;
    }

    let mut errors = Vec::from_iter(failures.check("steps").err().map(|error| error.to_string()));
    if !plan.missing.is_empty() {
        errors.push(format!("The restore is incomplete:\n  {}", plan.missing.join("\n  ")));
    }
    if errors.is_empty() {
        return Ok(ui.note(if total == 0 { NOTHING } else { "All steps succeeded" })?);
    }

    let hint = "Remove the causes and run the command again. It skips the objects that exist.";
    Err(ErrorWithHint { text: errors.join("\n"), hint: hint.to_owned() }.into())
}

/// Sends the requests of a step up to the first one that fails.
async fn take(repository: &Repository, step: &Step) -> anyhow::Result<()> {
    for PlannedRequest { method, url, body } in &step.requests {
        // Another beginning would become a part of the server's name.
        ensure!(url.starts_with(paths::API), "The plan contains the invalid URL {url:?}");
        let method: Method = method.parse().context("The plan contains an invalid method")?;
        let body = (!body.is_null()).then(|| body.to_string());
        let response = repository.client.raw(method, url, body).await?;
        if !response.is_operation()? {
            response.metadata::<IgnoredAny>()?;
            continue;
        }
        let started = response.metadata()?.context("The response contains no operation")?;
        repository.finish(&step.description, started).await?;
    }
    Ok(())
}
