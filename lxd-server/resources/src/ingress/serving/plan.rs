//! Derives the proxies of this member from its copy of the database.

use super::endpoints::{self, Endpoint, Found, Index};
use super::sources::{Source, Sources};
use crate::model::cache;
use crate::model::instance_view::{InstanceView, Selection};
use base::id::{InstanceId, MemberId};
use host::haproxy::{self, Certificate, Server};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::ingress_certificates::{self, Pems};
use lxd_member::db::tables::ingresses::{self, StoredIngress};
use lxd_member::db::tables::members;
use lxd_member::db::tables::routes::StoredRoute;
use lxd_member::db::tables::withdrawals::{self, Reason};
use lxd_member::error::Result;
use shared_api::config::route::{Header, Protocol, Settings, Tls};
use shared_api::ingress::Backend;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The error of a route whose instances are gone.
const NO_BACKEND: &str =
    "Its last backend was deleted or has left the project; use \"lxc ingress route backend add\"";

/// An ingress as this member has to serve it.
pub(super) struct Plan {
    pub ingress: StoredIngress,
    pub proxy: haproxy::Ingress,
    pub routes: Vec<PlannedRoute>,
    /// The sockets of the backends and access services on networks with ACLs.
    pub behind_acls: BTreeSet<SocketAddr>,
    /// The addresses of these instances on all networks.
    pub addresses: BTreeMap<InstanceId, IpAddr>,
}

/// The findings about a route that the proxy does not know.
pub(super) struct PlannedRoute {
    pub source: Arc<Source>,
    /// The reason why it cannot serve any request.
    pub error: Option<String>,
    /// The standing of each backend, in the order of the route.
    pub backends: Vec<Standing>,
}

/// Whether a backend gets requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Active(SocketAddr),
    Withdrawn(SocketAddr, Reason),
    /// Its member is offline, and the route has an active backend.
    Offline(SocketAddr),
    /// The text is the reason.
    Unreachable(String),
}

/// The value that the records of withdrawals have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Withdrawals {
    Current,
    /// Instances can have started since, because that needs no quorum.
    Outdated,
}

/// The routes and instances of the cluster, which are only kept while this member serves an ingress.
#[derive(Default)]
pub(super) struct Planner {
    sources: Sources,
    instances: Option<InstanceView<Endpoint>>,
}

/// The state of all instances.
struct Instances<'a> {
    index: Index<'a>,
    withdrawn: BTreeMap<InstanceId, Reason>,
    offline: &'a [MemberId],
}

impl Planner {
    /// Returns the plans of this member. Without an ingress, it reads no table that changes with instances.
    pub(super) async fn plans(
        &mut self,
        ctx: &Context,
        records: Withdrawals,
    ) -> Result<Vec<Arc<Plan>>> {
        let own = cache::list(ctx, own).await?;
        if own.is_empty() {
            *self = Self::default();
            return Ok(Vec::new());
        }

        // The routes precede the instances, which therefore include all that the routes name.
        let sources = self.sources.update(&ctx.db).await?;
        let view = self
            .instances
            .get_or_insert_with(|| InstanceView::new(Selection::All, endpoints::derive));
        view.update(&ctx.db).await?;

        let withdrawn = match records {
            Withdrawals::Current => ctx.db.read_local(withdrawals::all).await?,
            Withdrawals::Outdated => BTreeMap::new(),
        };
        let offline = cache::list(ctx, offline).await?;
        let certificates = cache::list(ctx, certificates).await?;
        let answers = ctx.db.read_local(ingress_certificates::answers).await?;

        let instances =
            Instances { index: Index::new(view.values()), withdrawn, offline: &offline };
        let plan = |ingress: &StoredIngress| {
            let pems = certificates.iter().find(|(id, _)| *id == ingress.id).map(|(_, pems)| pems);
            let mut plan = Plan::new(ingress, answers.clone());
            for source in sources.iter().filter(|source| source.stored.ingress_id == ingress.id) {
                plan.add_route(source, &instances);
                plan.add_certificate(source, pems);
            }
            Arc::new(plan)
        };
        Ok(own.iter().map(plan).collect())
    }
}

impl Plan {
    fn new(ingress: &StoredIngress, answers: BTreeMap<String, String>) -> Self {
        let settings = ingress.settings();
        let proxy = haproxy::Ingress {
            address: ingress.address,
            http_port: settings.http_port,
            https_port: settings.https_port,
            hold: settings.hold,
            trusted_proxies: settings.trusted_proxies,
            routes: Vec::new(),
            certificates: BTreeMap::new(),
            answers,
        };
        Self {
            ingress: ingress.clone(),
            proxy,
            routes: Vec::new(),
            behind_acls: BTreeSet::new(),
            addresses: BTreeMap::new(),
        }
    }

    /// Adds a route. With invalid keys, it has no servers, so its requests neither skip an access rule nor reach another route.
    fn add_route(&mut self, source: &Arc<Source>, instances: &Instances<'_>) {
        let StoredRoute { slot, name, route, .. } = &source.stored;
        let backends = self.standings(&route.project, &route.backends, instances);
        let mut served = haproxy::Route {
            slot: *slot,
            host: name.host().to_owned(),
            path: name.path().to_owned(),
            settings: haproxy::Settings::default(),
            servers: Vec::new(),
        };

        let mut error = source.settings.as_ref().err().cloned();
        if let Ok(settings) = &source.settings {
            served.settings = convert(settings);
            served.servers = servers(&backends);

            if let Some(service) = &settings.service {
                let project = service.project.as_ref().unwrap_or(&route.project);
                let found = instances.index.find(project, &service.instance);
                error = found.as_ref().err().map(|reason| format!("Access service: {reason}"));
                served.settings.service = Some(haproxy::Service {
                    address: found.ok().map(|found| self.admit(found, service.port)),
                    path: service.path.clone(),
                    headers: settings.service_headers.clone(),
                });
            }
        }
        let error = error.or_else(|| route.backends.is_empty().then(|| NO_BACKEND.to_owned()));

        self.proxy.routes.push(served);
        self.routes.push(PlannedRoute { source: source.clone(), error, backends });
    }

    fn standings(
        &mut self,
        project: &str,
        backends: &[Backend],
        instances: &Instances<'_>,
    ) -> Vec<Standing> {
        let standing = |backend: &Backend| {
            let found = match instances.index.find(project, &backend.instance) {
                Ok(found) => found,
                Err(reason) => return Standing::Unreachable(reason),
            };

            let socket = self.admit(found, backend.port);
            match instances.withdrawn.get(&found.id) {
                Some(reason) => Standing::Withdrawn(socket, *reason),
                None if instances.offline.contains(&found.node) => Standing::Offline(socket),
                None => Standing::Active(socket),
            }
        };
        with_last_resort(backends.iter().map(standing).collect())
    }

    /// Records a destination of the proxy, and returns its socket.
    fn admit(&mut self, Found { id, address, .. }: Found, port: u16) -> SocketAddr {
        let socket = SocketAddr::new(address.ip, port);
        self.addresses.insert(id, address.ip);
        self.behind_acls.extend(address.has_acls.then_some(socket));
        socket
    }

    fn add_certificate(&mut self, source: &Source, pems: Option<&Pems>) {
        let StoredRoute { name, route, .. } = &source.stored;
        if source.settings.as_ref().is_ok_and(|settings| settings.tls == Tls::Terminate)
            && let Some(pem) = pems.and_then(|pems| pems.of(&route.project, name.host()))
        {
            let certificate = || Certificate { chain: pem.text.clone(), key: String::new() };
            self.proxy.certificates.entry(name.host().to_owned()).or_insert_with(certificate);
        }
    }
}

/// Activates the backends on offline members if no other is active. Perhaps only their daemons are stopped.
fn with_last_resort(mut all: Vec<Standing>) -> Vec<Standing> {
    if !all.iter().any(|standing| matches!(standing, Standing::Active(_))) {
        for standing in &mut all {
            if let Standing::Offline(socket) = *standing {
                *standing = Standing::Active(socket);
            }
        }
    }
    all
}

/// Returns one server for each socket. Instances that share a network can have the same one.
fn servers(backends: &[Standing]) -> Vec<Server> {
    let mut withdrawn = BTreeMap::new();
    for standing in backends {
        match standing {
            Standing::Active(socket) => drop(withdrawn.insert(*socket, false)),
            Standing::Withdrawn(socket, _) | Standing::Offline(socket) => {
                withdrawn.entry(*socket).or_insert(true);
            }
            Standing::Unreachable(_) => {}
        }
    }

    let server = |(socket, is_withdrawn): (SocketAddr, bool)| Server {
        address: socket.ip(),
        port: socket.port(),
        is_withdrawn,
    };
    withdrawn.into_iter().map(server).collect()
}

/// Returns the settings for the proxy, still without the access service.
fn convert(settings: &Settings) -> haproxy::Settings {
    let headers = |all: &[Header]| {
        all.iter().map(|header| (header.name.clone(), header.value.clone())).collect()
    };
    haproxy::Settings {
        tls: match settings.tls {
            Tls::Terminate => haproxy::Tls::Terminate,
            Tls::Passthrough => haproxy::Tls::Passthrough,
            Tls::Off => haproxy::Tls::Off,
        },
        allows_http: !settings.redirects,
        protocol: match settings.protocol {
            Protocol::Http => haproxy::Protocol::Http,
            Protocol::Https => haproxy::Protocol::Https,
            Protocol::H2c => haproxy::Protocol::H2c,
        },
        strips_path: settings.strips_path,
        sources: settings.sources.clone(),
        users: settings.users.iter().map(|user| (user.name.clone(), user.hash.clone())).collect(),
        service: None,
        request_headers: headers(&settings.request_headers),
        response_headers: headers(&settings.response_headers),
    }
}

/// Returns the ingresses that a member serves.
fn own(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<StoredIngress>> {
    let mut own = Vec::new();
    for ingress in ingresses::list(tx)? {
        if ingresses::location(tx, &ingress)? == Some(node) {
            own.push(ingress);
        }
    }
    Ok(own)
}

fn certificates(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<(i64, Pems)>> {
    let own = own(tx, node)?.into_iter();
    own.map(|ingress| Ok((ingress.id, ingress_certificates::pems(tx, ingress.id)?))).collect()
}

/// Returns the other members that are offline.
fn offline(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<MemberId>> {
    let all = members::list(tx)?.into_iter();
    Ok(all.filter(|member| !member.online && member.id != node).map(|member| member.id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ports of the servers that get requests.
    fn active(backends: &[Standing]) -> Vec<u16> {
        let all = servers(&with_last_resort(backends.to_vec())).into_iter();
        all.filter(|server| !server.is_withdrawn).map(|server| server.port).collect()
    }

    #[test]
    fn backends_on_offline_members_are_only_the_last_resort() {
        let at = |port| SocketAddr::from(([10, 5, 0, 2], port));
        let stopped = |port| Standing::Withdrawn(at(port), Reason::Stopped);

        assert_eq!(active(&[Standing::Offline(at(1)), Standing::Active(at(2))]), [2]);
        assert_eq!(active(&[Standing::Offline(at(1)), stopped(2)]), [1]);
        assert_eq!(active(&[stopped(1), Standing::Active(at(1)), stopped(1)]), [1]);
    }
}
