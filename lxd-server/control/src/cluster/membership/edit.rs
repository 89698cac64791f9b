//! Changes to the description, configuration, groups, failure domain and roles of a member. The leader adapts the roles
//! to a new failure domain.

use super::groups;
use crate::cluster::listing::{self, EVENT_HUB, OVN_CHASSIS};
use base::id::MemberId;
use base::{clock, limits};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::groups::set_groups;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Kind, Result};
use lxd_resources::model::edit::Edit;
use lxd_resources::model::member::require_clustered;
use lxd_resources::model::policy;
use serde::Deserialize;
use shared_api::cluster::{Member, MemberPut, WITNESS};
use shared_api::config::{self, Map, member};
use shared_api::paths;

/// LXD's error prefix for unknown groups.
const NO_GROUP: &str =
    "Update cluster groups: Failed to add member to cluster group: Failed to get cluster group ID";
/// All roles. The leader assigns those of the database, and users cannot change them.
const ROLES: [&str; 6] =
    ["database", "database-leader", "database-standby", EVENT_HUB, OVN_CHASSIS, WITNESS];

/// A partial change of a member. Omitted fields are kept, and an empty value removes a configuration key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MemberPatch {
    pub roles: Option<Vec<String>>,
    pub failure_domain: Option<String>,
    pub description: Option<String>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub groups: Option<Vec<String>>,
}

/// Changes a member. `unchanged` fails if the client has seen another version.
pub async fn update_member(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&Member) -> Result<()> + Sync,
    edit: Edit<MemberPut, MemberPatch>,
) -> Result<()> {
    require_clustered(ctx)?;
    let status = ctx.db.status();
    let now = clock::now();
    let domain_id = new_id();
    let write = ctx.db.write("change", |tx| {
        let members = members::list(tx)?;
        let found = members
            .into_iter()
            .find(|member| member.name == name && member.state != State::Joining);
        let row = found.ok_or_else(|| Error::not_found("Cluster member not found"))?;
        let id = row.id;
        let shown = listing::show(row, &status, now);
        unchanged(&shown)?;
        let mut wanted = edit.apply(shown.clone(), merge);
        wanted.config.retain(|_, value| !value.is_empty());
        check(&shown.roles, &wanted)?;
        store(tx, id, domain_id, &wanted)
    });
    write.await?;

    ctx.events.lifecycle("cluster-member-updated", paths::cluster_member(name), who, None);
    Ok(())
}

/// Validates the name of a failure domain.
pub(super) fn check_failure_domain(name: &str) -> Result<()> {
    let is_blank = name.trim().is_empty();
    if is_blank || name.len() > limits::NAME_BYTES_MAX || name.chars().any(char::is_control) {
        return Err(Error::invalid("Invalid failure domain"));
    }
    Ok(())
}

fn merge(mut present: Member, patch: MemberPatch) -> MemberPut {
    present.config.extend(patch.config);
    MemberPut {
        roles: patch.roles.unwrap_or(present.roles),
        failure_domain: patch.failure_domain.unwrap_or(present.failure_domain),
        description: patch.description.unwrap_or(present.description),
        config: present.config,
        groups: patch.groups.unwrap_or(present.groups),
    }
}

/// Validates a change in the same order as LXD, so that the same error is reported.
fn check(roles: &[String], wanted: &MemberPut) -> Result<()> {
    let voter = "database".to_owned();
    if roles.contains(&voter) && !wanted.roles.contains(&voter) {
        let text = "The \"database\" role cannot be dropped at this time";
        return Err(Error::invalid(text));
    }
    let witness = WITNESS.to_owned();
    if roles.contains(&witness) != wanted.roles.contains(&witness) {
        return Err(Error::invalid("The \"witness\" role can only be chosen when a member joins"));
    }
    member::validate(&wanted.config).map_err(Error::invalid)?;
    if wanted.groups.is_empty() {
        let text = "Cluster members need to belong to at least one group";
        return Err(Error::invalid(text));
    }
    if let Some(role) = wanted.roles.iter().find(|role| !ROLES.contains(&role.as_str())) {
        let text = format!("Update roles: Invalid cluster role \"{role}\"");
        return Err(Error::invalid(text));
    }
    if wanted.failure_domain.is_empty() {
        let text = "Update failure domain: Failure domain name can't be empty";
        return Err(Error::invalid(text));
    }
    check_failure_domain(&wanted.failure_domain)
}

fn store(tx: &mut Tx<'_>, id: MemberId, domain_id: i64, wanted: &MemberPut) -> Result<()> {
    members::set_description(tx, id, &wanted.description)?;
    members::set_config(tx, id, &wanted.config)?;
    members::set_failure_domain(tx, id, wanted.failure_domain.as_str(), domain_id)?;
    members::set_event_hub(tx, id, wanted.roles.iter().any(|role| role == EVENT_HUB))?;
    members::set_gateway(tx, id, wanted.roles.iter().any(|role| role == OVN_CHASSIS))?;
    let groups = groups::ids(tx, &wanted.groups).map_err(|error| match error.kind {
        Kind::NotFound => error.prefix(NO_GROUP),
        _ => error,
    })?;
    policy::regroup(tx, |tx| set_groups(tx, id, &groups))
}
