//! The graphical console of a virtual machine. A SPICE viewer reaches it through a socket of this client.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use futures::stream::FuturesUnordered;
use futures::{SinkExt, StreamExt};
use shared_api::operations::Operation;
use tokio::io::AsyncWriteExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::process::{Child, Command};
use tokio_tungstenite::tungstenite::Message;
use tokio_util::io::ReaderStream;

use super::exec::streams;
use crate::client::Client;
use crate::context::Context;

/// The type of the graphical console in requests.
pub(super) const KIND: &str = "vga";

/// Shows the console of an operation until the viewer or the machine ends. Meanwhile, `action` is performed.
pub(super) async fn attach(
    ctx: &Context,
    client: &Client,
    operation: &Operation,
    action: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    // The console has no password, so other users must not reach the socket.
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir()?;
    let socket = folder.path().join("spice");
    let listener =
        UnixListener::bind(&socket).context("Failed to create the socket for the viewer")?;
    let address = format!("spice+unix://{}", socket.display());

    let mut control = streams::open(client, operation, "control").await?;
    let shown = async {
        let closed = async {
            while control.next().await.is_some_and(|next| next.is_ok_and(|next| !next.is_close())) {
            }
        };
        let ended = tokio::select! {
            viewed = view(ctx, &address) => viewed,
            failed = serve(client, operation, &listener) => failed,
            () = closed => Ok(()),
        };

        // The operation ends with the control connection.
        let _ = control.close(None).await;
        drop(control);
        ended?;

        let end = client.end(operation).await?;
        ensure!(end.err.is_empty(), end.err);
        Ok(())
    };

    let (shown, performed) = tokio::join!(shown, action);
    performed.and(shown)
}

/// Runs a viewer to its end. If none is installed, prints the address and never returns.
async fn view(ctx: &Context, address: &str) -> anyhow::Result<()> {
    let Some(mut viewer) = start(address)? else {
        ctx.ui.note("Neither remote-viewer nor spicy is installed. Connect a SPICE viewer to this address, and press Ctrl-C to finish:")?;
        ctx.ui.data(format_args!("{address}\n"))?;
        return std::future::pending().await;
    };

    let status = viewer.wait().await.context("Failed to wait for the viewer")?;
    ensure!(status.success(), "The viewer failed with {status}");
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "the one place that starts a viewer")]
fn start(address: &str) -> anyhow::Result<Option<Child>> {
    for (program, option) in [("remote-viewer", ""), ("spicy", "--uri=")] {
        let argument = format!("{option}{address}");
        match Command::new(program).arg(argument).stdin(Stdio::null()).kill_on_drop(true).spawn() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            started => {
                return started.map(Some).with_context(|| format!("Failed to start {program}"));
            }
        }
    }
    Ok(None)
}

/// Forwards the connections of viewers, one for each SPICE channel. Only returns an error.
async fn serve(
    client: &Client,
    operation: &Operation,
    listener: &UnixListener,
) -> anyhow::Result<()> {
    let mut channels = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => channels.push(forward(client, operation, accepted?.0)),
            Some(ended) = channels.next() => ended?,
        }
    }
}

/// Connects a viewer with a new WebSocket until either side closes.
async fn forward(client: &Client, operation: &Operation, viewer: UnixStream) -> anyhow::Result<()> {
    let (mut sink, mut messages) = streams::open(client, operation, "0").await?.split();
    let (input, mut output) = viewer.into_split();

    let mut input = ReaderStream::with_capacity(input, streams::INPUT_MAX)
        .map(|chunk| Ok(Message::binary(chunk?)));
    let receive = async {
        while let Some(Ok(message)) = messages.next().await {
            match message {
                Message::Binary(data) => output.write_all(&data).await?,
                Message::Text(_) | Message::Close(_) => break,
                _ => {}
            }
        }
        std::io::Result::Ok(())
    };

    // The viewer reports a lost channel.
    tokio::select! {
        _ = sink.send_all(&mut input) => {}
        _ = receive => {}
    }
    let _ = sink.close().await;
    Ok(())
}
