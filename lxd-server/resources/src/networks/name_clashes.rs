//! Instances of different projects with the same name on one bridge.
//!
//! A bridge has one DNS server and one search domain, in which a short name always means the instance of `default`.

use super::scoped::{ByNetwork, interfaces_on};
use crate::model::expand;
use crate::model::projects::DEFAULT;
use host::network::capabilities;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::{instances, projects};
use lxd_member::error::Result;
use lxd_member::operations::Notes;
use shared_api::config::{Effective, setting};

/// An instance outside of `default` whose short name resolves to its namesake there.
#[derive(Debug)]
pub struct Clash {
    pub project: String,
    pub network: String,
    /// The name that does resolve to the instance.
    pub full_name: String,
}

/// Returns the clashes in which an instance takes part, on either side.
pub fn find(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Vec<Clash>> {
    let others = match project {
        DEFAULT => projects::list(tx)?.into_iter().map(|other| other.name).collect(),
        _ => vec![project.to_owned()],
    };
    let mut hidden = Vec::new();
    for other in others.iter().filter(|other| *other != DEFAULT) {
        hidden.extend(instances::by_name(tx, other, name)?);
    }
    if hidden.is_empty() {
        return Ok(Vec::new());
    }

    let Some(resolved) = instances::by_name(tx, DEFAULT, name)? else { return Ok(Vec::new()) };
    let resolved = expand::expand_devices(tx, vec![resolved])?;
    let hidden = expand::expand_devices(tx, hidden)?;
    let mut networks = ByNetwork::new(&resolved).networks(tx)?;
    networks.retain(|one| {
        let kind = capabilities(&one.kind);
        let mode = Effective::network(&one.config).text(setting::network::DNS_MODE);
        kind.has_interface && kind.has_subnets && mode != "none"
    });

    let mut clashes = Vec::new();
    for network in &networks {
        let domain = Effective::network(&network.config).get("dns.domain");
        let attached = hidden.iter().filter(|one| interfaces_on(one, network).next().is_some());
        clashes.extend(attached.map(|one| Clash {
            project: one.row.project.clone(),
            network: network.name.clone(),
            full_name: format!("{name}.{}.{domain}", one.row.project),
        }));
    }
    Ok(clashes)
}

/// Warns the client that has given an instance its name or project. Clashes in projects that it may not view are omitted.
pub async fn report(ctx: &Context, who: &Caller, notes: &Notes, project: &str, name: &str) {
    // The operation has succeeded, also if this read fails.
    let clashes = ctx.db.read_local(|tx| find(tx, project, name)).await.unwrap_or_default();

    for Clash { project, network, full_name } in clashes {
        if who.may(Action::View, Entity::Project(&project)) {
            notes.add(format!(
                "On network \"{network}\", the name \"{name}\" resolves to the instance of project \"{DEFAULT}\"; \
                 use \"{full_name}\" for that of project \"{project}\""
            ));
        }
    }
}
