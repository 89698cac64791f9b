//! The calls that the other site sends. The member that receives one passes it on to the member that has to serve it.

use super::calls::{self, Call, Hello};
use super::{links, receiver, rehearsal, reports, shared};
use crate::data::link::{self, Connector, Link};
use base::limits;
use futures::future::BoxFuture;
use futures::{FutureExt, SinkExt, StreamExt, stream};
use host::programs;
use lxd_member::context::Context;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::sites::Name;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::Progress;
use lxd_member::operations::sockets::Socket;
use lxd_member::peers::dial::Dialer;
use lxd_member::peers::lookup::{self, OtherMember};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// A call that this member serves.
pub(super) struct Session {
    /// The id of its link.
    link: i64,
    call: Call,
    /// The way for the sockets that continue it.
    sockets: mpsc::Sender<Socket>,
    cancel: CancellationToken,
}

/// The member that serves a call.
enum Route {
    Here,
    /// A socket on which another member has accepted it.
    Relayed(Socket),
}

/// Serves the call on a new socket of a link.
pub async fn accept(ctx: Context, link: StoredLink, mut socket: Socket) {
    if let Ok(Some(hello)) = timeout(limits::PEER_TIMEOUT, calls::read(&mut socket)).await {
        serve(ctx, link, hello, socket).await;
    }
}

/// Like [`accept`], after the first frame.
pub(super) fn serve(
    ctx: Context,
    link: StoredLink,
    hello: Hello,
    socket: Socket,
) -> BoxFuture<'static, ()> {
    Box::pin(dispatch(ctx, link, hello, socket))
}

async fn dispatch(ctx: Context, link: StoredLink, hello: Hello, mut socket: Socket) {
    let route = route(&ctx, &link, &hello).boxed().await;
    let answer = route.as_ref().err().map(|error| error.message.clone());
    if calls::write(&mut socket, &answer).await.is_err() {
        return;
    }

    match (route, &hello.call) {
        (Err(_), _) => {}
        (Ok(Route::Relayed(other)), _) => relay(socket, other).await,
        (Ok(Route::Here), Call::Park(_)) => shared::state(&ctx).parked.add(link.id, socket),
        (Ok(Route::Here), _) if hello.is_resumed => {
            if let Some(session) = shared::state(&ctx).sessions.lock().get(&hello.session) {
                let _ = session.sockets.try_send(socket);
            }
        }
        (Ok(Route::Here), _) => run(&ctx, &link, hello, socket).boxed().await,
    }
}

/// Ends the rounds that this member receives of a project, if they include a name for which `is_wanted` applies.
pub(super) fn cancel_rounds(ctx: &Context, of: &str, is_wanted: impl Fn(&Name) -> bool) {
    for Session { call, cancel, .. } in shared::state(ctx).sessions.lock().values() {
        if matches!(call, Call::Round { project, names, .. } if project == of && names.iter().any(&is_wanted))
        {
            cancel.cancel();
        }
    }
}

/// Checks that a link may send a call, and finds the member for it.
async fn route(ctx: &Context, link: &StoredLink, hello: &Hello) -> Result<Route> {
    if link.expires_at.is_some() != matches!(hello.call, Call::Join) {
        return Err(Error::forbidden("A token can only complete its link, and only once"));
    }

    let other = match &hello.call {
        Call::Park(member) if *member != ctx.node.id() => {
            Some(lookup::existing(ctx, *member).await?)
        }
        Call::Round { project, names, has_machine } => {
            ctx.db.read(|tx| reports::consent(tx, link, project)).await?;
            match hello.is_routed {
                true => None,
                false => receiver::holder(ctx, link, project, names, *has_machine).await?,
            }
        }
        _ => None,
    };
    if let Some(other) = other {
        return pass_on(ctx, link, hello, &other).await.map(Route::Relayed);
    }

    let sessions = shared::state(ctx).sessions.lock();
    if sessions.get(&hello.session).map(|known| known.link) != hello.is_resumed.then_some(link.id) {
        return Err(Error::conflict("The interrupted round has ended"));
    }
    if sessions.values().filter(|known| known.link == link.id).count() >= limits::LINK_CALLS_MAX {
        return Err(Error::new(Kind::Busy, "The link has too many calls at once"));
    }
    Ok(Route::Here)
}

async fn pass_on(
    ctx: &Context,
    link: &StoredLink,
    hello: &Hello,
    to: &OtherMember,
) -> Result<Socket> {
    let address = &to.remote.address;
    let dialer = Dialer::of_link(address, &ctx.tls.public().fingerprint, &link.secret);
    let socket = Box::pin(dialer.attempt()).await?.map_err(|cause| cause.at(address))?;
    Hello { is_routed: true, ..hello.clone() }.send(socket).await
}

/// Passes on the frames of two sockets until one of them ends.
async fn relay(one: Socket, other: Socket) {
    let forward = async |Socket { mut incoming, mut outgoing }| {
        while let Some(frame) = incoming.next().await {
            // The other direction still has to deliver the last frames of a closed socket.
            let _ = outgoing.send(frame).await;
        }
        let _ = outgoing.close().await;
    };

    tokio::select! {
        () = forward(Socket { incoming: one.incoming, outgoing: other.outgoing }) => {}
        () = forward(Socket { incoming: other.incoming, outgoing: one.outgoing }) => {}
    }
}

/// Serves a new call on this member.
async fn run(ctx: &Context, from: &StoredLink, hello: Hello, socket: Socket) {
    let Hello { call, session, .. } = hello;
    let mut patience = Duration::ZERO;
    if let Call::Round { project, names, .. } = &call {
        // The sender of an earlier round may be gone.
        cancel_rounds(ctx, project, |name| names.contains(name));
        patience = limits::LINK_INTERRUPTION_MAX;
    }

    let (sockets, mut later) = mpsc::channel(1);
    let cancel = ctx.stop.child_token();
    let entry = Session { link: from.id, call: call.clone(), sockets, cancel: cancel.clone() };
    shared::state(ctx).sessions.lock().insert(session, entry);

    let later = stream::poll_fn(move |context| later.poll_recv(context));
    let connector = Connector::Waits(stream::iter([socket]).chain(later).boxed());
    let progress = Progress::detached(cancel.clone());
    let work = async |link: Link| Box::pin(answer(ctx, from, &link, call)).await;
    let served = programs::cancellable(cancel, link::run(connector, patience, &progress, work));

    if let Err(error) = served.await {
        tracing::info!(link = from.name, "A call of the other site has failed: {}", error.chain());
    }
    shared::state(ctx).sessions.lock().remove(&session);
}

async fn answer(ctx: &Context, from: &StoredLink, link: &Link, call: Call) -> Result<()> {
    match call {
        Call::Join => reply(link, |secret| links::activate(ctx, from, secret)).await,
        Call::Members | Call::Park(_) => reply(link, |()| ctx.db.read_local(links::peers)).await,
        Call::Standing(project) => reply(link, |()| reports::standing(ctx, from, &project)).await,
        Call::Rehearse(project) => reply(link, |()| rehearsal::answer(ctx, from, &project)).await,
        Call::Report(project) => reply(link, |sent| reports::take(ctx, from, &project, sent)).await,
        Call::Round { project, names, .. } => {
            let receive = |offer| receiver::receive(ctx, from, link, &project, &names, offer);
            reply(link, receive).await
        }
    }
}

/// Reads the first message of a call, and sends the result of the work as the last one.
async fn reply<B: DeserializeOwned, T: Serialize + Sync, F: Future<Output = Result<T>>>(
    link: &Link,
    work: impl FnOnce(B) -> F,
) -> Result<()> {
    let result = Box::pin(work(link.receive().await?)).await?;
    link.send(&result).await?;
    link.finish().await;
    Ok(())
}
