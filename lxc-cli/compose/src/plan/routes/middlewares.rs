//! The keys of a route for Traefik's middlewares. A middleware is either translated as a whole, or is an error.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, bail, ensure};
use shared_api::config::Map;
use shared_api::config::route::{
    ACCESS_SERVICE, ACCESS_SERVICE_HEADERS, ACCESS_SOURCES, ACCESS_USERS, REQUEST_HEADERS,
    RESPONSE_HEADERS,
};

use super::traefik::{Labels, items};
use super::{Pattern, SOURCE_BYTES_MAX};
use crate::model::Stack;
use crate::names;
use crate::plan::map;
use crate::scalars::flag;

/// The middlewares of a router, including those in chains. A cycle also reaches this limit.
const STEPS_MAX: usize = 100;

/// The options that only affect speed or appearance, or without which a route is stricter.
const NEEDLESS: &str = "basicauth.realm forwardauth.maxresponsebodysize forwardauth.trustforwardheader \
    headers.forcestsheader headers.sslproxyheaders.x-forwarded-proto headers.sslredirect \
    headers.stsincludesubdomains headers.stspreload redirectscheme.permanent redirectscheme.port \
    stripprefix.forceslash";
/// The options of `headers` whose value is that of a header of the response.
const HEADERS: [(&str, &str); 6] = [
    ("contentsecuritypolicy", "content-security-policy"),
    ("custombrowserxssvalue", "x-xss-protection"),
    ("customframeoptionsvalue", "x-frame-options"),
    ("featurepolicy", "feature-policy"),
    ("permissionspolicy", "permissions-policy"),
    ("referrerpolicy", "referrer-policy"),
];
/// Its switches, with their headers and values.
const SWITCHES: [(&str, &str, &str); 3] = [
    ("browserxssfilter", "x-xss-protection", "1; mode=block"),
    ("contenttypenosniff", "x-content-type-options", "nosniff"),
    ("framedeny", "x-frame-options", "DENY"),
];

/// The middlewares of a router in their order, with the contents of chains in their places.
pub(super) struct Chain<'a> {
    stack: &'a Stack,
    steps: Vec<(&'a str, Step<'a>)>,
}

type Options<'a> = BTreeMap<String, &'a str>;

enum Step<'a> {
    /// The keys in `x-lxd.middlewares`.
    Keys(&'a Map),
    Labels(&'a Options<'a>),
    Problem(&'static str),
}

impl<'a> Chain<'a> {
    pub(super) fn new(
        labels: &'a Labels<'a>,
        protocol: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Self {
        let stack = labels.stack;
        let mut waiting = Vec::from_iter(names);
        waiting.reverse();

        let mut steps = Vec::new();
        while let Some(name) = waiting.pop() {
            if steps.len() == STEPS_MAX {
                steps.insert(0, (name, Step::Problem("its chains are too long, or have a cycle")));
                break;
            }

            let defined = &stack.extension.middlewares;
            let own = defined.get(name).or_else(|| defined.get(name.strip_suffix("@docker")?));
            let found = labels.find(&format!("{protocol}.middlewares"), name);
            let step = match (own, &found[..]) {
                (Some(keys), _) => Step::Keys(&keys.0),
                (None, []) => Step::Problem("the labels of this stack do not define it"),
                (None, [first, rest @ ..])
                    if rest.iter().all(|other| other.options == first.options) =>
                {
                    let inner = first.options.get("chain.middlewares").copied();
                    waiting.extend(Vec::from_iter(items(inner.unwrap_or_default())).iter().rev());
                    Step::Labels(&first.options)
                }
                _ => Step::Problem("the labels have different definitions of it"),
            };
            steps.push((name, step));
        }
        Self { stack, steps }
    }

    /// Returns whether the requests without TLS are redirected.
    pub(super) fn redirects(&self) -> bool {
        self.steps.iter().any(|(_, step)| {
            matches!(step, Step::Labels(options) if options.get("redirectscheme.scheme") == Some(&"https"))
        })
    }

    /// Returns the keys of the route with this pattern.
    pub(super) fn keys(&self, pattern: &Pattern) -> anyhow::Result<Map> {
        let mut all = Map::new();
        for (name, step) in &self.steps {
            let keys = match step {
                Step::Keys(keys) => Ok((*keys).clone()),
                Step::Labels(options) => self.translate(options, pattern),
                Step::Problem(problem) => Err(anyhow!(*problem)),
            };
            keys.and_then(|keys| merge(&mut all, keys)).map_err(|error| {
                anyhow!(
                    "it needs the middleware {name}, but {error:#}. Give that the keys of a route in the \
                     override file, as in x-lxd: {{middlewares: {{\"{name}\": {{{}}}}}}}",
                    example(name)
                )
            })?;
        }
        Ok(all)
    }

    fn translate(&self, options: &Options<'_>, pattern: &Pattern) -> anyhow::Result<Map> {
        let mut keys = Map::new();
        for (option, value) in options {
            let required = |key| {
                ensure!(items(value).next().is_some(), "its option {option} is empty");
                Ok(map([(key, value)]))
            };
            let new = match option.split_once('.').unwrap_or((option, "")) {
                _ if NEEDLESS.split(' ').any(|needless| needless == option) => continue,
                ("compress", _) | ("chain", "middlewares") => continue,
                ("redirectscheme", "scheme") if *value == "https" => continue,
                ("basicauth", "removeheader") if flag(value) == Some(false) => continue,
                ("basicauth", "users") => required(ACCESS_USERS)?,
                ("ipallowlist" | "ipwhitelist", "sourcerange") => required(ACCESS_SOURCES)?,
                ("forwardauth", "address") => map([(ACCESS_SERVICE, &self.approver(value)?)]),
                ("forwardauth", "authresponseheaders") => map([(ACCESS_SERVICE_HEADERS, value)]),
                ("stripprefix", "prefixes") => strip(value, pattern)?,
                ("headers", rest) => header(rest, value, options)?,
                _ => bail!("an ingress lacks its option {option}"),
            };
            // A custom value replaces that of the switch for the same header.
            for (key, text) in new {
                if option.starts_with("headers.custom") || !keys.contains_key(&key) {
                    keys.insert(key, text);
                }
            }
        }

        for (kind, key) in [("basicauth.", ACCESS_USERS), ("forwardauth.", ACCESS_SERVICE)] {
            let is_login = options.keys().any(|option| option.starts_with(kind));
            ensure!(!is_login || keys.contains_key(key), "it has no users or address");
        }
        Ok(keys)
    }

    /// Returns the value of `access.service` for the address of `forwardAuth`.
    fn approver(&self, address: &str) -> anyhow::Result<String> {
        let foreign = "its address is no HTTP address of a service in this stack";
        let rest = address.strip_prefix("http://").context(foreign)?;
        let (host, rest) = rest.split_at(rest.find([':', '/']).unwrap_or(rest.len()));

        let mut services = self.stack.services.iter();
        let found = services.find(|(name, service)| {
            let aliases = service.networks.values().flat_map(|network| &network.aliases);
            let mut known = aliases.chain(&service.container_name).chain([*name]);
            known.any(|known| known == host)
        });
        Ok(format!("http://{}{rest}", names::instance(found.context(foreign)?.0)))
    }
}

/// Adds the keys of a further middleware. Only headers may replace earlier values.
fn merge(all: &mut Map, keys: Map) -> anyhow::Result<()> {
    for (key, value) in keys {
        let is_compatible =
            key.starts_with("headers.") || all.get(&key).is_none_or(|own| *own == value);
        ensure!(is_compatible, "an earlier one has another value of {key}");
        all.insert(key, value);
    }

    let size: usize = all.iter().map(|(key, value)| key.len() + value.len()).sum();
    ensure!(
        size <= SOURCE_BYTES_MAX,
        "the keys of the route exceed {} KiB",
        SOURCE_BYTES_MAX >> 10
    );
    Ok(())
}

/// Returns the keys for `stripPrefix`, which removes the first prefix that matches.
fn strip(prefixes: &str, Pattern { path, .. }: &Pattern) -> anyhow::Result<Map> {
    let mut prefixes = items(prefixes).map(|prefix| prefix.trim_end_matches('/'));
    match prefixes.find(|prefix| path.starts_with(prefix) || prefix.starts_with(path)) {
        None | Some("") => Ok(Map::new()),
        Some(prefix) if prefix == path => Ok(map([("path.strip", "true")])),
        Some(prefix) => bail!("a route can only strip its own path, and not {prefix}"),
    }
}

/// Returns the keys for an option of `headers`.
fn header(option: &str, value: &str, options: &Options<'_>) -> anyhow::Result<Map> {
    let is_on = |value: &str| flag(value) == Some(true);
    let response = |name: &str, value: &str| map([(&format!("{RESPONSE_HEADERS}{name}"), value)]);

    if let Some((kind @ ("customrequestheaders" | "customresponseheaders"), name)) =
        option.split_once('.')
    {
        ensure!(!value.is_empty(), "a route cannot remove the header {name}");
        let prefix =
            if kind == "customrequestheaders" { REQUEST_HEADERS } else { RESPONSE_HEADERS };
        return Ok(map([(&format!("{prefix}{name}"), value)]));
    }
    if let Some((_, name)) = HEADERS.iter().find(|(known, _)| *known == option) {
        return Ok(response(name, value));
    }
    if let Some((_, name, text)) = SWITCHES.iter().find(|(known, ..)| *known == option) {
        return Ok(if is_on(value) { response(name, text) } else { Map::new() });
    }

    ensure!(option == "stsseconds", "an ingress lacks its option headers.{option}");
    let mut policy = format!("max-age={value}");
    for (option, part) in
        [("stsincludesubdomains", "; includeSubDomains"), ("stspreload", "; preload")]
    {
        if options.get(&format!("headers.{option}")).is_some_and(|value| is_on(value)) {
            policy.push_str(part);
        }
    }
    Ok(response("strict-transport-security", &policy))
}

/// Returns a likely definition for the name of a middleware.
fn example(name: &str) -> &'static str {
    match name.to_lowercase() {
        name if name.contains("auth") => "access.service: \"http://INSTANCE.PROJECT:PORT/PATH\"",
        _ => "access.sources: 192.168.0.0/16",
    }
}
