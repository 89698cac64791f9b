//! Single attempts to reach a target from this member.

use base::clock;
use host::notify::{self, Receiver};
use lxd_member::context::Context;
use lxd_member::db::tables::notification_targets::{self, Outcome, Target};
use lxd_member::error::Result;
use lxd_resources::images;
use lxd_resources::model::member::cluster_id;
use shared_api::notifications::{Alert, Message};
use std::time::Duration;
use uuid::Uuid;

/// Pause after which Alertmanager gets the open alerts again. By default, it resolves them after five minutes.
pub(super) const REPEAT: Duration = Duration::from_secs(60);

/// The result of an attempt.
pub(super) type Attempt = std::result::Result<(), notify::Error>;

/// Creates a message with a new id.
pub(super) fn message(ctx: &Context, alerts: Vec<Alert>) -> Message {
    Message {
        id: Uuid::new_v4().to_string(),
        cluster_id: cluster_id(ctx),
        date: clock::now(),
        alerts,
        ..Message::default()
    }
}

/// Returns a target with its secrets in place.
pub(super) fn receiver(target: &Target) -> Receiver {
    let mut config = target.config.clone();
    config.extend(target.secrets.clone());
    Receiver { kind: target.kind, config }
}

/// Sends a message, and logs a failure. This needs no quorum.
pub(super) async fn send(ctx: &Context, target: &Target, message: &Message) -> Attempt {
    let proxies =
        images::proxies(ctx).await.map_err(|error| notify::Error::Failed(error.chain()))?;

    Box::pin(receiver(target).send(message, &proxies)).await.inspect_err(|error| {
        tracing::warn!(name = target.name, "A notification was not delivered: {error}");
    })
}

/// Stores the result of an attempt as the status of its target.
pub(super) async fn record(ctx: &Context, target: &Target, attempt: &Attempt) -> Result<()> {
    let outcome = match attempt {
        Ok(()) => Outcome::Delivered,
        Err(error) => Outcome::Failed(error.to_string()),
    };
    ctx.db.write_idempotent(|tx| notification_targets::set_outcome(tx, target, &outcome)).await
}
