//! The body of a webhook: the message or a template, as JSON or as plain text.

use super::http::{self, Body, Request};
use super::{Error, Receiver, invalid, text};
use base::limits::WEBHOOK_TEXT_BYTES;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use shared_api::config::{Effective, setting};
use shared_api::download::Proxies;
use shared_api::health::Affected;
use shared_api::notifications::{Alert, Message};

/// The number of instructions after which a template is stopped.
const FUEL: u64 = 100_000;

/// Renders the template with an example.
pub(super) fn check(receiver: &Receiver) -> Result<(), Error> {
    let alert = Alert { instances: vec![Affected::default(); 2], ..Alert::default() };
    let example = Message { alerts: vec![alert; 2], ..Message::default() };
    body(receiver, &example, usize::MAX).map(drop).map_err(|reason| invalid("template", reason))
}

/// Posts a message, and shortens its text for as long as the receiver rejects it.
pub(super) async fn send(
    receiver: &Receiver,
    message: &Message,
    proxies: &Proxies,
) -> Result<(), Error> {
    let failed = |reason| Error::rejected(format!("The template has failed: {reason}"));
    let bodies = WEBHOOK_TEXT_BYTES.map(|bytes| body(receiver, message, bytes));
    let mut bodies = bodies.into_iter().collect::<Result<Vec<_>, _>>().map_err(failed)?;
    bodies.dedup();

    let mut attempt = Ok(());
    for body in bodies {
        let request = Request { url: http::url(receiver)?, body: Some(body) };
        attempt = http::send(receiver, request, proxies).await;
        if !matches!(attempt, Err(Error::Rejected(_))) {
            break;
        }
    }
    attempt
}

fn body(receiver: &Receiver, message: &Message, text_bytes: usize) -> Result<Body, String> {
    let mut values = json!(message);
    values["subject"] = text::subject(message, receiver.label()).into();
    values["text"] = text::shortened(message, text_bytes).into();

    let template = receiver.optional("template");
    if Effective::notification(&receiver.config).text(setting::notification::FORMAT) == "text" {
        return render(template.unwrap_or("{{ text }}"), &values, |_| AutoEscape::None)
            .map(Body::Text);
    }

    let Some(template) = template else { return Ok(Body::Json(values.to_string())) };
    let json = render(template, &values, |_| AutoEscape::Json)?;
    serde_json::from_str::<IgnoredAny>(&json).map_err(|error| {
        format!(
            "The result is not JSON ({error}); write values such as {{{{ text }}}} without quotes"
        )
    })?;
    Ok(Body::Json(json))
}

fn render(
    template: &str,
    values: &Value,
    escape: fn(&str) -> AutoEscape,
) -> Result<String, String> {
    let mut jinja = Environment::new();
    jinja.set_undefined_behavior(UndefinedBehavior::Strict);
    jinja.set_auto_escape_callback(escape);
    jinja.set_fuel(Some(FUEL));
    jinja.render_str(template, Serde(values)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::notifications::Kind;

    #[test]
    fn values_of_a_template_stay_text() {
        let template = r#"{"content": {{ "> " ~ alerts[0].summary[:99] }}}"#;
        let config = [("template".to_owned(), template.to_owned())].into();
        let summary = "a\", \"admin\": \"{{ id }}\\\n";
        let alerts = vec![Alert { summary: summary.to_owned(), ..Alert::default() }];
        let message = Message { alerts, ..Message::default() };

        let body = body(&Receiver { kind: Kind::Webhook, config }, &message, usize::MAX);
        let Ok(Body::Json(body)) = body else { panic!("the body is not JSON") };
        let parsed: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(parsed, json!({"content": format!("> {summary}")}));
    }
}
