//! Events of the whole cluster. While this member has listeners, it reads the events of every other member from one
//! stream each. Nothing here may log each event, because log lines are events too.

use base::id::MemberId;
use base::limits;
use futures::StreamExt;
use lxd_member::context::{Context, FeatureState};
use lxd_member::error::Result;
use lxd_member::events::{Filter, Subscription};
use lxd_member::peers::lookup;
use parking_lot::Mutex;
use shared_api::events::Event;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The pause before a stream that ended is opened again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A client's subscription to the events of all members.
pub struct Listener {
    subscription: Subscription,
    /// Keeps the streams open.
    _streams: Arc<Streams>,
}

/// The streams from the other members. The last listener drops them.
struct Streams {
    open: watch::Receiver<BTreeSet<MemberId>>,
    _task: AbortOnDropHandle<()>,
}

/// The state in memory for events.
#[derive(Default)]
struct State {
    /// The streams from the other members.
    streams: SharedStreams,
}

impl FeatureState for State {}

/// Returns the state of this feature.
fn state(ctx: &Context) -> &State {
    ctx.state()
}

/// The streams of the current listeners, if there are any.
#[derive(Default)]
pub struct SharedStreams(Mutex<Weak<Streams>>);

/// Subscribes a client to the events of all members from now on.
///
/// Returns once all reachable members have confirmed, so that the client receives the events of its next requests. The
/// events of a member that has not confirmed within [`limits::EVENT_CONFIRMATION`] are included later.
pub async fn listen(ctx: &Context, filter: Filter) -> Listener {
    let subscription = ctx.events.subscribe(filter);
    let streams = state(ctx).streams.get_or_open(ctx);
    let answering = lookup::answering(ctx).await.unwrap_or_default();
    let answering: BTreeSet<_> = answering.into_iter().map(|member| member.id).collect();
    let mut open = streams.open.clone();
    let confirmed = open.wait_for(|open| answering.is_subset(open));
    let _ = timeout(limits::EVENT_CONFIRMATION, confirmed).await;
    Listener { subscription, _streams: streams }
}

impl Listener {
    /// Returns the next event, or `None` if the client has fallen too far behind and must be disconnected.
    pub async fn next(&mut self) -> Option<Arc<Event>> {
        self.subscription.next().await
    }
}

impl SharedStreams {
    fn get_or_open(&self, ctx: &Context) -> Arc<Streams> {
        let mut shared = self.0.lock();
        if let Some(streams) = shared.upgrade() {
            return streams;
        }
        let (opened, open) = watch::channel(BTreeSet::new());
        let task = tokio::spawn(follow_members(ctx.clone(), opened));
        let streams = Arc::new(Streams { open, _task: AbortOnDropHandle::new(task) });
        *shared = Arc::downgrade(&streams);
        streams
    }
}

/// Runs one task for each other member, and updates the tasks when members join or leave.
async fn follow_members(ctx: Context, opened: watch::Sender<BTreeSet<MemberId>>) {
    let mut tasks = BTreeMap::new();
    loop {
        let mut changes = ctx.db.replica().watch();
        let members: BTreeSet<MemberId> =
            changes.borrow_and_update().peers.keys().copied().map(MemberId::new).collect();
        tasks.retain(|id, _| members.contains(id));
        for id in members {
            let follow = || {
                let task = tokio::spawn(follow(ctx.clone(), id, opened.clone()));
                AbortOnDropHandle::new(task)
            };
            tasks.entry(id).or_insert_with(follow);
        }
        if changes.changed().await.is_err() {
            // The replica is closed because this server joins or leaves a cluster, and another replica will replace it.
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Relays the events of one member, and opens the stream again whenever it ends.
async fn follow(ctx: Context, id: MemberId, opened: watch::Sender<BTreeSet<MemberId>>) {
    loop {
        lookup::connected(&ctx, id).await;
        tokio::select! {
            // Errors are expected when members restart or leave, so they are ignored.
            _ = relay(&ctx, id, &opened) => {}
            () = lookup::lost(&ctx, id) => {}
        }
        opened.send_modify(|open| {
            open.remove(&id);
        });
        sleep(RETRY_PAUSE).await;
    }
}

async fn relay(
    ctx: &Context,
    id: MemberId,
    opened: &watch::Sender<BTreeSet<MemberId>>,
) -> Result<()> {
    let Some(member) = lookup::by_id(ctx, id).await? else { return Ok(()) };
    let mut events = member.remote.stream(paths::INTERNAL_EVENTS).await?;
    opened.send_modify(|open| {
        open.insert(id);
    });
    while let Some(event) = events.next().await {
        ctx.events.relay(event?);
    }
    Ok(())
}
