//! The flag `--disk-volumes` of snapshots, copies and exports.

use std::io::{self, IsTerminal};

use anyhow::{bail, ensure};
use shared_api::extensions;
use shared_api::instances::{ALL_EXCLUSIVE, ROOT_ONLY, WHOLE_GROUP};

use crate::client::Client;
use crate::context::Context;

/// The values of the flag.
pub(super) const MODES: [&str; 2] = [ROOT_ONLY, ALL_EXCLUSIVE];

/// The values for snapshots.
pub(super) const SNAPSHOT_MODES: [&str; 3] = [ROOT_ONLY, ALL_EXCLUSIVE, WHOLE_GROUP];

/// Returns the value for a request, which is empty without the flag.
///
/// # Errors
/// The server lacks the `extension`, so it would ignore the value.
pub(super) async fn mode(
    client: &Client,
    flag: Option<&str>,
    extension: &str,
) -> anyhow::Result<String> {
    match flag {
        Some(ALL_EXCLUSIVE) => client.require(extension, "--disk-volumes").await?,
        Some(WHOLE_GROUP) => client.require(extensions::GROUPS, "--disk-volumes group").await?,
        _ => {}
    }
    Ok(flag.unwrap_or_default().to_owned())
}

/// Like [`mode`], for a snapshot. Without the flag, it has the volumes of its instance if the server supports that.
pub(super) async fn snapshot_mode(client: &Client, flag: Option<&str>) -> anyhow::Result<String> {
    match flag {
        None => all_if_supported(client, extensions::MULTI_VOLUME).await,
        flag => mode(client, flag, extensions::MULTI_VOLUME).await,
    }
}

/// Returns the value that includes the volumes of an instance, or an empty one if the server lacks the `extension`.
pub(super) async fn all_if_supported(client: &Client, extension: &str) -> anyhow::Result<String> {
    Ok(if client.supports(extension).await? { ALL_EXCLUSIVE } else { "" }.to_owned())
}

/// Lets the user choose whether a command, such as `restore`, overwrites some volumes. Returns the value for a request.
///
/// # Errors
/// Nobody can be asked, or the answer is neither yes nor no.
pub(super) async fn choose(ctx: &Context, verb: &str, volumes: &[&str]) -> anyhow::Result<String> {
    if volumes.is_empty() {
        return Ok(String::new());
    }

    let names = volumes.join(", ");
    ensure!(
        io::stdin().is_terminal(),
        "Choose whether to {verb} the attached volumes ({names}) too: --disk-volumes {ALL_EXCLUSIVE} overwrites \
         them, and --disk-volumes {ROOT_ONLY} keeps their present contents"
    );

    let question =
        format!("Also {verb} the attached volumes ({names}), which overwrites them? (yes/no): ");
    match ctx.ui.ask(&question).await?.to_lowercase().as_str() {
        "y" | "yes" => Ok(ALL_EXCLUSIVE.to_owned()),
        "n" | "no" => Ok(ROOT_ONLY.to_owned()),
        _ => bail!("Nothing was changed, because the answer was neither yes nor no"),
    }
}

/// Returns the query for the deletion of a snapshot.
pub(super) fn query(mode: &str) -> Vec<(&str, &str)> {
    Vec::from_iter((!mode.is_empty()).then_some(("disk-volumes", mode)))
}
