//! The routes of a stack, from `x-lxd.hosts` and from the labels and variables for Docker's proxies.
//!
//! Each source yields [`Candidate`]s, including those that cannot be published. [`overlaps`] needs them, because a route
//! must not serve the requests that the files have meant for a stricter one.

mod hosts;
mod middlewares;
mod overlaps;
mod rule;
mod traefik;
mod virtual_host;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use serde::{Deserialize, Serialize};
use shared_api::config::route::{self, RouteName};
use shared_api::config::{Map, ingress};
use shared_api::ingress::{Backend, Ingress};

use super::{Instance, Report, Site};
use crate::model::{Service, Stack};
use crate::names;
use crate::scalars::text;

/// The routes that the files of a stack may name.
const CANDIDATES_MAX: usize = 2000;
/// The labels for Traefik in a stack.
const LABELS_MAX: usize = 20_000;
/// The size of each label, variable or middleware that routes come from. Many routes can share one.
const SOURCE_BYTES_MAX: usize = 32 << 10;
/// The name of an ingress in a translation without a server.
const UNKNOWN: &str = "INGRESS";

/// A route to an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub ingress: String,
    pub name: String,
    pub port: u16,
    pub config: Map,
}

/// A route that the files ask for.
#[derive(Clone, Debug)]
struct Candidate {
    /// Its place in the files.
    place: String,
    /// The service that gets the requests.
    service: String,
    entrance: Entrance,
    /// `None` if no ingress stands for the entrance.
    ingress: Option<String>,
    pattern: Pattern,
    /// Traefik's rank, which it applies instead of the length of the path.
    priority: Option<i64>,
    /// Whether it only gets the requests without TLS.
    is_plain: bool,
    /// The port and the keys, or the reason why it is not published.
    target: Result<Target, String>,
}

/// The way in which the files choose an ingress.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Entrance {
    /// The name in `x-lxd.hosts`, or the default one.
    Ingress(Option<String>),
    /// A name that an administrator has to list in the `entrypoints` of an ingress.
    Entrypoint(String),
}

/// The requests of a candidate. It may mean fewer if it is not published.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Pattern {
    /// Empty for all hosts.
    host: String,
    /// The prefix without a last slash.
    path: String,
    /// Whether the prefix may end within a segment, so that `/admin` also matches `/admin.php`.
    is_partial: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    port: u16,
    config: Map,
}

impl Route {
    /// Returns the routes in the keys of an instance. Snapshots and copies of the instance have them too.
    pub fn recorded(config: &Map) -> Vec<Self> {
        let list = config.get(names::ROUTES);
        list.and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default()
    }
}

/// Gives each instance the routes that can be published, and reports the others.
pub(super) fn attach(instances: &mut [Instance], stack: &Stack, site: &Site, report: &mut Report) {
    if let Err(error) = check_size(stack) {
        return report.reject("services", error);
    }

    let labels = traefik::Labels::new(stack);
    let mut all = Vec::new();
    for (name, service) in &stack.services {
        let place = format!("services.{name}");
        match &service.extension.hosts {
            Some(entries) => {
                if !entries.is_empty() && labels.names_middlewares(name) {
                    let text =
                        "replaces the routers in the labels, so their middlewares do not apply";
                    report.warn(&format!("{place}.x-lxd.hosts"), text);
                }
                all.extend(hosts::candidates(name, service, entries, report));
            }
            None => {
                all.extend(labels.candidates(name, report));
                all.extend(virtual_host::candidates(name, service));
            }
        }
        if all.len() > CANDIDATES_MAX {
            let text = format_args!("the stack has more than {CANDIDATES_MAX} routes");
            return report.reject(&place, text);
        }
    }

    // The labels of a proxy that is left out still define middlewares.
    all.retain(|candidate| instances.iter().any(|instance| instance.service == candidate.service));
    let mut all = Vec::from_iter(all.iter().flat_map(|candidate| candidate.resolved(site)));
    overlaps::settle(&mut all, site.ingresses.is_some());
    report_unpublished(&all, site, report);

    for instance in instances {
        let own = all.iter().filter(|candidate| candidate.service == instance.service);
        instance.routes = own.filter_map(Candidate::route).collect();
        instance.config.remove(names::ROUTES);
        if !instance.routes.is_empty() {
            let list = serde_json::to_string(&instance.routes).expect("all keys are text");
            instance.config.insert(names::ROUTES.to_owned(), list);
        }
    }
}

impl Candidate {
    /// Returns a checked copy for each ingress of its entrance, or one without an ingress.
    fn resolved(&self, site: &Site) -> Vec<Self> {
        let target = self.target.clone().and_then(|target| {
            let backend = Backend { instance: names::instance(&self.service), port: target.port };
            let name = self.pattern.name().parse::<RouteName>();
            let checked = route::check_backends(&[backend])
                .and(name)
                .and_then(|name| route::validate(&name, &target.config));
            checked.map(|_| target).map_err(|error| error.to_string())
        });

        let on = |ingress| Self { ingress, target: target.clone(), ..self.clone() };
        match self.entrance.ingresses(site.ingresses.as_deref()) {
            none if none.is_empty() => vec![on(None)],
            names => names.into_iter().map(Some).map(on).collect(),
        }
    }

    fn route(&self) -> Option<Route> {
        let Target { port, config } = self.target.clone().ok()?;
        Some(Route { ingress: self.ingress.clone()?, name: self.pattern.name(), port, config })
    }
}

impl Entrance {
    /// Returns the names of its ingresses. Without a server, each entrypoint counts as a separate one.
    fn ingresses(&self, all: Option<&[Ingress]>) -> Vec<String> {
        let Some(all) = all else {
            return vec![match self {
                Self::Ingress(name) => name.as_deref().unwrap_or(UNKNOWN).to_owned(),
                Self::Entrypoint(name) => format!("{UNKNOWN}({name})"),
            }];
        };

        let is_meant = |ingress: &&Ingress| match self {
            Self::Ingress(None) => ingress::default_of(all) == Some(*ingress),
            Self::Ingress(Some(name)) => ingress.name == *name,
            Self::Entrypoint(name) => entrypoints(ingress).contains(name),
        };
        all.iter().filter(is_meant).map(|ingress| ingress.name.clone()).collect()
    }
}

impl Pattern {
    fn name(&self) -> String {
        format!("{}{}", self.host, self.path)
    }
}

fn check_size(stack: &Stack) -> anyhow::Result<()> {
    let mut count = 0;
    for service in stack.services.values() {
        let labels =
            service.labels.iter().filter(|(name, _)| name.to_lowercase().starts_with("traefik."));
        let variables = service.environment.iter().filter(|(name, _)| name.starts_with("VIRTUAL_"));
        for (name, value) in labels.chain(variables) {
            let size = name.len() + value.as_ref().map_or(0, String::len);
            ensure!(
                size <= SOURCE_BYTES_MAX,
                "{name:.80} is larger than {} KiB",
                SOURCE_BYTES_MAX >> 10
            );
            count += 1;
        }
    }
    ensure!(count <= LABELS_MAX, "the stack has more than {LABELS_MAX} labels for Traefik");
    Ok(())
}

/// Returns the port of a service whose files only name one.
fn only_port(service: &Service) -> anyhow::Result<u16> {
    let published = service.ports.iter().filter(|port| port.protocol == "tcp");
    let exposed = service.expose.iter().filter_map(text).filter(|port| !port.ends_with("/udp"));
    let mut all = BTreeSet::from_iter(published.map(|port| port.target.0.to_string()));
    all.extend(exposed.map(|port| port.trim_end_matches("/tcp").to_owned()));

    ensure!(!all.is_empty(), "the service has no port in expose or ports");
    match Vec::from_iter(all.iter().map(|port| port.parse()))[..] {
        [Ok(port)] => Ok(port),
        _ => bail!("the service has several ports"),
    }
}

fn parse_port(text: &str) -> anyhow::Result<u16> {
    match text.trim().parse() {
        Ok(port @ 1..) => Ok(port),
        _ => bail!("\"{text}\" is not a port"),
    }
}

fn entrypoints(ingress: &Ingress) -> Vec<String> {
    ingress::Settings::of(&ingress.config).entrypoints
}

/// Reports the candidates that are not published. Only those of `x-lxd` are errors, because labels also have other readers.
fn report_unpublished(all: &[Candidate], site: &Site, report: &mut Report) {
    let ingresses = site.ingresses.as_deref().unwrap_or_default();
    let mut unmapped = BTreeMap::<&str, BTreeSet<&str>>::new();
    for Candidate { place, service, entrance, ingress, pattern, target, .. } in all {
        let name = if pattern.host.is_empty() { "the route".to_owned() } else { pattern.name() };
        match (entrance, ingress, target) {
            (_, Some(_), Ok(_)) => {}
            (Entrance::Entrypoint(entrypoint), None, _) => {
                unmapped.entry(entrypoint).or_default().insert(service);
            }
            (Entrance::Entrypoint(_), _, Err(reason)) => {
                report.warn(place, format_args!("{name} is not published: {reason}"));
            }
            (Entrance::Ingress(_), _, Err(reason)) => {
                report.reject(place, format_args!("{name} cannot be published: {reason}"));
            }
            (Entrance::Ingress(_), ..) if ingresses.is_empty() => {
                let advice = "an administrator creates one with lxc ingress create";
                report.warn(
                    place,
                    format_args!("{name} is not published without an ingress; {advice}"),
                );
            }
            (Entrance::Ingress(named), ..) => {
                let problem = named.as_ref().map_or_else(
                    || "no ingress is the default".to_owned(),
                    |named| format!("the ingress \"{named}\" does not exist"),
                );
                let names = Vec::from_iter(ingresses.iter().map(|ingress| ingress.name.as_str()));
                let advice = format!("set the key ingress to one of {}", names.join(", "));
                report.reject(place, format_args!("{problem}; {advice}"));
            }
        }
    }

    for (entrypoint, services) in unmapped {
        let command = match ingresses {
            [] => format!("lxc ingress create NAME ADDRESS entrypoints={entrypoint}"),
            [only] => {
                let list = [entrypoints(only), vec![entrypoint.to_owned()]].concat().join(",");
                format!("lxc ingress set {} entrypoints={list}", only.name)
            }
            _ => format!("lxc ingress set NAME entrypoints=PRESENT,{entrypoint}"),
        };
        report.warnings.push(format!(
            "No ingress stands for the entrypoint \"{entrypoint}\", so its routes to {} are not published. \
             If all clients of an ingress may reach them, run: {command}",
            Vec::from_iter(services).join(", ")
        ));
    }
}
