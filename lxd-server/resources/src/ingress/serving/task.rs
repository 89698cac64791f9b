//! Applies the plans of this member to its proxies and its firewall.

use super::plan::{Plan, Planner, Withdrawals};
use super::shared::{self, Served};
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::networks::floating;
use futures::FutureExt;
use futures::future::join_all;
use host::haproxy::{self, Omissions, Proxy};
use host::network::floating::Addresses;
use host::network::ingress::{Firewall, Rules};
use lxd_member::context::Context;
use lxd_member::db::{Changes, Revision};
use lxd_member::error::Result;
use lxd_member::tasks::{LastRun, Task};
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause between two checks of the proxies and the rules.
const PAUSE: Duration = Duration::from_secs(1);
/// Time without a quorum after which withdrawals count as outdated. It outlasts an election and the start of the daemon.
const ELECTION: Duration = Duration::from_secs(5);

/// The task that runs the proxies of this member, and starts them again after a crash.
pub struct Proxies {
    changes: Changes,
    follower: Follower,
}

#[derive(Default)]
struct Follower {
    planner: Planner,
    plans: Vec<Arc<Plan>>,
    /// The inputs of the plans.
    planned: Option<(Revision, Withdrawals)>,
    without_quorum_since: Option<Instant>,
    /// The proxies by the ids of their ingresses. `None` until those of the previous daemon have been found.
    proxies: Option<BTreeMap<i64, Arc<Proxy>>>,
    /// The floating addresses in the rules, with their open ports.
    closed: BTreeMap<IpAddr, Vec<u16>>,
}

impl Proxies {
    pub fn new(ctx: &Context) -> Self {
        Self { changes: ctx.db.changes(), follower: Follower::default() }
    }
}

impl Task<Context> for Proxies {
    const RETRY: Option<Duration> = Some(PAUSE);

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        let Follower { plans, closed, .. } = &self.follower;
        tokio::select! {
            () = self.changes.next() => {}
            () = sleep(PAUSE), if !plans.is_empty() || !closed.is_empty() => {}
        }
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let followed = self.changes.follow(self.follower.follow(ctx).boxed()).await;
        followed.inspect_err(|error| {
            tracing::warn!("The ingresses are not up to date: {}", error.chain());
        })
    }
}

/// Stops the proxies and deletes the rules, because the host shuts down. A failure is logged.
pub async fn stop(ctx: &Context) {
    if !ctx.runtime().has_real_instances() {
        return;
    }

    let mut firewall = shared::state(ctx).firewall.lock().await;
    let stopped = async {
        stop_unplanned(&mut inherited(ctx), &[]).await?;
        firewall.apply(&ctx.dir, Rules::default()).await.map_err(host_error)
    };
    if let Err(error) = stopped.await {
        tracing::warn!("Could not stop the ingresses: {}", error.chain());
    }
}

impl Follower {
    async fn follow(&mut self, ctx: &Context) -> Result<()> {
        self.plan(ctx).await?;

        let state = shared::state(ctx);
        let mut firewall = state.firewall.lock().await;
        if ctx.stop.is_cancelled() {
            return Ok(());
        }
        if !ctx.runtime().has_real_instances() {
            let served = |plan: &Arc<Plan>| {
                Arc::new(Served {
                    plan: plan.clone(),
                    proxy: None,
                    outcome: Ok(Omissions::default()),
                })
            };
            *state.served.lock() = self.plans.iter().map(served).collect();
            return Ok(());
        }

        // A proxy that ends frees its ports for the others, and the rules admit new backends before their first request.
        let proxies = self.proxies.get_or_insert_with(|| inherited(ctx));
        let stopped = stop_unplanned(proxies, &self.plans).await;
        let filtered = self.filter(ctx, &mut firewall).await;
        let failure = filtered.as_ref().err();
        let failure =
            failure.map(|error| format!("The firewall rules are missing: {}", error.chain()));

        let proxies = self.proxies.get_or_insert_default();
        let each = self.plans.iter().map(|plan| {
            let id = plan.ingress.id;
            let new = || Arc::new(Proxy::new(directory(ctx).join(id.to_string())));
            serve(ctx, plan, proxies.entry(id).or_insert_with(new).clone(), failure.as_ref())
                .boxed()
        });
        let served = join_all(Vec::from_iter(each)).await;
        *state.served.lock() = served;
        stopped.and(filtered)
    }

    /// Derives the plans again if their inputs have changed.
    async fn plan(&mut self, ctx: &Context) -> Result<()> {
        let since = self.without_quorum_since.unwrap_or_else(Instant::now);
        self.without_quorum_since = Some(since).filter(|_| !ctx.db.status().quorum);
        let withdrawals = match self.without_quorum_since {
            Some(since) if since.elapsed() > ELECTION => Withdrawals::Outdated,
            _ => Withdrawals::Current,
        };

        let planned = self.planned.as_ref();
        if planned.is_some_and(|(seen, former)| ctx.db.is_current(seen) && *former == withdrawals) {
            return Ok(());
        }

        let (plans, revision) = ctx.db.track(self.planner.plans(ctx, withdrawals).boxed()).await;
        self.plans = plans?;
        self.planned = Some((revision, withdrawals));
        Ok(())
    }

    async fn filter(&mut self, ctx: &Context, firewall: &mut Firewall) -> Result<()> {
        let floating = self.plans.iter().filter(|plan| plan.ingress.is_floating);
        let mut closed =
            BTreeMap::from_iter(floating.map(|plan| {
                (plan.ingress.address, vec![plan.proxy.http_port, plan.proxy.https_port])
            }));

        // The address of a deleted ingress stays closed until it has left the host.
        if self.closed.keys().any(|address| !closed.contains_key(address)) {
            let present = Addresses::read(&ctx.dir).await.map_err(host_error)?.floating();
            for address in self.closed.keys().filter(|address| present.contains(address)) {
                closed.entry(*address).or_default();
            }
        }
        self.closed.clone_from(&closed);

        let backends = self.plans.iter().flat_map(|plan| &plan.behind_acls).copied().collect();
        let rules = Rules { floating: closed, backends, uid: haproxy::USER };
        firewall.apply(&ctx.dir, rules).await.map_err(host_error)
    }
}

/// Applies a plan. A floating address is left to other members if the rules have a `failure`, or if no proxy runs.
async fn serve(
    ctx: &Context,
    plan: &Arc<Plan>,
    proxy: Arc<Proxy>,
    failure: Option<&String>,
) -> Arc<Served> {
    let is_applied =
        |served: &Arc<Served>| Arc::ptr_eq(&served.plan, plan) && served.outcome.is_ok();
    if let Some(served) = shared::served(ctx).into_iter().find(is_applied)
        && failure.is_none()
        && proxy.is_running()
    {
        return served;
    }

    let applied = proxy.apply(&plan.proxy).await.map_err(|error| host_error(error).chain());
    let outcome = failure.map_or(applied, |failure| Err(failure.clone()));

    if let Err(reason) = &outcome {
        let is_known = |served: &Arc<Served>| served.outcome.as_ref().err() == Some(reason);
        if !shared::served(ctx).iter().any(is_known) {
            tracing::warn!(ingress = plan.ingress.name, "The ingress is not up to date: {reason}");
        }
        if plan.ingress.is_floating && (failure.is_some() || !proxy.is_running()) {
            floating::decline(ctx, &plan.ingress, reason.clone());
        }
    }
    Arc::new(Served { plan: plan.clone(), proxy: Some(proxy), outcome })
}

/// Stops and forgets the proxies without a plan.
async fn stop_unplanned(
    proxies: &mut BTreeMap<i64, Arc<Proxy>>,
    plans: &[Arc<Plan>],
) -> Result<()> {
    for (id, proxy) in proxies.clone() {
        if plans.iter().all(|plan| plan.ingress.id != id) {
            proxy.stop().await.map_err(host_error)?;
            proxies.remove(&id);
        }
    }
    Ok(())
}

/// Returns the proxies that have a directory.
fn inherited(ctx: &Context) -> BTreeMap<i64, Arc<Proxy>> {
    let entries = fs::read_dir(directory(ctx)).into_iter().flatten().flatten();
    let proxy = |entry: fs::DirEntry| {
        Some((entry.file_name().to_str()?.parse().ok()?, Arc::new(Proxy::new(entry.path()))))
    };
    entries.filter_map(proxy).collect()
}

fn directory(ctx: &Context) -> PathBuf {
    ctx.dir.join("ingresses")
}
