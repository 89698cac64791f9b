//! The body of a webhook: the message as JSON, or a template whose values are written as JSON.

use super::http::{self, Request};
use super::{Error, Receiver, invalid, text};
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::de::IgnoredAny;
use serde_json::json;
use shared_api::health::Affected;
use shared_api::notifications::{Alert, Message};

/// The number of instructions after which a template is stopped.
const FUEL: u64 = 100_000;

/// Renders the template with an example.
pub(super) fn check(receiver: &Receiver) -> Result<(), Error> {
    let alert = Alert { instances: vec![Affected::default(); 2], ..Alert::default() };
    let example = Message { alerts: vec![alert; 2], ..Message::default() };
    body(receiver, &example).map(drop).map_err(|reason| invalid("template", reason))
}

pub(super) fn request(receiver: &Receiver, message: &Message) -> Result<Request, Error> {
    let failed = |reason| Error::Rejected(format!("The template has failed: {reason}"));
    let json = body(receiver, message).map_err(failed)?;
    Ok(Request { url: http::url(receiver)?, json: Some(json) })
}

fn body(receiver: &Receiver, message: &Message) -> Result<String, String> {
    let mut values = json!(message);
    values["subject"] = text::subject(message, receiver.label()).into();
    values["text"] = text::body(message).into();
    let Some(template) = receiver.optional("template") else { return Ok(values.to_string()) };

    let mut jinja = Environment::new();
    jinja.set_undefined_behavior(UndefinedBehavior::Strict);
    jinja.set_auto_escape_callback(|_| AutoEscape::Json);
    jinja.set_fuel(Some(FUEL));
    let body = jinja.render_str(template, Serde(&values)).map_err(|error| error.to_string())?;

    serde_json::from_str::<IgnoredAny>(&body).map_err(|error| {
        format!(
            "The result is not JSON ({error}); write values such as {{{{ text }}}} without quotes"
        )
    })?;
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use shared_api::notifications::Kind;

    #[test]
    fn values_of_a_template_stay_text() {
        let template = r#"{"content": {{ "> " ~ alerts[0].summary[:99] }}}"#;
        let config = [("template".to_owned(), template.to_owned())].into();
        let summary = "a\", \"admin\": \"{{ id }}\\\n";
        let alerts = vec![Alert { summary: summary.to_owned(), ..Alert::default() }];
        let message = Message { alerts, ..Message::default() };

        let body = body(&Receiver { kind: Kind::Webhook, config }, &message).unwrap();
        let parsed: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(parsed, json!({"content": format!("> {summary}")}));
    }
}
