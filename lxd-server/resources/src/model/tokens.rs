//! Representation of tokens as operations, as in LXD. A token is an operation that runs until it is used or revoked.

use jiff::Timestamp;
use lxd_member::context::Context;
use serde::Serialize;
use serde_json::Value;
use shared_api::fingerprint::Fingerprint;
use shared_api::operations::{Class, Operation, StatusCode};
use uuid::Uuid;

/// Returns a random secret of 64 hex digits.
pub fn secret() -> String {
    let bytes: [u8; 32] = rand::random();
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the fingerprint for tokens: that of the cluster's certificate, or of the server's.
pub fn fingerprint(ctx: &Context) -> Fingerprint {
    ctx.tls.public().fingerprint.parse().expect("it is a SHA-256 in hex")
}

/// Returns the running operation for a valid token. `shown` is its metadata.
pub fn operation(
    ctx: &Context,
    id: Uuid,
    created_at: Timestamp,
    shown: &impl Serialize,
) -> Operation {
    let metadata = match serde_json::to_value(shown) {
        Ok(Value::Object(fields)) => Some(fields),
        _ => None,
    };
    Operation {
        id,
        class: Class::Token,
        description: "Executing operation".to_owned(),
        created_at,
        updated_at: created_at,
        status: StatusCode::Running.text().to_owned(),
        status_code: StatusCode::Running,
        resources: None,
        metadata,
        may_cancel: true,
        err: String::new(),
        location: ctx.events.location(),
        requestor: None,
    }
}

/// Publishes an event for a token without its secret, because restricted clients also receive events.
pub fn publish(ctx: &Context, operation: &Operation) {
    ctx.events.operation(&Operation { metadata: None, ..operation.clone() }, None);
}

/// Publishes that a token was used, revoked or has expired.
pub fn publish_end(ctx: &Context, operation: Operation, end: StatusCode) {
    let ended = Operation { status: end.text().to_owned(), status_code: end, ..operation };
    publish(ctx, &ended);
}
