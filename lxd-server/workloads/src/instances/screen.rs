//! Graphical consoles of virtual machines. SPICE needs several connections, so clients open the data socket repeatedly.

use super::streams::{receive, send};
use super::{console, require_here, task};
use futures::{FutureExt, StreamExt};
use host::instance::{Access, ScreenProtocol};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::sockets::Socket;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use shared_api::operations::Operation;
use tokio_util::sync::CancellationToken;

/// The most connections of one client.
const CHANNELS_MAX: usize = 32;

/// Connects a client with the screen of a running machine of this member, until it closes the control socket.
pub(super) async fn open(
    ctx: &Context,
    project: &str,
    name: &str,
    protocol: ScreenProtocol,
) -> Result<Operation> {
    let row = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row;
    if !row.kind.needs_hypervisor() {
        return Err(Error::invalid("VGA console is only supported by virtual machines"));
    }
    if !ctx.runtime().is_running(row.id) {
        return Err(Error::invalid("Instance is not running"));
    }

    let access = ctx.runtime().access(row.id).context("open the console")?;
    access.open_screen(protocol).await.map_err(Error::invalid)?;
    let ended = ctx.runtime().end(row.id).context("open the console")?;

    let task = task("Showing console", project, name);
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn_with_sockets(task, 2, console::metadata, move |_, mut sockets| {
        let channels = sockets.repeat_first();
        async move {
            let mut control = sockets.connected().await?.remove(0);
            require_here(&ctx, row.id, &row.project).await?;

            tokio::select! {
                () = channels.for_each_concurrent(CHANNELS_MAX, |channel| serve(&access, protocol, channel).boxed()) => {}
                () = async { while control.incoming.next().await.is_some() {} } => {}
                _ = ended => {}
            }
            Ok(())
        }
    })
}

async fn serve(access: &Access, protocol: ScreenProtocol, client: Socket) {
    // The machine may just have ended.
    let Ok(screen) = access.open_screen(protocol).await else { return };
    let (output, input) = screen.into_split();
    let never = CancellationToken::new();

    tokio::select! {
        () = send(output, client.outgoing, &never) => {}
        () = receive(client.incoming, input) => {}
    }
}
