//! The architectures of images, and the choice between them.

use super::remote::{self, Server};
use crate::model::projects;
use host::facts;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::{config, members};
use lxd_member::error::{Error, Result};
use shared_api::architecture::{self, Architecture};
use shared_api::instances::InstanceKind;
use shared_api::simplestreams::Catalog;
use std::collections::BTreeSet;

const DEFAULT: &str = "images.default_architecture";

/// Returns the number of the architecture for an instance on this member. `wanted` is that of its image or original, or
/// 0 if it is unknown.
///
/// # Errors
/// Invalid if this member cannot run it.
pub fn require_runnable(wanted: i64) -> Result<i64> {
    let own = facts::architecture_id();
    if !architecture::runs(own, wanted) {
        return Err(Error::invalid(format_args!(
            "Requested architecture isn't supported by this host: {} does not run on {}",
            facts::architecture_name(wanted),
            facts::architecture_name(own)
        )));
    }
    Ok(if wanted == 0 { own } else { wanted })
}

/// Returns the numbers of the architectures in which a catalogue offers an image to a cluster with several of them. The
/// list is empty if any member can try.
pub async fn offered_architectures(
    ctx: &Context,
    project: &str,
    server: &Server,
) -> Result<Vec<i64>> {
    let read = ctx.db.read_local(|tx| Ok((members::without_witnesses(tx)?, default(tx, project)?)));
    let (all, default) = read.await?;
    let hosts = BTreeSet::from_iter(all.iter().map(|member| member.architecture));
    if hosts.len() < 2 || server.protocol != "simplestreams" {
        return Ok(Vec::new());
    }
    let (_, catalog) = remote::open(ctx, project, server).await?;
    Ok(offered(&catalog, &server.name, server.kind.unwrap_or_default(), &hosts, default))
}

/// Returns the architectures that this member runs, in the order in which it looks for an alias.
pub(super) async fn preferred(ctx: &Context, project: &str) -> Result<Vec<Architecture>> {
    let default = ctx.db.read_local(|tx| default(tx, project)).await?;
    let own = Architecture::from_id(facts::architecture_id());
    let mut guests = Vec::from_iter(own.into_iter().flat_map(Architecture::guests));
    guests.sort_by_key(|guest| Some(*guest) != default);
    Ok(guests)
}

/// Returns the architecture that the project, or else the server, prefers for new instances.
fn default(tx: &mut Tx<'_>, project: &str) -> Result<Option<Architecture>> {
    let name = match projects::find(tx, project)?.config.remove(DEFAULT) {
        Some(name) => Some(name),
        None => config::get(tx, DEFAULT)?,
    };
    Ok(name.and_then(|name| name.parse().ok()))
}

/// Returns the architectures of the images that a name has for these hosts, or only the default if it is among them.
fn offered(
    catalog: &Catalog,
    name: &str,
    kind: InstanceKind,
    hosts: &BTreeSet<i64>,
    default: Option<Architecture>,
) -> Vec<i64> {
    let guests =
        hosts.iter().filter_map(|id| Architecture::from_id(*id)).flat_map(Architecture::guests);
    let found = guests.filter_map(|guest| catalog.find(name, kind, &[guest]));
    let found = BTreeSet::from_iter(found.map(|image| image.architecture.id()));
    match default.map(Architecture::id).filter(|default| found.contains(default)) {
        Some(default) => vec![default],
        None => Vec::from_iter(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_architectures_are_rejected() {
        let error = require_runnable(facts::architecture_of("mips")).unwrap_err().message;
        assert!(
            error.starts_with("Requested architecture isn't supported by this host"),
            "{error}"
        );
        assert_eq!(require_runnable(0).unwrap(), facts::architecture_id());
    }

    #[test]
    fn a_mixed_cluster_uses_the_architectures_that_a_catalogue_has() {
        let products = include_str!("../../../../shared-api/tests/catalog.json");
        let catalog = Catalog::new("", &[serde_json::from_str(products).unwrap()]);
        let hosts = BTreeSet::from(["amd64", "arm64"].map(facts::architecture_of));
        for (name, default, expected) in [
            ("debian/12", "", "x86_64 aarch64"),
            ("debian/12", "aarch64", "aarch64"),
            ("debian/12/amd64", "aarch64", "x86_64"),
            ("debian/11", "aarch64", "i686"),
            ("missing", "", ""),
        ] {
            let found =
                offered(&catalog, name, InstanceKind::Container, &hosts, default.parse().ok());
            let names = Vec::from_iter(found.into_iter().map(facts::architecture_name));
            assert_eq!(names.join(" "), expected, "{name} with the default {default:?}");
        }
    }
}
