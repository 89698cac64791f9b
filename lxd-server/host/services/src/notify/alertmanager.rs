//! Alerts for version 2 of Alertmanager's API. Their labels identify them, and open ones expire unless they are repeated.

use super::http::{self, Body, Request};
use super::{Error, Receiver, text};
use serde_json::{Value, json};
use shared_api::notifications::{Alert, Change, Message};
use shared_api::warnings::Severity;
use std::collections::BTreeMap;

const PATH: &str = "/api/v2/alerts";

pub(super) fn request(receiver: &Receiver, message: &Message) -> Result<Request, Error> {
    let mut url = http::url(receiver)?;
    let prefix = url.path().trim_end_matches('/').trim_end_matches(PATH);
    url.set_path(&format!("{prefix}{PATH}"));

    let alerts = message.alerts.iter().map(|alert| convert(receiver, message, alert));
    Ok(Request { url, body: Some(Body::Json(Value::from_iter(alerts).to_string())) })
}

fn convert(receiver: &Receiver, message: &Message, alert: &Alert) -> Value {
    let severity = match alert.severity {
        Severity::Low => "info",
        Severity::Moderate => "warning",
        Severity::High => "critical",
    };
    let mut labels = BTreeMap::from([
        ("alertname", alert.kind.as_str()),
        ("cluster", receiver.label()),
        ("cluster_id", &message.cluster_id),
        ("entity_url", &alert.entity_url),
        ("member", &alert.member),
        ("project", &alert.project),
        ("severity", severity),
    ]);
    labels.retain(|_, value| !value.is_empty());

    // The two times come from different clocks, and Alertmanager rejects an end before the start.
    let mut converted = json!({
        "labels": labels,
        "annotations": {"summary": alert.summary, "description": text::description(alert)},
        "startsAt": alert.since.min(message.date),
    });
    if alert.change == Change::Resolved {
        converted["endsAt"] = json!(message.date);
    }
    converted
}
