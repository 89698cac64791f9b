//! Keeps requests away from instances that cannot answer them: the backends of routes, and the copies that share a name.
//!
//! Their owner records them in the database, from which proxies and DNS servers learn it. Only a planned stop waits for that
//! record, and only for a limited time, because instances also stop without a quorum.

use super::{health, shared};
use base::id::InstanceId;
use futures::FutureExt;
use futures::future::join_all;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::withdrawals::{self, Reason};
use lxd_member::db::{Changes, Tx, quorum_wait};
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task, WITHDRAWALS};
use lxd_resources::ingress::serving;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::{cache, expand};
use lxd_resources::networks::dns;
use shared_api::config::{Devices, dns_aliases};
use shared_api::instances::application::HealthStatus;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The longest time for which a stop waits for its record.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
/// The time in which the DNS servers of all members drop a copy, and its clients use their last answer.
const NAME_DELAY: Duration = Duration::from_millis(500);

/// The task that makes the records match the instances of this member.
pub struct Withdrawals(Changes);

/// Instances that stay withdrawn until this value is dropped, and afterwards unless they still run.
#[must_use = "the instances are admitted again when this is dropped"]
pub struct Stopping {
    ctx: Context,
    ids: Vec<InstanceId>,
}

impl Withdrawals {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for Withdrawals {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(15));
    const RETRY: Option<Duration> = Some(Duration::from_secs(1));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.0.follow(record(ctx).boxed()).await.inspect_err(|error| {
            tracing::warn!("Requests may reach the wrong instances: {}", error.chain());
        })
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.0.next().await;
    }
}

impl Drop for Stopping {
    fn drop(&mut self) {
        let mut all = shared::state(&self.ctx).stopping.lock();
        for id in &self.ids {
            if let Some(position) = all.iter().position(|other| other == id) {
                all.swap_remove(position);
            }
        }

        if !self.ids.is_empty() {
            self.ctx.tasks.wake(WITHDRAWALS);
        }
    }
}

/// Withdraws all instances of this member, because its host shuts down.
pub async fn before_shutdown(ctx: &Context) -> Stopping {
    let all = Vec::from_iter(serving_requests(ctx).await.unwrap_or_default());
    before_stop(ctx, &all).await
}

/// Withdraws instances that are about to stop, and waits a limited time for their running requests.
pub(super) async fn before_stop(ctx: &Context, ids: &[InstanceId]) -> Stopping {
    let serving = serving_requests(ctx).await.unwrap_or_default();
    let ids = Vec::from_iter(ids.iter().copied().filter(|id| serving.contains(id)));

    // A stop within another one, such as that of a group, has nothing left to wait for.
    let mut new = ids.clone();
    {
        let mut all = shared::state(ctx).stopping.lock();
        new.retain(|id| !all.contains(id) && ctx.runtime().is_running(*id));
        all.extend(&ids);
    }
    let stopping = Stopping { ctx: ctx.clone(), ids };

    if !new.is_empty() && ctx.db.status().quorum {
        quorum_wait::since(None, drain(ctx, &new)).boxed().await;
    }
    stopping
}

/// Withdraws a new instance with aliases, so that it takes no name from running copies before its first start.
pub(super) fn after_creation(tx: &mut Tx<'_>, id: InstanceId, devices: &Devices) -> Result<()> {
    if devices.values().flat_map(dns_aliases::of).next().is_none() {
        return Ok(());
    }

    let Some(row) = instances::by_id(tx, id)? else { return Ok(()) };
    withdrawals::set(tx, id, row.node, Some(Reason::Stopped))
}

/// Returns whether requests may be waiting for the start of an instance.
pub(super) async fn is_awaited(ctx: &Context, id: InstanceId) -> bool {
    serving_requests(ctx).await.is_ok_and(|all| all.contains(&id))
}

/// Returns the backends and the copies among the instances of this member.
async fn serving_requests(ctx: &Context) -> Result<BTreeSet<InstanceId>> {
    let backends = cache::list(ctx, withdrawals::backends_on).await?;
    let mut all = dns::own_copies(ctx);
    all.extend(backends.iter());
    Ok(all)
}

async fn drain(ctx: &Context, ids: &[InstanceId]) {
    if !matches!(timeout(RECORD_TIMEOUT, record(ctx)).await, Ok(Ok(()))) {
        tracing::warn!("Instances stop although they could not be withdrawn from their requests");
        return;
    }

    let copies = dns::own_copies(ctx);
    let names = async {
        if ids.iter().any(|id| copies.contains(id)) {
            sleep(NAME_DELAY).await;
        }
    };
    tokio::join!(names, join_all(ids.iter().map(|id| serving::drain(ctx, *id))));
}

/// Writes the records that differ from the present states. Without a quorum, they wait for the next leader.
async fn record(ctx: &Context) -> Result<()> {
    // A write must not replace that of a later state.
    let _turn = shared::state(ctx).withdrawal_turn.lock().await;
    let node = ctx.node.id();
    let stored = ctx.db.read_local(|tx| withdrawals::on_member(tx, node)).await?;
    let mut ids = serving_requests(ctx).await?;
    ids.extend(stored.keys());

    let mut changes = BTreeMap::new();
    for id in ids {
        let stored = stored.get(&id).copied();
        let wanted = reason(ctx, id, stored).await;
        if wanted != stored {
            changes.insert(id, wanted);
        }
    }
    if changes.is_empty() || !ctx.db.status().quorum {
        return Ok(());
    }

    let write = |tx: &mut Tx<'_>| {
        changes.iter().try_for_each(|(id, reason)| withdrawals::set(tx, *id, node, *reason))
    };
    ctx.db.write_idempotent(write).await
}

/// Returns the reason to withdraw an instance. The `stored` one stays while its health is unknown, as after a restart of the
/// daemon.
async fn reason(ctx: &Context, id: InstanceId, stored: Option<Reason>) -> Option<Reason> {
    if !ctx.runtime().is_running(id) {
        return Some(Reason::Stopped);
    }
    if shared::state(ctx).stopping.lock().contains(&id) {
        return Some(Reason::Stopping);
    }

    match health::of(ctx, id).map(|health| health.status) {
        Some(HealthStatus::Healthy) => None,
        Some(HealthStatus::Unhealthy) => Some(Reason::Unhealthy),
        Some(HealthStatus::Starting) if health::is_since_start(ctx, id) => Some(Reason::Starting),
        Some(HealthStatus::Starting) => stored,
        None => {
            let stored = stored?;
            let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await;
            let is_unchecked = found.is_ok_and(|found| health::check_of(ctx, &found).is_none());
            (!is_unchecked).then_some(stored)
        }
    }
}
