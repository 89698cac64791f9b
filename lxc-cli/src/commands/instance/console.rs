//! `lxc console`

use std::future::ready;

use anyhow::{Context as _, bail, ensure};
use futures::SinkExt;
use shared_api::instances::InstanceConsolePost;
use shared_api::operations::Operation;
use shared_api::paths;
use tokio::io::AsyncReadExt;
use tokio_tungstenite::tungstenite::Message;

use super::exec::streams::{self, Sink};
use super::viewer;
use crate::client::Client;
use crate::context::Context;

/// The character that Ctrl+A sends. It begins the key sequence to detach.
const ESCAPE: u8 = 1;
const DETACH: u8 = b'q';

/// Attach to instance consoles
///
/// This command allows you to interact with the boot console of an instance as well as retrieve past log entries from
/// it. Press ctrl+a and then q to detach.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the instance
    #[arg(value_name = "[remote:]instance")]
    instance: String,
    /// Show the last output of the console instead
    #[arg(long)]
    show_log: bool,
    /// Type of the console: console for text, or vga for the screen of a virtual machine
    #[arg(short = 't', long = "type", value_name = "type", default_value = "console")]
    kind: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.instance, "instance")?;
    ensure!(!name.contains('/'), "Invalid instance name");
    let path = client.in_project(&paths::instance_console(name), &[]);
    if arguments.show_log {
        ensure!(arguments.kind != viewer::KIND, "Only the text console has a log");
        ctx.ui.data("\nConsole log:\n\n")?;
        ctx.ui.bytes(&client.download(&path).await?.bytes().await?)?;
        return Ok(ctx.ui.data("\n")?);
    }
    attach(ctx, &client, &path, arguments.kind, ready(Ok(()))).await
}

/// Arguments of commands that start or stop instances.
#[derive(clap::Args)]
pub(super) struct ConsoleArguments {
    /// Attach to the console immediately
    #[arg(
        long = "console",
        value_name = "type",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "console"
    )]
    kind: Option<String>,
}

impl ConsoleArguments {
    /// Returns whether the user wants to attach to the console, which is only possible for one instance.
    pub(super) fn check(&self, count: usize) -> anyhow::Result<()> {
        let is_possible = self.kind.is_none() || count == 1;
        ensure!(is_possible, "--console only works with a single instance");
        Ok(())
    }

    /// Attaches to the console of an instance that has been started, if the user wants that.
    pub(super) async fn attach(self, ctx: &Context, instance: &str) -> anyhow::Result<()> {
        self.attach_during(ctx, instance, ready(Ok(()))).await
    }

    /// Performs an action on an instance. If the user wants that, the console is attached before.
    pub(super) async fn attach_during(
        self,
        ctx: &Context,
        instance: &str,
        action: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let Some(kind) = self.kind else { return action.await };
        let (client, name) = ctx.object(instance, "instance")?;
        let path = client.in_project(&paths::instance_console(name), &[]);
        attach(ctx, &client, &path, kind, action).await
    }
}

/// Connects the user's terminal with a console until one of them ends, or the user detaches. Meanwhile, `action` is
/// performed.
async fn attach(
    ctx: &Context,
    client: &Client,
    path: &str,
    kind: String,
    action: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let (width, height) = ctx.ui.terminal_size();
    let request = InstanceConsolePost { width: width.into(), height: height.into(), kind };
    let operation: Option<Operation> = client.post(path, &request).await?;
    let operation = operation.context("The response contains no operation")?;
    if request.kind == viewer::KIND {
        return Box::pin(viewer::attach(ctx, client, &operation, action)).await;
    }

    let (data, control) = tokio::try_join!(
        streams::open(client, &operation, "0"),
        streams::open(client, &operation, "control"),
    )?;
    ctx.ui.data("To detach from the console, press: <ctrl>+a q\n")?;
    let raw = ctx.ui.raw_terminal();
    let (sink, output) = futures::StreamExt::split(data);
    let end = async {
        tokio::select! {
            copied = streams::copy_output(output, std::io::stdout()) => copied.map(drop)?,
            () = send_keys(sink) => {}
        }
        client.end(&operation).await
    };
    let (end, performed) = tokio::join!(streams::run(ctx, end, control), action);
    drop(raw);
    performed?;
    let end = end?;
    if !end.err.is_empty() {
        bail!(end.err);
    }
    Ok(())
}

/// Sends the user's input to the instance until the key sequence to detach.
async fn send_keys(mut sink: Sink) {
    let mut stdin = tokio::io::stdin();
    let mut buffer = vec![0; streams::INPUT_MAX];
    let mut keys = Keys::default();
    while let Ok(count @ 1..) = stdin.read(&mut buffer).await {
        let pressed = keys.pass(&buffer[..count]);
        let is_sent = sink.send(Message::binary(pressed)).await.is_ok();
        if keys.is_detached || !is_sent {
            break;
        }
    }
}

/// Finds the key sequence to detach in the user's input.
#[derive(Default)]
struct Keys {
    /// Whether the last character was [`ESCAPE`]. It is only sent if no [`DETACH`] follows.
    is_escaped: bool,
    is_detached: bool,
}

impl Keys {
    /// Returns the part of the input that the instance receives.
    fn pass(&mut self, pressed: &[u8]) -> Vec<u8> {
        let mut passed = Vec::with_capacity(pressed.len() + 1);
        for &key in pressed {
            if std::mem::take(&mut self.is_escaped) {
                if key == DETACH {
                    self.is_detached = true;
                    break;
                }
                passed.push(ESCAPE);
            }
            if key == ESCAPE {
                self.is_escaped = true;
            } else {
                passed.push(key);
            }
        }
        passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_key_sequence_to_detach_is_not_sent() {
        let mut keys = Keys::default();
        assert_eq!(keys.pass(b"qa\x01"), b"qa");
        assert_eq!(keys.pass(b"a\x01\x01"), b"\x01a\x01");
        assert!(!keys.is_detached);
        assert_eq!(keys.pass(b"qx"), b"");
        assert!(keys.is_detached);
    }
}
