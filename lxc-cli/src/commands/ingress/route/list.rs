//! `lxc ingress route list`

use serde::Serialize;
use shared_api::config::route::{ACCESS_SERVICE, ACCESS_SOURCES, ACCESS_USERS, Tls, split_name};
use shared_api::ingress::{IngressCertificate, IngressState, Route};
use shared_api::paths;

use crate::clock;
use crate::context::Context;
use crate::list::{Layout, PROJECT, Row};
use crate::table::Column;

/// List routes with their backends, certificates and problems
#[derive(clap::Args)]
#[command(visible_alias = "ls")]
pub(crate) struct Arguments {
    /// Name of the ingress
    #[arg(value_name = "[remote:]ingress")]
    ingress: String,
    /// List the routes of all projects
    #[arg(long)]
    all_projects: bool,
    #[command(flatten)]
    layout: Layout<Listed>,
}

#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    route: Route,
    certificate: Option<IngressCertificate>,
    problems: Vec<String>,
}

impl Row for Listed {
    const COLUMNS: &'static [Column<Self>] = &[
        (PROJECT, "PROJECT", |listed| listed.route.project.clone()),
        ('n', "NAME", |listed| listed.route.name.clone()),
        ('b', "BACKENDS", backends),
        ('a', "ACCESS", access),
        ('c', "CERTIFICATE", certificate),
        ('p', "PROBLEMS", |listed| listed.problems.join("\n")),
    ];
    const MULTIPLE: &'static [char] = &['a', 'b', 'p'];
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { ingress, all_projects, layout } = arguments;
    let (client, ingress) = ctx.object(&ingress, "ingress")?;
    let url = |path: String| match all_projects {
        true => paths::with_query(&path, &[("recursion", "1"), ("all-projects", "true")]),
        false => client.in_project(&path, &[("recursion", "1")]),
    };

    let routes: Vec<Route> = client.get(&url(paths::ingress_routes(&ingress))).await?;
    let certificates: Vec<IngressCertificate> =
        client.get(&url(paths::ingress_certificates(&ingress))).await?;

    // The list is most needed while the serving member does not respond.
    let state = client.get(&paths::ingress_state(&ingress)).await.unwrap_or_else(|error| {
        IngressState { error: format!("Unknown state: {error:#}"), ..IngressState::default() }
    });

    let all =
        Vec::from_iter(routes.into_iter().map(|route| Listed::new(route, &certificates, &state)));
    Ok(ctx.ui.data(layout.show_if(PROJECT, all_projects).render(&all)?)?)
}

impl Listed {
    fn new(route: Route, certificates: &[IngressCertificate], state: &IngressState) -> Self {
        let certificate = find_certificate(&route, certificates).cloned();

        let mut problems = vec![state.error.clone()];
        if let Some(own) = state.routes.iter().find(|other| other.name == route.name) {
            let failing = own.backends.iter().filter(|backend| !backend.problem.is_empty());
            problems.push(own.error.clone());
            problems.extend(
                failing.map(|backend| format!("{}: {}", backend.instance, backend.problem)),
            );
        }
        problems.extend(certificate.as_ref().map(|found| found.error.clone()));
        problems.retain(|problem| !problem.is_empty());

        Self { route, certificate, problems }
    }
}

/// Returns the certificate for the host of a route, or else that for its wildcard.
fn find_certificate<'a>(
    route: &Route,
    all: &'a [IngressCertificate],
) -> Option<&'a IngressCertificate> {
    if Tls::of(&route.config) != Tls::Terminate {
        return None;
    }

    let find = |name: &str| all.iter().find(|own| own.project == route.project && own.name == name);
    let (host, _) = split_name(&route.name);
    find(host).or_else(|| find(&format!("*.{}", host.split_once('.')?.1)))
}

fn backends(listed: &Listed) -> String {
    Vec::from_iter(listed.route.backends.iter().map(ToString::to_string)).join("\n")
}

fn access(listed: &Listed) -> String {
    let rules =
        [(ACCESS_SOURCES, "sources"), (ACCESS_USERS, "password"), (ACCESS_SERVICE, "service")];
    let own = rules.into_iter().filter(|(key, _)| listed.route.config.contains_key(*key));

    let words = Vec::from_iter(own.map(|(_, word)| word));
    if words.is_empty() { "open".to_owned() } else { words.join("\n") }
}

fn certificate(Listed { route, certificate, .. }: &Listed) -> String {
    let details = certificate.as_ref().and_then(|found| found.certificate.as_ref());
    let word = match (Tls::of(&route.config), details) {
        (Tls::Off, _) => "no TLS",
        (Tls::Passthrough, _) => "at the backend",
        (_, Some(details)) if details.expires_at <= clock::now() => "EXPIRED",
        (_, Some(details)) => return format!("until {}", clock::minute(details.expires_at)),
        _ if certificate.as_ref().is_some_and(|found| found.ordering) => "ordering",
        _ => "MISSING",
    };
    word.to_owned()
}
