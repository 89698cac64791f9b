//! The arguments that select an instance or a volume, and one of its backups.

use anyhow::{Context as _, bail};
use clap::builder::NonEmptyStringValueParser;
use jiff::Timestamp;
use shared_api::backups::{Kind, Selector, Subject};

use super::time;
use crate::client::Client;

/// The options that select another backup than the newest one.
#[derive(clap::Args)]
pub(super) struct Moment {
    /// Use the newest backup up to this time, such as 2026-12-01 or "2026-12-01 14:00" (local time), or RFC 3339
    #[arg(long, value_name = "time", value_parser = time::parse)]
    at: Option<Timestamp>,
    /// Use the backup with this id, which may be shortened
    #[arg(long, value_name = "id", conflicts_with = "at", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Use the backups of the cluster with this id, which may be shortened
    #[arg(long, value_name = "id")]
    pub(super) cluster: Option<String>,
}

impl Moment {
    /// Selects a backup of a subject in the project of the client.
    pub(super) fn select(self, client: &Client, mut subject: Subject) -> Selector {
        if subject.kind != Kind::Database {
            client.project().clone_into(&mut subject.project);
        }
        Selector {
            subject,
            at: self.at,
            id: self.id.unwrap_or_default(),
            cluster: self.cluster.unwrap_or_default(),
        }
    }
}

pub(super) fn instance(name: String) -> Subject {
    Subject { kind: Kind::Instance, name, ..Subject::default() }
}

/// Parses the value of `--volume`.
pub(super) fn volume(text: &str) -> anyhow::Result<Subject> {
    match text.split('/').collect::<Vec<_>>()[..] {
        [pool, name] if !pool.is_empty() && !name.is_empty() => Ok(Subject {
            kind: Kind::Volume,
            pool: pool.to_owned(),
            name: name.to_owned(),
            ..Subject::default()
        }),
        _ => bail!("write the storage pool and the volume, such as default/data"),
    }
}

pub(super) fn database() -> Subject {
    Subject { kind: Kind::Database, ..Subject::default() }
}

/// Returns the subject and the optional argument after it. With `--volume`, that argument is in the place of the
/// instance.
pub(super) fn split(
    volume: Option<Subject>,
    first: Option<String>,
    second: Option<String>,
) -> anyhow::Result<(Subject, Option<String>)> {
    match volume {
        Some(_) if second.is_some() => bail!("Name either an instance or a volume, not both"),
        Some(volume) => Ok((volume, first)),
        None => {
            let name = first.context("Name an instance, or a volume with --volume")?;
            Ok((instance(name), second))
        }
    }
}
