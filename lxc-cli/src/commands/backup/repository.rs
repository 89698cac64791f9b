//! The requests that the commands send for one backup target.

use anyhow::{Context as _, bail};
use serde::Serialize;
use shared_api::backups::{Backup, File, FilesPost, SOURCE};
use shared_api::operations::Operation;
use shared_api::{extensions, paths};

use super::{short_id, time};
use crate::client::Client;
use crate::context::Context;
use crate::error::{self, Interrupted};
use crate::ui::Ui;

/// The first argument of the commands.
#[derive(clap::Args)]
pub(super) struct TargetName {
    /// Name of the backup target
    #[arg(id = "backup-target", value_name = "[remote:]target")]
    name: String,
}

/// A backup target of a server.
pub(super) struct Repository {
    pub(super) client: Client,
    pub(super) name: String,
    pub(super) ui: Ui,
}

/// The failed ones among tasks that continue after a failure.
#[derive(Default)]
pub(super) struct Failures {
    failed: Vec<String>,
    total: usize,
}

impl TargetName {
    pub(super) async fn connect(&self, ctx: &Context) -> anyhow::Result<Repository> {
        Repository::connect(ctx, &self.name).await
    }
}

impl Repository {
    /// Connects to the server of an argument `[remote:]target`.
    pub(super) async fn connect(ctx: &Context, argument: &str) -> anyhow::Result<Self> {
        let (client, name) = ctx.object(argument, "backup target")?;
        check_supported(&client).await?;
        Ok(Self { client, name, ui: ctx.ui })
    }

    /// Returns the URL for a template such as [`paths::TARGET_PLAN`], in the project of the client.
    pub(super) fn url(&self, template: &str, query: &[(&str, &str)]) -> String {
        self.client.in_project(&paths::of_target(template, &self.name), query)
    }

    /// Lists files of a backup.
    pub(super) async fn files(&self, request: &FilesPost) -> anyhow::Result<Vec<File>> {
        let files = self.client.post(&self.url(paths::TARGET_FILES, &[]), request).await?;
        Ok(files.unwrap_or_default())
    }

    /// Starts an operation, waits for it and prints its warnings. `label` describes the progress.
    pub(super) async fn run(
        &self,
        label: &str,
        url: &str,
        body: &impl Serialize,
    ) -> anyhow::Result<Operation> {
        let started = self.client.post(url, body).await?;
        let end =
            self.finish(label, started.context("The response contains no operation")?).await?;

        if let Some(source) = end.metadata.as_ref().and_then(|fields| fields.get(SOURCE)) {
            self.print_source(&serde_json::from_value(source.clone())?)?;
        }
        Ok(end)
    }

    /// Prints the backup that the server has chosen.
    pub(super) fn print_source(&self, backup: &Backup) -> anyhow::Result<()> {
        Ok(self.ui.remark(format_args!(
            "Source: backup {} of {}, taken at {} by cluster {}",
            short_id(&backup.id),
            backup.subject,
            time::show(backup.created_at),
            short_id(&backup.cluster)
        ))?)
    }

    /// Waits for an operation and prints its warnings.
    pub(super) async fn finish(
        &self,
        label: &str,
        started: Operation,
    ) -> anyhow::Result<Operation> {
        let started = Operation { description: label.to_owned(), ..started };
        let end: Option<Operation> = self.client.wait(&started).await?.metadata()?;
        let end = end.context("The response contains no operation")?;
        self.client.print_warnings(&end)?;
        Ok(end)
    }
}

impl Failures {
    /// Prints and records the failure of a task. Only Ctrl-C is returned as an error.
    pub(super) fn record(
        &mut self,
        ui: Ui,
        task: String,
        result: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.total += 1;
        match result {
            Err(error) if error.is::<Interrupted>() => return Err(error),
            Err(error) => {
                let reason = error::with_causes(&error, &ui);
                ui.diagnose(format_args!("Failed: {task}: {reason}\n"))?;
                self.failed.push(task);
            }
            Ok(()) => {}
        }
        Ok(())
    }

    /// Returns an error that lists the failed tasks, if there are any. `tasks` is their noun in the plural.
    pub(super) fn check(&self, tasks: &str) -> anyhow::Result<()> {
        let Self { failed, total } = self;
        if failed.is_empty() {
            return Ok(());
        }
        bail!("{} of {total} {tasks} failed:\n  {}", failed.len(), failed.join("\n  "))
    }
}

pub(super) async fn check_supported(client: &Client) -> anyhow::Result<()> {
    client.require(extensions::BACKUP_TARGETS, "backup targets").await
}
