//! Receivers of notifications (`notification_targets`).

use super::json;
use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use base::id::NotificationTargetId;
use replicated_sqlite::SqliteRow;
use shared_api::config::Map;
use shared_api::notifications::Kind;
use sqlx::Row;

/// A target. It does not implement `Debug`, because it contains secrets.
#[derive(Clone)]
pub struct Target {
    pub id: NotificationTargetId,
    pub name: String,
    pub kind: Kind,
    pub description: String,
    /// The keys as clients see them, with placeholders for the secrets.
    pub config: Map,
    pub secrets: Map,
    /// The result of the latest delivery with this configuration.
    pub outcome: Option<Outcome>,
}

/// The result of a delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Delivered,
    Failed(String),
}

impl Target {
    /// Returns whether another row is the same target with the same keys and secrets.
    pub fn is_configured_as(&self, other: &Self) -> bool {
        self.id == other.id && self.config == other.config && self.secrets == other.secrets
    }

    /// Returns the reason why the latest delivery has failed.
    pub fn error(&self) -> Option<&str> {
        match self.outcome.as_ref()? {
            Outcome::Delivered => None,
            Outcome::Failed(reason) => Some(reason),
        }
    }
}

/// Returns all targets, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Target>> {
    let query = "SELECT id, name, type, description, config, secrets, error
        FROM notification_targets ORDER BY name";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the notification targets")?;
    rows.iter().map(target).collect()
}

/// Returns the target with this name.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Target>> {
    Ok(list(tx)?.into_iter().find(|target| target.name == name))
}

/// Stores a new or changed target.
pub fn store(tx: &mut Tx<'_>, target: &Target) -> Result<()> {
    super::preceding::check_keys(tx, &target.config)?;

    let insert = "INSERT INTO notification_targets (id, name, type, description, config, secrets, error, delivered)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, 0)
        ON CONFLICT (id) DO UPDATE SET description = ?4, config = ?5, secrets = ?6, error = ?7";
    let insert = sqlx::query(insert)
        .bind(target.id)
        .bind(&target.name)
        .bind(target.kind.name())
        .bind(&target.description)
        .bind(serde_json::to_string(&target.config).context("write a notification target")?)
        .bind(serde_json::to_string(&target.secrets).context("write a notification target")?)
        .bind(target.outcome.is_some().then(|| target.error().unwrap_or_default()));
    tx.execute(insert).context("store the notification target").map(drop)
}

/// Records the result of a delivery, unless the target was changed or deleted meanwhile.
pub fn set_outcome(tx: &mut Tx<'_>, used: &Target, outcome: &Outcome) -> Result<()> {
    match by_name(tx, &used.name)? {
        Some(row) if row.is_configured_as(used) && row.outcome.as_ref() != Some(outcome) => {
            store(tx, &Target { outcome: Some(outcome.clone()), ..row })
        }
        _ => Ok(()),
    }
}

/// Deletes a target with its alerts and messages.
pub fn delete(tx: &mut Tx<'_>, id: NotificationTargetId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM notification_targets WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the notification target").map(drop)
}

fn target(row: &SqliteRow) -> Result<Target> {
    let outcome = |error: String| match error.is_empty() {
        true => Outcome::Delivered,
        false => Outcome::Failed(error),
    };
    Ok(Target {
        id: row.get(0),
        name: row.get(1),
        kind: row.get::<&str, _>(2).parse().map_err(Error::internal)?,
        description: row.get(3),
        config: json(row, 4)?,
        secrets: json(row, 5)?,
        outcome: row.get::<Option<String>, _>(6).map(outcome),
    })
}
