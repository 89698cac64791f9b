//! The way back on a link. The site that connects leaves idle sockets to each member of the other one, for its calls.

use super::answers;
use super::calls::{self, Call, Hello, PAUSE};
use super::links::Peer;
use base::id::MemberId;
use futures::future::join_all;
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::cluster_links::{self as table, StoredLink};
use lxd_member::error::Result;
use lxd_member::operations::sockets::Socket;
use lxd_member::tasks::{LastRun, Task};
use parking_lot::Mutex;
use shared_api::address::Address;
use shared_api::config::device::get;
use shared_api::config::sites::ADDRESSES;
use std::collections::{HashMap, VecDeque};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The idle sockets of each member.
const SOCKETS: usize = 2;
/// The members of the other site that get sockets.
const MEMBERS_MAX: usize = 128;
/// The time after which idle sockets are replaced, because the network may have dropped them unnoticed.
const RENEWAL: Duration = Duration::from_secs(30);

/// The sockets that other sites have left to this member, by the id of their link.
#[derive(Default)]
pub(super) struct Parked {
    sockets: Mutex<HashMap<i64, VecDeque<Socket>>>,
    arrived: Notify,
}

/// The task with which the leader of the cluster keeps sockets parked at the sites that it connects to.
pub struct Parking {
    links: Vec<(StoredLink, AbortOnDropHandle<()>)>,
    changes: Changes,
}

impl Parked {
    /// Keeps a socket instead of the oldest one.
    pub(super) fn add(&self, link: i64, socket: Socket) {
        let mut all = self.sockets.lock();
        let own = all.entry(link).or_default();
        own.push_front(socket);
        own.truncate(SOCKETS);
        self.arrived.notify_waiters();
    }

    /// Waits for a socket, and returns the newest.
    pub(super) async fn take(&self, link: i64) -> Socket {
        loop {
            let arrived = self.arrived.notified();
            if let Some(socket) = self.sockets.lock().get_mut(&link).and_then(VecDeque::pop_front) {
                return socket;
            }
            arrived.await;
        }
    }
}

impl Parking {
    pub fn new(ctx: &Context) -> Self {
        Self { links: Vec::new(), changes: ctx.db.changes() }
    }
}

impl Task<Context> for Parking {
    /// The task also depends on the leadership.
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let mut wanted = self.changes.follow(Box::pin(ctx.db.read_local(table::list))).await?;
        wanted.retain(|link| link.config.contains_key(ADDRESSES) && ctx.db.status().leads());

        self.links.retain(|(link, _)| wanted.contains(link));
        wanted.retain(|link| self.links.iter().all(|(served, _)| served != link));
        for link in wanted {
            let task = tokio::spawn(serve(ctx.clone(), link.clone()));
            self.links.push((link, AbortOnDropHandle::new(task)));
        }
        Ok(())
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.changes.next().await;
    }
}

/// Keeps sockets parked at all members of the other site.
async fn serve(ctx: Context, link: StoredLink) {
    loop {
        let Ok(mut peers) = calls::ask::<Vec<Peer>>(&ctx, &link, Call::Members, &()).await else {
            sleep(PAUSE).await;
            continue;
        };
        peers.truncate(MEMBERS_MAX);
        if let Err(error) = follow_members(&ctx, &link, &peers).await {
            tracing::debug!(link = link.name, "The addresses were not stored: {}", error.chain());
        }

        let each = peers.iter().flat_map(|peer| [peer.id; SOCKETS]);
        let parked = join_all(Vec::from_iter(each.map(|member| park(&ctx, &link, member))));
        let _ = timeout(RENEWAL, futures::future::join(parked, sleep(RENEWAL))).await;
    }
}

/// Leaves one socket after the other to a member, and serves the calls on them.
async fn park(ctx: &Context, link: &StoredLink, member: MemberId) {
    loop {
        let called = async {
            let mut socket = calls::open(ctx, link, &Hello::new(Call::Park(member))).await.ok()?;
            Some((calls::read(&mut socket).await?, socket))
        };

        match called.await {
            Some((hello, socket)) => {
                tokio::spawn(answers::serve(ctx.clone(), link.clone(), hello, socket));
            }
            None => sleep(PAUSE).await,
        }
    }
}

/// Stores the addresses of all members, unless the link only has other ones, such as that of a router.
async fn follow_members(ctx: &Context, link: &StoredLink, peers: &[Peer]) -> Result<()> {
    let known = get(&link.config, ADDRESSES).unwrap_or_default();
    let mut own = Vec::from_iter(peers.iter().map(|peer| peer.shown.address.as_str()));
    own.retain(|address| address.parse::<Address>().is_ok());
    if !known.split(',').any(|address| own.contains(&address.trim())) || own.join(",") == known {
        return Ok(());
    }

    let mut changed = link.clone();
    changed.config.insert(ADDRESSES.to_owned(), own.join(","));
    let stored = ctx.db.write_idempotent(|tx| match table::list(tx)?.contains(link) {
        true => table::store(tx, &changed),
        false => Ok(()),
    });
    stored.await
}
