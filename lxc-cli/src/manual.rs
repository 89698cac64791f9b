//! Links to the manual, which each server has as a site.

use std::collections::BTreeSet;

use shared_api::health::Finding;
use shared_api::paths;
use shared_api::server::Server;

use crate::client::Client;

/// The chapters, each with the commands that it explains.
const CHAPTERS: &[(&str, &[&str])] = &[
    ("access", &["auth", "remote"]),
    ("applications", &["logs"]),
    ("backups", &["backup"]),
    ("compose", &["compose"]),
    ("configuration", &["config"]),
    ("console", &["webui"]),
    ("containers", &["console", "delete", "exec", "file", "init", "launch", "profile", "rebuild"]),
    ("images", &["image", "publish"]),
    ("ingress", &["ingress"]),
    ("monitoring", &["monitor", "operation", "warning"]),
    ("networks", &["network"]),
    ("notifications", &["notification"]),
    ("operating", &["cluster"]),
    ("placement", &["copy", "move", "placement-group"]),
    ("projects", &["project"]),
    ("protection", &["protect"]),
    ("rest-api", &["query"]),
    ("sites", &["replicator"]),
    ("snapshots", &["export", "import", "restore", "snapshot"]),
    ("storage", &["storage"]),
];

/// Ends the help of a top-level command with its chapter, if it has one.
pub(crate) fn with_chapter(command: clap::Command) -> clap::Command {
    let found = CHAPTERS.iter().find(|(_, commands)| commands.contains(&command.get_name()));
    let Some((chapter, _)) = found else { return command };

    let help = command.get_after_help().map(|help| format!("{help}\n\n")).unwrap_or_default();
    command.after_help(format!(
        "{help}Manual: man lxd-{chapter}, or https://SERVER:8443/documentation/{chapter}.html"
    ))
}

/// Returns the places at which the manual explains the findings of a server.
pub(crate) async fn explanations(client: &Client, findings: &[Finding]) -> anyhow::Result<String> {
    let server: Server = client.get(paths::API).await?;
    // A server of another release may lack the site.
    let has_site = server.environment.server_release == env!("CARGO_PKG_VERSION");
    let address = client.public_address(&server).filter(|_| has_site);

    let codes = BTreeSet::from_iter(findings.iter().map(|finding| finding.code));
    let lines = codes.iter().map(|code| match &address {
        Some(address) => format!("See https://{address}/documentation/problems.html#{code}"),
        None => format!("See {code} in man lxd-problems"),
    });
    Ok(Vec::from_iter(lines).join("\n"))
}
