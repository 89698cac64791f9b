//! The offer of an image server, for clients that cannot contact it themselves.

use super::Requester;
use super::remote::{self, Server};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members;
use lxd_member::error::{Error, Result};
use shared_api::architecture::Architecture;
use shared_api::images::Image;

/// Returns the newest images of a simplestreams server for the architectures of the members. The rules for downloads
/// into the project apply.
pub async fn catalog(ctx: &Context, who: &Caller, project: &str, url: &str) -> Result<Vec<Image>> {
    if url.is_empty() {
        return Err(Error::invalid("The parameter \"server\" must be the URL of an image server"));
    }

    let server = Server {
        url: url.to_owned(),
        protocol: "simplestreams".to_owned(),
        requester: Requester::of(who),
        ..Server::default()
    };
    let (_, catalog) = remote::open(ctx, project, &server).await?;

    let hosts = ctx.db.read_local(members::without_witnesses).await?;
    let architectures =
        Vec::from_iter(hosts.iter().filter_map(|host| Architecture::from_id(host.architecture)));

    // Only the newest version of an image has aliases.
    let offered =
        catalog.images().iter().filter(|image| architectures.contains(&image.architecture));
    let described = offered.map(|image| image.describe(Some(image.architecture)));
    Ok(described.filter(|image| !image.aliases.is_empty()).collect())
}
