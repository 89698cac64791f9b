//! A TCP relay to the first of several servers that answers. It connects this machine's browser with the demo.

use std::net::{self, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::select_ok;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpListener, TcpStream};
use tokio::{io, runtime, time};

/// The time that a server has to answer before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(200);
/// Seconds after which a silent server counts as lost.
const SILENCE_MAX: u32 = 3;

/// Relays all connections. The listener may belong to another network namespace than this process.
pub(crate) fn run(listener: net::TcpListener, servers: &[SocketAddr]) -> Result<()> {
    listener.set_nonblocking(true)?;

    runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let listener = TcpListener::from_std(listener)?;
        loop {
            let (client, _) = listener.accept().await.context("accept a connection")?;
            tokio::spawn(relay(client, servers.to_vec()));
        }
    })
}

async fn relay(mut client: TcpStream, servers: Vec<SocketAddr>) -> Result<()> {
    let attempts =
        servers.into_iter().zip(0..).map(|(server, place)| Box::pin(connect(server, place)));
    let mut server = select_ok(attempts).await?.0;

    client.set_nodelay(true)?;
    io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

async fn connect(server: SocketAddr, place: u32) -> Result<TcpStream> {
    wait_until_turn(place).await;
    let limit = Duration::from_secs(SILENCE_MAX.into());
    let stream = time::timeout(limit, TcpStream::connect(server)).await??;
    stream.set_nodelay(true)?;

    // A host without power closes no connections, so the browser would keep waiting for its events.
    setsockopt(&stream, sockopt::KeepAlive, &true)?;
    setsockopt(&stream, sockopt::TcpKeepIdle, &1)?;
    setsockopt(&stream, sockopt::TcpKeepInterval, &1)?;
    setsockopt(&stream, sockopt::TcpUserTimeout, &(SILENCE_MAX * 1000))?;
    Ok(stream)
}

async fn wait_until_turn(place: u32) {
    time::sleep(HEAD_START * place).await;
}
