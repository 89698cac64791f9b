//! The alerts that were announced to each target (`notification_alerts`), and its queue (`notification_messages`). Writes
//! for a deleted target change nothing.

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::NotificationTargetId;
use base::limits::QUEUED_NOTIFICATIONS_MAX;
use shared_api::health::Code;
use shared_api::notifications::{Alert, Message};
use sqlx::Row;
use std::collections::BTreeMap;

/// Alerts by their [`key`].
pub type Alerts = BTreeMap<String, Alert>;

/// A message in a queue.
pub struct Queued {
    /// The first message of a target has the number 1.
    pub number: i64,
    pub message: Message,
}

/// Returns the identity of an alert. A failover stays the same event if its instance is renamed.
pub fn key(alert: &Alert) -> String {
    let Alert { kind, member, entity_url, since, .. } = alert;
    match alert.is(Code::InstanceFailedOver) {
        true => format!("{kind}|{member}|{since}"),
        false => format!("{kind}|{member}|{entity_url}"),
    }
}

/// Returns the open alerts that were announced to a target.
pub fn announced(tx: &mut Tx<'_>, target: NotificationTargetId) -> Result<Alerts> {
    let query = sqlx::query("SELECT key, alert FROM notification_alerts WHERE target_id = ?");
    let rows = tx.fetch_all(query.bind(target)).context("read the announced alerts")?;
    rows.iter().map(|row| Ok((row.get(0), json(row, 1)?))).collect()
}

/// Replaces the announced alerts of a target.
pub fn announce(tx: &mut Tx<'_>, target: NotificationTargetId, new: &Alerts) -> Result<()> {
    let old = announced(tx, target)?;
    for key in old.keys().filter(|key| !new.contains_key(*key)) {
        let delete = sqlx::query("DELETE FROM notification_alerts WHERE target_id = ? AND key = ?");
        tx.execute(delete.bind(target).bind(key)).context("delete an alert")?;
    }

    for (key, alert) in new.iter().filter(|(key, alert)| old.get(*key) != Some(alert)) {
        let insert = "INSERT INTO notification_alerts (target_id, key, alert)
            SELECT id, ?2, ?3 FROM notification_targets WHERE id = ?1 ON CONFLICT DO UPDATE SET alert = ?3";
        let alert = serde_json::to_string(alert).context("write an alert")?;
        tx.execute(sqlx::query(insert).bind(target).bind(key).bind(alert))
            .context("store an alert")?;
    }
    Ok(())
}

/// Appends a message to a queue. A full queue drops its oldest message.
pub fn enqueue(tx: &mut Tx<'_>, target: NotificationTargetId, message: &Message) -> Result<()> {
    let insert = "INSERT INTO notification_messages (target_id, number, message)
        SELECT id, 1 + ifnull((SELECT max(number) FROM notification_messages WHERE target_id = ?1), delivered), ?2
        FROM notification_targets WHERE id = ?1";
    let message = serde_json::to_string(message).context("write a notification")?;
    tx.execute(sqlx::query(insert).bind(target).bind(message)).context("queue a notification")?;

    let delete = "DELETE FROM notification_messages WHERE target_id = ?1
        AND number <= (SELECT max(number) FROM notification_messages WHERE target_id = ?1) - ?2";
    let delete = sqlx::query(delete).bind(target).bind(QUEUED_NOTIFICATIONS_MAX);
    tx.execute(delete).context("drop old notifications").map(drop)
}

/// Returns the oldest message of a queue, with the number of those that were dropped before it.
pub fn first(tx: &mut Tx<'_>, target: NotificationTargetId) -> Result<Option<Queued>> {
    let query = "SELECT number, message, number - delivered - 1
        FROM notification_messages JOIN notification_targets ON id = target_id
        WHERE target_id = ? ORDER BY number LIMIT 1";
    let row = tx.fetch_optional(sqlx::query(query).bind(target));
    let Some(row) = row.context("read the notifications")? else { return Ok(None) };

    let dropped = row.get::<i64, _>(2).unsigned_abs();
    Ok(Some(Queued { number: row.get(0), message: Message { dropped, ..json(&row, 1)? } }))
}

/// Returns the length of a queue.
pub fn count(tx: &mut Tx<'_>, target: NotificationTargetId) -> Result<u64> {
    let query =
        sqlx::query_scalar("SELECT count(*) FROM notification_messages WHERE target_id = ?");
    tx.fetch_one(query.bind(target)).context("count the notifications").map(i64::unsigned_abs)
}

/// Removes a delivered message from its queue, with those before it.
pub fn dequeue(tx: &mut Tx<'_>, target: NotificationTargetId, number: i64) -> Result<()> {
    for statement in [
        "DELETE FROM notification_messages WHERE target_id = ?1 AND number <= ?2",
        "UPDATE notification_targets SET delivered = max(delivered, ?2) WHERE id = ?1",
    ] {
        tx.execute(sqlx::query(statement).bind(target).bind(number))
            .context("record a delivery")?;
    }
    Ok(())
}
