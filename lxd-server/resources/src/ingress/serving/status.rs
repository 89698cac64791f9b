//! Reports about the ingresses on this member.

use super::plan::{PlannedRoute, Standing};
use super::shared::{self, Served};
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::model::{cache, member};
use crate::networks::floating;
use host::haproxy::Statistics;
use host::network::Obstacle;
use lxd_member::context::Context;
use lxd_member::db::tables::ingresses;
use lxd_member::error::Result;
use shared_api::ingress::{Backend, BackendState, IngressState, RouteState};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// A fault of an ingress or a route that lasts until an operator acts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub ingress: String,
    /// The project and the name of the route, or `None` for the whole ingress.
    pub route: Option<(String, String)>,
    pub message: String,
}

/// Returns the problems of the ingresses that this member serves. Stopped and unhealthy backends do not count.
pub fn problems(ctx: &Context) -> Vec<Problem> {
    let mut all = Vec::new();
    for served in shared::served(ctx) {
        let ingress = &served.plan.ingress.name;
        let problem = |route, message| Problem { ingress: ingress.clone(), route, message };
        all.extend(served.outcome.as_ref().err().map(|reason| problem(None, reason.clone())));

        for planned in &served.plan.routes {
            let route = &planned.source.stored.route;
            let mut backends = route.backends.iter().zip(&planned.backends);
            let unreachable = backends.find_map(|(backend, standing)| match standing {
                Standing::Unreachable(reason) => Some(format!("Backend {backend}: {reason}")),
                _ => None,
            });

            let name = || Some((route.project.clone(), route.name.clone()));
            all.extend(served.error(planned).or(unreachable).map(|text| problem(name(), text)));
        }
    }
    all
}

/// Returns the routes of each ingress whose proxy runs on this member.
pub async fn statistics(ctx: &Context) -> Vec<(String, Vec<RouteState>)> {
    let mut all = Vec::new();
    for served in shared::served(ctx) {
        if let Ok(counters) = served.counters().await {
            all.push((served.plan.ingress.name.clone(), served.routes(&counters)));
        }
    }
    all
}

/// Returns the firewalls of other programs that block an ingress on this host, also one that may only float here later.
pub async fn obstacles(ctx: &Context) -> Result<Vec<(String, Obstacle)>> {
    let mut found = Vec::new();
    for ingress in cache::list(ctx, |tx, _| ingresses::list(tx)).await?.iter() {
        let may_float_here = ingress.is_floating && !member::is_witness(ctx).await;
        if may_float_here || ingress.node == Some(ctx.node.id()) {
            let sockets =
                ingress.settings().ports().map(|port| SocketAddr::new(ingress.address, port));
            let obstacle = ctx.networks().obstacle_of_ingress(&ingress.name, &sockets).await;
            found.extend(obstacle.map(|obstacle| (ingress.name.clone(), obstacle)));
        }
    }
    Ok(found)
}

impl Served {
    /// Returns the state without the location.
    pub(super) async fn state(&self, ctx: &Context) -> Result<IngressState> {
        let counters = self.counters().await;
        let error = match (&self.outcome, &counters) {
            (Err(reason), _) => reason.clone(),
            (_, Err(error)) => error.chain(),
            _ if !self.has_address(ctx).await? => "The address has not arrived yet".to_owned(),
            _ => String::new(),
        };
        Ok(IngressState {
            location: String::new(),
            error,
            routes: self.routes(&counters.unwrap_or_default()),
        })
    }

    /// Returns `false` while the host lacks the floating address.
    pub(super) async fn has_address(&self, ctx: &Context) -> Result<bool> {
        let ingress = &self.plan.ingress;
        Ok(!ingress.is_floating || floating::answers_for(ctx, ingress).await?)
    }

    async fn counters(&self) -> Result<BTreeMap<u32, Statistics>> {
        match &self.proxy {
            Some(proxy) => proxy.statistics().await.map_err(host_error),
            None => Ok(BTreeMap::new()),
        }
    }

    fn routes(&self, counters: &BTreeMap<u32, Statistics>) -> Vec<RouteState> {
        let unknown = Statistics::default();
        let state = |planned: &PlannedRoute| {
            let stored = &planned.source.stored;
            let counters = counters.get(&stored.slot).unwrap_or(&unknown);
            let backend = |(backend, standing): (&Backend, &Standing)| BackendState {
                instance: backend.instance.clone(),
                port: backend.port,
                problem: describe(standing, counters),
            };

            let [.., errors] = counters.responses;
            RouteState {
                name: stored.route.name.clone(),
                project: stored.route.project.clone(),
                error: self.error(planned).unwrap_or_default(),
                backends: stored
                    .route
                    .backends
                    .iter()
                    .zip(&planned.backends)
                    .map(backend)
                    .collect(),
                requests: counters.requests,
                errors,
                response_time_ms: counters.response_time.as_millis().try_into().unwrap_or(u64::MAX),
            }
        };
        self.plan.routes.iter().map(state).collect()
    }

    /// Returns the reason why a route is not served.
    fn error(&self, planned: &PlannedRoute) -> Option<String> {
        let stored = &planned.source.stored;
        let omitted = || {
            let omissions = self.outcome.as_ref().ok()?;
            let certificate = || omissions.certificates.get(stored.name.host());
            omissions.routes.get(&stored.slot).or_else(certificate).cloned()
        };
        planned.error.clone().or_else(omitted)
    }
}

/// Returns the reason why a backend gets no requests, or an empty text.
fn describe(standing: &Standing, counters: &Statistics) -> String {
    match standing {
        Standing::Active(socket) => counters.unreachable.get(socket).cloned().unwrap_or_default(),
        Standing::Withdrawn(_, reason) => format!("The instance is {}", reason.as_str()),
        Standing::Offline(_) => "The member of the instance is offline".to_owned(),
        Standing::Unreachable(reason) => reason.clone(),
    }
}
