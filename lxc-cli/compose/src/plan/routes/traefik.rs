//! The routes in the labels for Traefik 2 and 3.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, bail, ensure};
use shared_api::config::Map;

use super::middlewares::Chain;
use super::rule::{self, Term};
use super::{CANDIDATES_MAX, Candidate, Entrance, Report, Target, only_port, parse_port};
use crate::model::{Service, Stack};
use crate::plan::map;
use crate::scalars::flag;

/// The entrypoint of the routers that name none. An ingress has to list it like any other.
const DEFAULT_ENTRYPOINT: &str = "default";
/// The usual names of the entrypoints without TLS, and with it. Traefik's own settings are not in the labels.
const PLAIN_ENTRYPOINTS: [&str; 2] = ["http", "web"];
const SECURE_ENTRYPOINTS: [&str; 2] = ["https", "websecure"];
/// The options of routers that are translated or need no translation, up to their first dot.
const ROUTER_OPTIONS: &str =
    "entrypoints middlewares observability priority rule rulesyntax service tls";
/// The beginnings of such options of services, after `loadbalancer.`.
const SERVICE_OPTIONS: &str =
    "healthcheck. responseforwarding. server.port server.scheme serverstransport";
const OTHERWISE: &str = "define the routes of the service in x-lxd.hosts instead";

/// The routers, services and middlewares in the labels of a stack.
pub(super) struct Labels<'a> {
    pub(super) stack: &'a Stack,
    objects: Vec<Object<'a>>,
    /// The middlewares that a Traefik in the stack applies to all routers of an entrypoint.
    shared: Vec<(String, &'a str)>,
}

/// The labels that begin with `traefik.PROTOCOL.KIND.NAME.`.
pub(super) struct Object<'a> {
    /// The service that has the labels.
    owner: &'a str,
    /// `PROTOCOL.KIND`, in lower case.
    kind: String,
    name: &'a str,
    /// The rest of each label, in lower case, with its value.
    pub(super) options: BTreeMap<String, &'a str>,
}

impl<'a> Labels<'a> {
    pub(super) fn new(stack: &'a Stack) -> Self {
        let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (owner, service) in &stack.services {
            for (label, value) in &service.labels {
                let parts = Vec::from_iter(label.splitn(5, '.'));
                let [start, protocol, kind, name, option] = parts[..] else { continue };
                if start.eq_ignore_ascii_case("traefik") {
                    let object =
                        (owner.as_str(), format!("{protocol}.{kind}").to_lowercase(), name);
                    let value = value.as_deref().unwrap_or_default().trim();
                    all.entry(object).or_default().insert(option.to_lowercase(), value);
                }
            }
        }

        let object = |((owner, kind, name), options)| Object { owner, kind, name, options };
        let shared = stack.services.values().flat_map(entrypoint_middlewares).collect();
        Self { stack, objects: all.into_iter().map(object).collect(), shared }
    }

    /// Returns whether a router of a service has middlewares.
    pub(super) fn names_middlewares(&self, service: &str) -> bool {
        self.routers(service).any(|router| router.options.contains_key("middlewares"))
    }

    /// Returns the candidates for the routers in the labels of a service.
    pub(super) fn candidates(&self, service: &str, report: &mut Report) -> Vec<Candidate> {
        let place = format!("services.{service}.labels");
        let mut labels = self.stack.services[service].labels.iter();
        let switch = labels.find(|(label, _)| label.eq_ignore_ascii_case("traefik.enable"));
        let routers = Vec::from_iter(self.routers(service));

        // The default is a setting of Traefik, which most installations turn off.
        match switch.and_then(|(_, value)| flag(value.as_deref()?)) {
            Some(true) if routers.is_empty() && !self.defines_middlewares(service) => {
                report.warn(&place, format_args!("Traefik's default rule is unknown; {OTHERWISE}"));
                Vec::new()
            }
            Some(true) => {
                let all = routers.iter().flat_map(|router| self.translate(router, report));
                all.take(CANDIDATES_MAX + 1).collect()
            }
            None => {
                let reason = Err("its service lacks the label traefik.enable=true".to_owned());
                let all = routers.iter().flat_map(|router| self.translate(router, report));
                let all = all.take(CANDIDATES_MAX + 1);
                all.map(|candidate| Candidate { target: reason.clone(), ..candidate }).collect()
            }
            Some(false) => Vec::new(),
        }
    }

    /// Returns the definitions that a reference means. Those of other providers than Docker are not in the labels.
    pub(super) fn find(&self, kind: &str, reference: &str) -> Vec<&Object<'a>> {
        let name = reference.strip_suffix("@docker").unwrap_or(reference);
        self.objects.iter().filter(|object| object.kind == kind && object.name == name).collect()
    }

    fn routers(&self, service: &str) -> impl Iterator<Item = &Object<'a>> {
        let own = self.objects.iter().filter(move |object| object.owner == service);
        own.filter(|object| object.kind.ends_with(".routers"))
    }

    fn defines_middlewares(&self, service: &str) -> bool {
        self.objects
            .iter()
            .any(|object| object.owner == service && object.kind.ends_with(".middlewares"))
    }

    fn translate(&self, router: &Object<'a>, report: &mut Report) -> Vec<Candidate> {
        let place = format!("services.{}.labels, router {}", router.owner, router.name);
        if router.protocol() != "http" && !router.is_on("tls.passthrough") {
            report.warn(&place, "an ingress only serves HTTP and TLS; publish the port in ports");
            return Vec::new();
        }

        let rule = router.get("rule").unwrap_or_default();
        let terms = rule::parse(rule).context("its rule is invalid");
        let explicit = router.get("priority").and_then(|text| text.parse().ok());
        let priority = explicit.filter(|priority| *priority != 0).or(rule.len().try_into().ok());
        let backend = self.backend(router);
        let service = backend.as_ref().map_or(router.owner, |(service, _)| service);

        let mut all = Vec::new();
        for entrypoint in router.entrypoints() {
            if all.len() > CANDIDATES_MAX {
                break;
            }

            let chain = self.chain(router, entrypoint);
            let is_secure = router.has_tls() || SECURE_ENTRYPOINTS.contains(&entrypoint);
            // An ingress redirects to HTTPS by default.
            if !is_secure && chain.redirects() {
                continue;
            }

            let is_plain = router.get("tls").and_then(flag) == Some(false)
                || !is_secure && PLAIN_ENTRYPOINTS.contains(&entrypoint);
            let target = |term: &Term| {
                terms.as_ref().map_err(|error| anyhow!("{error:#}"))?;
                router.check(term)?;
                let (_, mut target) =
                    backend.as_ref().map_err(|error| anyhow!("{error:#}"))?.clone();
                target.config.extend(chain.keys(&term.pattern)?);
                if router.is_on("tls.passthrough") {
                    target.config.extend(map([("tls", "passthrough")]));
                } else if is_plain {
                    target.config.extend(map([("tls", "off")]));
                }
                anyhow::Ok(target)
            };

            // An invalid rule may mean any request.
            let any = [Term::default()];
            all.extend(terms.as_deref().unwrap_or(&any).iter().map(|term| Candidate {
                place: place.clone(),
                service: service.to_owned(),
                entrance: Entrance::Entrypoint(entrypoint.to_owned()),
                ingress: None,
                pattern: term.pattern.clone(),
                priority,
                is_plain,
                target: target(term).map_err(|error| format!("{error:#}")),
            }));
        }
        all
    }

    /// Returns the middlewares of a router at an entrypoint. Options of TLS count, because they can require a login.
    fn chain(&self, router: &Object<'a>, entrypoint: &str) -> Chain<'_> {
        let is_meant =
            |name: &str| entrypoint == DEFAULT_ENTRYPOINT || name.eq_ignore_ascii_case(entrypoint);
        let shared =
            self.shared.iter().filter(|(name, _)| router.protocol() == "http" && is_meant(name));
        let options = router.get("tls.options").filter(|name| *name != "default");
        let lists = options.into_iter().chain(shared.map(|(_, list)| *list));
        let names = lists.chain(router.get("middlewares")).flat_map(items);
        Chain::new(self, router.protocol(), names)
    }

    /// Returns the service that gets the requests of a router, with its port and protocol.
    fn backend(&self, router: &Object<'a>) -> anyhow::Result<(&'a str, Target)> {
        let kind = format!("{}.services", router.protocol());
        let is_own = |object: &&Object<'_>| object.owner == router.owner && object.kind == kind;
        let found = match router.get("service") {
            Some(name) => self.find(&kind, name),
            None => self.objects.iter().filter(is_own).collect(),
        };

        let none = BTreeMap::new();
        let (owner, options) = match (&found[..], router.get("service")) {
            ([only], _) => (only.owner, &only.options),
            ([], None) => (router.owner, &none),
            ([], Some(name)) => bail!("the labels do not define its service {name}; {OTHERWISE}"),
            (_, None) => {
                bail!("the labels define several services; name one in its option service")
            }
            (_, Some(name)) => bail!("the labels of several services define {name}; rename one"),
        };

        for (option, value) in options {
            let rest = option.strip_prefix("loadbalancer.").unwrap_or_default();
            let is_known = SERVICE_OPTIONS.split(' ').any(|start| rest.starts_with(start))
                || rest == "passhostheader" && flag(value) == Some(true);
            ensure!(is_known, "the option {option} of its service is not supported; {OTHERWISE}");
        }

        let port = match options.get("loadbalancer.server.port") {
            Some(port) => parse_port(port)?,
            None => only_port(&self.stack.services[owner]).map_err(|error| {
                anyhow!("{error}; add the label traefik.{kind}.{owner}.loadbalancer.server.port")
            })?,
        };
        let config = match options.get("loadbalancer.server.scheme").copied() {
            None | Some("http") => Map::new(),
            Some(scheme) => map([("backend.protocol", scheme)]),
        };
        Ok((owner, Target { port, config }))
    }
}

impl<'a> Object<'a> {
    fn get(&self, option: &str) -> Option<&'a str> {
        self.options.get(option).copied().filter(|value| !value.is_empty())
    }

    fn is_on(&self, option: &str) -> bool {
        self.get(option).and_then(flag) == Some(true)
    }

    fn protocol(&self) -> &str {
        self.kind.split('.').next().unwrap_or_default()
    }

    fn has_tls(&self) -> bool {
        self.get("tls").and_then(flag) != Some(false)
            && self.options.keys().any(|option| option == "tls" || option.starts_with("tls."))
    }

    /// Returns the entrypoints of a router. Beside others, those for HTTP need no route, because the ingress redirects.
    fn entrypoints(&self) -> Vec<&'a str> {
        let mut all = Vec::from_iter(items(self.get("entrypoints").unwrap_or(DEFAULT_ENTRYPOINT)));
        if all.iter().any(|name| SECURE_ENTRYPOINTS.contains(name)) {
            all.retain(|name| !PLAIN_ENTRYPOINTS.contains(name));
        }
        all
    }

    /// Fails if a route cannot express an alternative of a router.
    fn check(&self, term: &Term) -> anyhow::Result<()> {
        for option in self.options.keys() {
            let is_known =
                ROUTER_OPTIONS.split(' ').any(|name| option.split('.').next() == Some(name));
            ensure!(is_known, "its option {option} is not supported; {OTHERWISE}");
        }
        if let Some(condition) = &term.unsupported {
            bail!("its rule has {condition}, but routes only have hosts and prefixes; {OTHERWISE}");
        }
        ensure!(!term.pattern.host.is_empty(), "its rule has no host; {OTHERWISE}");
        Ok(())
    }
}

/// Returns the items of a list with commas.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the entrypoints with their lists of middlewares, from the arguments and variables of Traefik itself.
fn entrypoint_middlewares(service: &Service) -> impl Iterator<Item = (String, &str)> {
    let arguments = service.command.iter().flatten().filter_map(|word| word.split_once('='));
    let variables = service.environment.iter();
    let variables = variables.filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));

    arguments.chain(variables).filter_map(|(name, list)| {
        let name = name.to_lowercase();
        let of_argument = name
            .strip_prefix("--entrypoints.")
            .and_then(|rest| rest.strip_suffix(".http.middlewares"));
        let of_variable = name
            .strip_prefix("traefik_entrypoints_")
            .and_then(|rest| rest.strip_suffix("_http_middlewares"));
        Some((of_argument.or(of_variable)?.to_owned(), list))
    })
}
