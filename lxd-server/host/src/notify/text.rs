//! The subject and the text of a message. Names and errors cannot add lines to them.

use shared_api::notifications::{Alert, Change, Message};

/// The characters after which a line is cut off.
const LINE_CHARS_MAX: usize = 1000;

/// Returns the subject, which names the first alert.
pub(super) fn subject(message: &Message, label: &str) -> String {
    let first = message.alerts.first().map(heading).unwrap_or_default();
    match message.alerts.len().saturating_sub(1) + message.omitted {
        0 => format!("[{label}] {first}"),
        others => format!("[{label}] {first} (and {others} more)"),
    }
}

/// Returns the text, with a section for each alert.
pub(super) fn body(message: &Message) -> String {
    let Message { alerts, omitted, dropped, .. } = message;
    let section = |alert| format!("{}\n{}", heading(alert), description(alert));
    let mut sections = Vec::from_iter(alerts.iter().map(section));

    if *omitted > 0 {
        sections.push(format!("Further changes: {omitted}. See \"lxc warning list\"."));
    }
    if *dropped > 0 {
        sections.push(format!(
            "Earlier messages that could not be delivered: {dropped}. See \"lxc warning list\"."
        ));
    }
    sections.join("\n\n")
}

/// Returns the details of an alert.
pub(super) fn description(alert: &Alert) -> String {
    let since = alert.since.strftime("%Y-%m-%d %H:%M:%S UTC");
    let message = line(&alert.message);
    if alert.change == Change::Resolved {
        return format!("The problem of {since} was: {message}");
    }

    let mut text = format!("{since}: {message}");
    add_list(&mut text, "Instances", &alert.instances);
    add_list(&mut text, "What to do", &alert.advice);
    text
}

/// Returns a text as one line of limited length.
pub(super) fn line(text: &str) -> String {
    let printable = |one: char| if one.is_control() { ' ' } else { one };
    text.chars().take(LINE_CHARS_MAX).map(printable).collect()
}

fn heading(alert: &Alert) -> String {
    let summary = line(&alert.summary);
    match alert.change {
        Change::Opened => summary,
        Change::Worsened => format!("Worsened: {summary}"),
        Change::Resolved => format!("Resolved: {summary}"),
    }
}

fn add_list(text: &mut String, title: &str, items: &[impl ToString]) {
    if !items.is_empty() {
        text.extend(["\n\n", title, ":"]);
        text.extend(items.iter().map(|item| format!("\n- {}", line(&item.to_string()))));
    }
}
