//! Backups of instances and custom volumes, as exports and copies receive them.

use std::path::Path;

use anyhow::{Context as _, bail};
use futures::StreamExt;
use jiff::ToSpan;
use reqwest::header::LOCATION;
use reqwest::{Method, Response};
use serde_json::json;
use shared_api::exports::{COMPRESSION, InstanceBackupsPost, VolumeBackupsPost, WITHOUT_SNAPSHOTS};
use shared_api::operations::{Operation, StatusCode};
use shared_api::paths;

use crate::client::{Client, is_missing, save};
use crate::clock;
use crate::context::{self, Context};

/// The name of the new file by default.
pub(super) const FILE: &str = "backup.tar.gz";
/// Permissions of the new file, which contains all files of the instance or volume.
const MODE: u32 = 0o600;
/// The version of the index that imports read. LXD 6 has another default, and servers without versions ignore the field.
const INDEX_VERSION: u32 = 1;

/// The options of both export commands.
#[derive(clap::Args)]
pub(super) struct Format {
    /// Program that compresses the backup, such as "xz" or "gzip -9", or none
    #[arg(long, value_name = "program", default_value = "", hide_default_value = true)]
    compression: String,
    /// Version of the backup's index, which is that of LXD 5.0
    #[arg(long, value_name = "version", value_parser = ["1"])]
    export_version: Option<String>,
    /// Use the format of the storage driver, if it has one; only for pools with the same driver
    #[arg(long)]
    optimized_storage: bool,
}

/// A backup that a server is to write.
pub(super) struct Backup<'a> {
    pub(super) client: &'a Client,
    pub(super) subject: Exported<'a>,
    pub(super) has_snapshots: bool,
    /// The value of `--disk-volumes`, or empty.
    pub(super) disk_volumes: &'a str,
    pub(super) format: Format,
}

/// The owner of the files in a backup.
#[derive(Clone, Copy)]
pub(super) enum Exported<'a> {
    Instance(&'a str),
    Volume { pool: &'a str, name: &'a str, member: Option<&'a str> },
}

impl Format {
    /// Returns the format of a backup that is imported at once.
    pub(super) fn plain() -> Self {
        Self { compression: "none".to_owned(), export_version: None, optimized_storage: false }
    }
}

impl Backup<'_> {
    /// Passes the data of the backup to `receive`. A server that cannot stream it stores it in the meantime.
    pub(super) async fn receive(
        &self,
        receive: impl AsyncFnOnce(Response) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let path = match self.subject {
            Exported::Instance(name) => paths::instance_export(name),
            Exported::Volume { pool, name, .. } => paths::storage_volume_export(pool, name),
        };
        let mut query = vec![(COMPRESSION, self.format.compression.as_str())];
        query.extend((!self.has_snapshots).then_some((WITHOUT_SNAPSHOTS, "true")));
        query
            .extend((!self.disk_volumes.is_empty()).then_some(("disk-volumes", self.disk_volumes)));
        let response = match self.client.download(&self.url(&path, query)).await {
            Err(error) if is_missing(&error) => return self.receive_stored(receive).await,
            response => response.context(self.action())?,
        };
        let operation = response.headers().get(LOCATION).and_then(|url| url.to_str().ok());
        let operation = operation.unwrap_or_default().to_owned();
        let received = receive(response).await;
        // The stream itself can contain neither the reason of its end nor warnings.
        if let Ok(end) = self.client.get::<Operation>(&operation).await {
            if received.is_err() && end.status_code == StatusCode::Failure {
                bail!("{}: {}", self.action(), end.err);
            }
            self.client.print_warnings(&end)?;
        }
        received
    }

    async fn receive_stored(
        &self,
        receive: impl AsyncFnOnce(Response) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        // The server deletes the backup then if this program is interrupted.
        let expires_at = clock::now().checked_add(24.hours()).ok();
        let only = !self.has_snapshots;
        let optimized_storage = self.format.optimized_storage;
        let name = String::new();
        let compression_algorithm = self.format.compression.clone();
        let (backups, mut request) = match self.subject {
            Exported::Instance(instance) => {
                let request = InstanceBackupsPost {
                    name,
                    expires_at,
                    instance_only: only,
                    container_only: only,
                    optimized_storage,
                    compression_algorithm,
                    disk_volumes_mode: self.disk_volumes.to_owned(),
                };
                (paths::instance_backups(instance), json!(request))
            }
            Exported::Volume { pool, name: volume, .. } => {
                let request = VolumeBackupsPost {
                    name,
                    expires_at,
                    volume_only: only,
                    optimized_storage,
                    compression_algorithm,
                };
                (paths::storage_volume_backups(pool, volume), json!(request))
            }
        };
        request["version"] = json!(INDEX_VERSION);

        let created =
            self.client.run(Method::POST, &self.url(&backups, Vec::new()), &request).await;
        let name = name_of(&created.context(self.action())?);
        let backup = format!("{backups}/{}", name.context("The answer does not name the backup")?);
        let file = self.url(&format!("{backup}/export"), Vec::new());
        let received = async { receive(self.client.download(&file).await?).await };
        let received = received.await;
        self.client.run_delete(&self.url(&backup, Vec::new())).await?;
        received
    }

    fn url<'a>(&'a self, path: &str, mut query: Vec<(&'a str, &'a str)>) -> String {
        if let Exported::Volume { member, .. } = self.subject {
            query.extend(context::target(member));
        }
        self.client.in_project(path, &query)
    }

    /// Returns the beginning of errors, as in LXD.
    fn action(&self) -> &'static str {
        match self.subject {
            Exported::Instance(_) => "Create instance backup",
            Exported::Volume { .. } => "Failed to create storage volume backup",
        }
    }
}

/// Writes a received backup to a new file, or to standard output for `-`.
pub(super) async fn save_file(
    ctx: &Context,
    answer: Response,
    target: &Path,
) -> anyhow::Result<()> {
    if target.as_os_str() == "-" {
        return print(ctx, answer).await;
    }
    let progress = ctx.ui.progress("Exporting the backup");
    let size = answer.content_length().unwrap_or_default();
    let data = Box::pin(answer.bytes_stream());
    save(target, MODE, data, progress.counter(size)).await?;
    drop(progress);
    Ok(ctx.ui.note("Backup exported successfully!")?)
}

/// Writes a received file to standard output.
pub(super) async fn print(ctx: &Context, answer: Response) -> anyhow::Result<()> {
    let mut data = answer.bytes_stream();
    while let Some(part) = data.next().await {
        ctx.ui.bytes(&part.context("The connection was lost")?)?;
    }
    Ok(())
}

/// Returns the name that the server has chosen, as a part of a URL.
fn name_of(created: &Operation) -> Option<String> {
    let url = created.resources.as_ref()?.get("backups")?.as_ref()?.first()?;
    let path = url.split('?').next()?;
    path.rsplit('/').next().map(str::to_owned)
}
