//! Cluster groups. Every member is always in at least one group.

use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::groups;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::model::{member, policy};
use serde::Deserialize;
use serde_json::Map;
use shared_api::cluster::{ClusterGroup, ClusterGroupPut, ClusterGroupsPost};
use shared_api::name::GroupName;
use shared_api::paths;

/// The group that cannot be renamed or deleted.
const DEFAULT: &str = "default";

/// A partial change of a group. Omitted fields are kept.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct GroupPatch {
    pub description: Option<String>,
    pub members: Option<Vec<String>>,
}

/// Returns all groups, sorted by name.
pub async fn groups(ctx: &Context) -> Result<Vec<ClusterGroup>> {
    require_clustered(ctx)?;
    let groups = ctx.db.read(groups::list).await?;
    Ok(groups.into_iter().map(show).collect())
}

/// Returns the group with this name.
pub async fn group(ctx: &Context, name: &str) -> Result<ClusterGroup> {
    require_clustered(ctx)?;
    ctx.db.read(|tx| find(tx, name)).await.map(show)
}

/// Creates a group.
pub async fn create_group(ctx: &Context, who: &Caller, request: &ClusterGroupsPost) -> Result<()> {
    require_clustered(ctx)?;
    let name: GroupName = request.name.parse().map_err(Error::invalid)?;
    let id = new_id();
    let write = ctx.db.write("create group", |tx| {
        let name = name.as_str();
        groups::insert(tx, id, name, &request.description)?;
        let nodes = nodes(tx, &request.members)?;
        groups::set_members(tx, id, &nodes)
    });
    write.await?;

    ctx.events.lifecycle("cluster-group-created", paths::cluster_group(name), who, None);
    Ok(())
}

/// Changes a group. `unchanged` fails if the client has seen another version.
pub async fn update_group(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&ClusterGroup) -> Result<()> + Sync,
    edit: Edit<ClusterGroupPut, GroupPatch>,
) -> Result<()> {
    require_clustered(ctx)?;
    let write = ctx.db.write("change", |tx| {
        let group = find(tx, name)?;
        let id = group.id;
        let shown = show(group);
        unchanged(&shown)?;
        let ClusterGroupPut { description, members } = edit.apply(shown, merge);
        groups::set_description(tx, id, &description)?;
        let nodes = nodes(tx, &members)?;
        policy::regroup(tx, |tx| groups::set_members(tx, id, &nodes))?;
        let ungrouped = groups::members_without_group(tx)?;
        if !ungrouped.is_empty() {
            let text = "Cluster members need to belong to at least one group";
            let ungrouped = ungrouped.join(", ");
            return Err(Error::invalid(format_args!("{text}: {ungrouped} would be in none")));
        }
        find(tx, name).map(show)
    });
    let group = write.await?;

    let context = Map::from_iter([
        ("description".to_owned(), group.description.into()),
        ("members".to_owned(), group.members.into()),
    ]);
    let source = paths::cluster_group(group.name);
    ctx.events.lifecycle("cluster-group-updated", source, who, Some(context));
    Ok(())
}

/// Renames a group.
pub async fn rename_group(ctx: &Context, who: &Caller, old: &str, new: &str) -> Result<()> {
    require_clustered(ctx)?;
    if old == DEFAULT {
        return Err(Error::forbidden("The \"default\" group cannot be renamed"));
    }
    let new: GroupName = new.parse().map_err(Error::invalid)?;
    let write = ctx.db.write("rename group", |tx| {
        let new = new.as_str();
        let group = find(tx, old)?;
        if groups::by_name(tx, new)?.is_some() {
            return Err(Error::conflict(format_args!("Name \"{new}\" already in use")));
        }
        groups::rename(tx, group.id, new)?;
        links::apply(tx, Named::in_cluster(Referent::Group, old), Change::RenameTo(new))
    });
    write.await?;

    let source = paths::cluster_group(new);
    ctx.events.lifecycle("cluster-group-renamed", source, who, Some(old_name(old)));
    Ok(())
}

/// Deletes an empty group.
pub async fn delete_group(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    require_clustered(ctx)?;
    if name == DEFAULT {
        return Err(Error::forbidden("The 'default' cluster group cannot be deleted"));
    }
    let write = ctx.db.write("delete group", |tx| {
        let group = find(tx, name)?;
        groups::delete(tx, group.id)?;
        links::apply(tx, Named::in_cluster(Referent::Group, name), Change::Delete)
    });
    write.await?;

    ctx.events.lifecycle("cluster-group-deleted", paths::cluster_group(name), who, None);
    Ok(())
}

/// Returns the ids of groups, without duplicates.
///
/// # Errors
/// Not found if a group does not exist.
pub(super) fn ids(tx: &mut Tx<'_>, names: &[String]) -> Result<Vec<i64>> {
    let mut ids = Vec::new();
    for name in names {
        let group = groups::by_name(tx, name)?;
        let missing = || Error::not_found(format_args!("Cluster group not found: {name}"));
        ids.push(group.ok_or_else(missing)?.id);
    }
    ids.sort_unstable();
    ids.dedup();
    Ok(ids)
}

fn merge(present: ClusterGroup, patch: GroupPatch) -> ClusterGroupPut {
    ClusterGroupPut {
        description: patch.description.unwrap_or(present.description),
        members: patch.members.unwrap_or(present.members),
    }
}

/// Returns the node ids of the members with these names.
fn nodes(tx: &mut Tx<'_>, names: &[String]) -> Result<Vec<MemberId>> {
    let mut nodes = Vec::new();
    for name in names {
        let member = members::by_name(tx, name)?;
        let member = member.filter(|member| member.state != State::Joining);
        let missing = || Error::not_found("Failed to get node info: Cluster member not found");
        nodes.push(member.ok_or_else(missing)?.id);
    }
    Ok(nodes)
}

fn find(tx: &mut Tx<'_>, name: &str) -> Result<groups::Group> {
    let group = groups::by_name(tx, name)?;
    group.ok_or_else(|| Error::not_found("Cluster group not found"))
}

fn require_clustered(ctx: &Context) -> Result<()> {
    if member::is_clustered(ctx) {
        Ok(())
    } else {
        Err(Error::invalid("This server is not clustered"))
    }
}

fn show(group: groups::Group) -> ClusterGroup {
    let groups::Group { name, description, members, .. } = group;
    ClusterGroup { description, members, name }
}
