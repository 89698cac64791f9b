//! The groups of the identity provider, whose members belong to the groups to which they map.

use super::{check_name, groups};
use lxd_member::access::{Action, Caller, EntityType, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::provider_groups::{self as table, ProviderGroup};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::history::Detailed;
use serde_json::Map;
use shared_api::auth::IdentityProviderGroup;
use shared_api::projects::DEFAULT;
use std::collections::BTreeSet;

/// Returns the groups that the caller may see.
pub async fn list(ctx: &Context, who: &Caller) -> Result<Vec<IdentityProviderGroup>> {
    let all = ctx.db.read(table::list).await?;
    let visible = all.iter().filter(|group| who.may(Action::View, &object(&group.name)));
    Ok(visible.map(|group| show(who, group)).collect())
}

/// Returns a group.
pub async fn get(ctx: &Context, who: &Caller, name: &str) -> Result<IdentityProviderGroup> {
    authorize(who, Action::View, &object(name))?;
    Ok(show(who, &ctx.db.read(|tx| find(tx, name)).await?))
}

/// Creates a group. Mapping it grants rights, and therefore needs the permission to edit it.
pub async fn create(ctx: &Context, who: &Caller, request: &IdentityProviderGroup) -> Result<()> {
    let all = Object::all(EntityType::IdentityProviderGroup, "");
    authorize(who, Action::Create, &all)?;
    if !request.groups.is_empty() {
        authorize(who, Action::Edit, &all)?;
    }

    let id = new_id();
    let write = ctx.db.write("create", |tx| {
        check_new_name(tx, &request.name)?;

        let mut new = ProviderGroup { id, name: request.name.clone(), groups: BTreeSet::new() };
        let detail = groups::assign(tx, who, &mut new.groups, &request.groups)?;
        table::store(tx, &new).map(|value| Detailed { value, detail })
    });
    let detail = write.await?.detail;

    let source = object(&request.name).url();
    ctx.events.lifecycle_with(DEFAULT, "identity-provider-group-created", source, who, detail);
    Ok(())
}

/// Maps a group to the groups that `edit` returns for its present state.
pub async fn change(
    ctx: &Context,
    who: &Caller,
    name: &str,
    edit: impl Fn(IdentityProviderGroup) -> Result<Vec<String>> + Sync,
) -> Result<()> {
    authorize(who, Action::Edit, &object(name))?;

    let write = ctx.db.write("change", |tx| {
        let mut group = find(tx, name)?;
        let wanted = edit(show(who, &group))?;
        let detail = groups::assign(tx, who, &mut group.groups, &wanted)?;
        table::store(tx, &group).map(|value| Detailed { value, detail })
    });
    let detail = write.await?.detail;

    let source = object(name).url();
    ctx.events.lifecycle_with(DEFAULT, "identity-provider-group-updated", source, who, detail);
    Ok(())
}

/// Renames a group.
pub async fn rename(ctx: &Context, who: &Caller, name: &str, new: &str) -> Result<()> {
    authorize(who, Action::Edit, &object(name))?;

    let write = ctx.db.write("rename", |tx| {
        let group = find(tx, name)?;
        check_new_name(tx, new)?;
        table::store(tx, &ProviderGroup { name: new.to_owned(), ..group })
    });
    write.await?;

    let context = Map::from_iter([("old_name".to_owned(), name.into())]);
    ctx.events.lifecycle("identity-provider-group-renamed", object(new).url(), who, Some(context));
    Ok(())
}

/// Deletes a group.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    authorize(who, Action::Delete, &object(name))?;
    ctx.db
        .write("delete", |tx| find(tx, name).and_then(|group| table::delete(tx, group.id)))
        .await?;

    ctx.events.lifecycle("identity-provider-group-deleted", object(name).url(), who, None);
    Ok(())
}

pub(super) fn object(name: &str) -> Object {
    Object::global(EntityType::IdentityProviderGroup, name)
}

fn show(who: &Caller, group: &ProviderGroup) -> IdentityProviderGroup {
    IdentityProviderGroup { name: group.name.clone(), groups: groups::visible(who, &group.groups) }
}

fn check_new_name(tx: &mut Tx<'_>, name: &str) -> Result<()> {
    // Providers use paths and distinguished names, so no character is reserved.
    check_name("Identity provider group", name, "")?;
    if table::list(tx)?.iter().any(|group| group.name == name) {
        return Err(Error::conflict(format_args!(
            "Identity provider group {name:?} already exists"
        )));
    }
    Ok(())
}

fn find(tx: &mut Tx<'_>, name: &str) -> Result<ProviderGroup> {
    let found = table::list(tx)?.into_iter().find(|group| group.name == name);
    found.ok_or_else(|| Error::not_found("Identity provider group not found"))
}
