//! `lxc monitor`

use std::fmt::Write;

use anyhow::{bail, ensure};
use clap::ValueEnum;
use futures::StreamExt;
use serde_json::Value;
use shared_api::events::{Event, Kind, Lifecycle, Logging};
use shared_api::operations::Operation;
use shared_api::{paths, yaml};
use tokio_tungstenite::tungstenite::Message;

use crate::context::Context;
use crate::json;

/// Monitor a local or remote LXD server
///
/// By default the monitor will listen to all message types.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  lxc monitor --type=lifecycle\n      \
    Only show lifecycle events.")]
pub(crate) struct Arguments {
    /// Remote to query instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
    /// Show the events of all projects
    #[arg(long)]
    all_projects: bool,
    /// Format of the events
    #[arg(short, long, value_enum, value_name = "format", default_value = "yaml")]
    format: Format,
    /// Lowest level of log messages, with the pretty format
    #[arg(long, value_enum, value_name = "level")]
    loglevel: Option<Level>,
    /// Print one line for each event, like --format pretty
    #[arg(long)]
    pretty: bool,
    /// Type of events to show (repeatable)
    #[arg(long = "type", value_enum, value_name = "type")]
    kinds: Vec<EventType>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Json,
    Pretty,
    Yaml,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Level {
    Trace,
    Debug,
    Info,
    #[value(alias = "warn")]
    Warning,
    Error,
    Fatal,
    Panic,
}

#[derive(Clone, Copy, ValueEnum)]
enum EventType {
    Lifecycle,
    Logging,
    Operation,
}

/// Shows events until the connection ends.
pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let format = if arguments.pretty { Format::Pretty } else { arguments.format };
    ensure!(
        arguments.loglevel.is_none() || format == Format::Pretty,
        "Log level filtering can only be used with pretty formatting"
    );
    let client = ctx.server(arguments.remote.as_deref())?;
    let kinds = arguments.kinds.iter().filter_map(ValueEnum::to_possible_value);
    let kinds: Vec<String> = kinds.map(|kind| kind.get_name().to_owned()).collect();
    let kinds = kinds.join(",");
    let kinds = Some(("type", kinds.as_str())).filter(|(_, kinds)| !kinds.is_empty());
    let path = match arguments.all_projects {
        true => {
            let all = kinds.into_iter().chain([("all-projects", "true")]);
            paths::with_query(paths::EVENTS, &all.collect::<Vec<_>>())
        }
        false => client.in_project(paths::EVENTS, kinds.as_slice()),
    };
    let mut socket = client.websocket(&path).await?;
    while let Some(message) = socket.next().await {
        let Ok(message) = message.inspect_err(|error| ctx.ui.debug(error)) else { break };
        let Message::Text(text) = message else { continue };
        match format {
            Format::Json => {
                let event: Value = serde_json::from_str(&text)?;
                ctx.ui.data(format_args!("{}\n", json::line(&event)?))?;
            }
            Format::Yaml => {
                let event: Value = serde_json::from_str(&text)?;
                ctx.ui.data(format_args!("{}\n\n", yaml::to_string(&event)))?;
            }
            Format::Pretty => {
                if let Some(line) = pretty(serde_json::from_str(&text)?, arguments.loglevel)? {
                    ctx.ui.data(line)?;
                }
            }
        }
    }
    bail!("The server ended the connection")
}

/// Returns the line for an event, or `None` for a log message below this level.
fn pretty(event: Event, lowest: Option<Level>) -> anyhow::Result<Option<String>> {
    let mut level = "info".to_owned();
    let mut details = String::new();
    let message = match event.kind {
        Kind::Logging => {
            let log: Logging = serde_json::from_value(event.metadata)?;
            let severity = Level::from_str(&log.level, true).unwrap_or(Level::Info);
            if lowest.is_some_and(|lowest| severity < lowest) {
                return Ok(None);
            }
            level = log.level;
            for (key, value) in &log.context {
                write!(details, " {key}={}", quoted(value))?;
            }
            log.message
        }
        Kind::Lifecycle => {
            let change: Lifecycle = serde_json::from_value(event.metadata)?;
            let mut message = format!("Action: {}, Source: {}", change.action, change.source);
            if let Some(by) = change.requestor {
                let protocol = by.protocol;
                let name = by.username;
                let address = by.address;
                write!(message, ", Requestor: {protocol}/{name} ({address})")?;
            }
            message
        }
        Kind::Operation => {
            let operation: Operation = serde_json::from_value(event.metadata)?;
            write!(details, " Status={} Err={}", operation.status, quoted(&operation.err))?;
            let class = serde_json::to_value(operation.class)?;
            let class = class.as_str().unwrap_or_default();
            format!("ID: {}, Class: {class}, Description: {}", operation.id, operation.description)
        }
    };
    let time = event.timestamp.strftime("%Y-%m-%dT%H:%M:%SZ");
    Ok(Some(format!("time=\"{time}\" level={level} msg={message:?}{details}\n")))
}

/// Quotes a value that contains other characters than those of words and paths.
fn quoted(value: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "-._/@^+".contains(char);
    if value.chars().all(is_plain) { value.to_owned() } else { format!("{value:?}") }
}
