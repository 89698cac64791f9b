//! Access control lists (ACLs) for networks, which refer to them by name.

use super::Networks;
use crate::app::everywhere::apply_everywhere;
use crate::context::Context;
use crate::db::tables::network_acls as acls;
use crate::db::tables::objects::NETWORKS;
use crate::db::{Tx, new_id};
use crate::error::{Error, Result};
use serde::Deserialize;
use shared_api::config::acl::validate;
use shared_api::config::{self, Map, device};
use shared_api::name::AclName;
use shared_api::networks::{NetworkAcl, NetworkAclPut, NetworkAclRule, NetworkAclsPost};
use shared_api::paths;

/// A change of some fields of an ACL. Omitted fields are kept, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    description: Option<String>,
    egress: Option<Vec<NetworkAclRule>>,
    ingress: Option<Vec<NetworkAclRule>>,
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
}

/// Returns all ACLs, sorted by name.
pub async fn list(ctx: &Context) -> Result<Vec<NetworkAcl>> {
    let read = ctx.db.read(|tx| {
        let mut all = acls::list(tx)?;
        for acl in &mut all {
            acl.used_by = users(tx, &acl.name)?.iter().map(paths::network).collect();
        }
        Ok(all)
    });
    read.await
}

/// Returns an ACL.
pub async fn get(ctx: &Context, name: &str) -> Result<NetworkAcl> {
    let read = ctx.db.read(|tx| {
        let used_by = users(tx, name)?.iter().map(paths::network).collect();
        Ok(NetworkAcl { used_by, ..find(tx, name)? })
    });
    read.await
}

/// Creates an ACL.
pub async fn create(ctx: &Context, request: NetworkAclsPost) -> Result<()> {
    let NetworkAclsPost { name, description, egress, ingress, config } = request;
    let name: AclName = name.parse().map_err(Error::invalid)?;
    let new = checked(NetworkAclPut { description, egress, ingress, config })?;
    let (id, acl) = (new_id(), &with_content(name.into(), new));
    ctx.db
        .write("create", |tx| {
            if acls::by_name(tx, &acl.name)?.is_some() {
                return Err(Error::invalid("The network ACL already exists"));
            }
            acls::insert(tx, id, acl)
        })
        .await
}

/// Replaces the content of an ACL. `unchanged` fails if the client has seen another version.
pub async fn replace(
    ctx: &Context,
    name: &str,
    unchanged: impl Fn(&NetworkAcl) -> Result<()> + Sync,
    request: NetworkAclPut,
) -> Result<()> {
    change(ctx, name, &unchanged, &|_| request.clone()).await
}

/// Changes some fields of an ACL. `unchanged` fails if the client has seen another version.
pub async fn patch(
    ctx: &Context,
    name: &str,
    unchanged: impl Fn(&NetworkAcl) -> Result<()> + Sync,
    request: Patch,
) -> Result<()> {
    change(ctx, name, &unchanged, &|mut present| {
        let Patch { description, egress, ingress, config } = request.clone();
        present.config.extend(config);
        NetworkAclPut {
            description: description.unwrap_or(present.description),
            egress: egress.unwrap_or(present.egress),
            ingress: ingress.unwrap_or(present.ingress),
            config: present.config,
        }
    })
    .await
}

/// Renames an unused ACL.
pub async fn rename(ctx: &Context, old: &str, new: &str) -> Result<()> {
    let new: AclName = new.parse().map_err(Error::invalid)?;
    ctx.db
        .write("rename", |tx| {
            find(tx, old)?;
            if acls::by_name(tx, new.as_str())?.is_some() {
                return Err(Error::conflict("An ACL by that name exists already"));
            }
            check_unused(tx, old, "rename")?;
            acls::rename(tx, old, new.as_str())
        })
        .await
}

/// Deletes an unused ACL.
pub async fn delete(ctx: &Context, name: &str) -> Result<()> {
    ctx.db
        .write("delete", |tx| {
            find(tx, name)?;
            check_unused(tx, name, "delete")?;
            acls::delete(tx, name)
        })
        .await
}

/// Returns the names of the ACLs in the configuration of a network.
pub fn names(network: &Map) -> impl Iterator<Item = &str> {
    let names = device::get(network, "security.acls").into_iter();
    names.flat_map(|names| names.split(',').map(str::trim))
}

/// Checks that the ACLs in the configuration of a network exist.
pub fn check_names(tx: &mut Tx<'_>, network: &Map) -> Result<()> {
    let names: Vec<&str> = names(network).collect();
    for (place, name) in names.iter().enumerate() {
        let problem = if names[..place].contains(name) {
            "specified multiple times"
        } else if acls::by_name(tx, name)?.is_none() {
            "does not exist"
        } else {
            continue;
        };
        return Err(Error::invalid(format_args!("Network ACL \"{name}\" {problem}")));
    }
    Ok(())
}

/// Changes an ACL, and applies it to the networks that use it. If that fails, the former content is restored.
async fn change(
    ctx: &Context,
    name: &str,
    unchanged: &(dyn Fn(&NetworkAcl) -> Result<()> + Sync),
    change: &(dyn Fn(NetworkAclPut) -> NetworkAclPut + Sync),
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let changed = ctx.db.write("change", |tx| {
        let former = find(tx, name)?;
        unchanged(&former)?;
        let new = checked(change(former.clone().into()))?;
        acls::update(tx, &with_content(name.to_owned(), new))?;
        Ok((former, users(tx, name)?))
    });
    let (former, networks) = changed.await?;
    let Err(error) = apply(ctx, &networks).await else { return Ok(()) };
    let restored = ctx.db.finish_request(Err(error), |tx| acls::update(tx, &former)).await;
    apply(ctx, &networks).await?;
    restored
}

async fn apply(ctx: &Context, networks: &[String]) -> Result<()> {
    for network in networks {
        apply_everywhere::<Networks>(ctx, network).await?;
    }
    Ok(())
}

fn find(tx: &mut Tx<'_>, name: &str) -> Result<NetworkAcl> {
    acls::by_name(tx, name)?.ok_or_else(|| Error::not_found("Network ACL not found"))
}

/// Returns the names of the networks that use an ACL.
fn users(tx: &mut Tx<'_>, acl: &str) -> Result<Vec<String>> {
    let networks = NETWORKS.list(tx)?.into_iter();
    let users = networks.filter(|network| names(&network.config).any(|name| name == acl));
    Ok(users.map(|network| network.name).collect())
}

fn check_unused(tx: &mut Tx<'_>, name: &str, action: &str) -> Result<()> {
    match users(tx, name)?.is_empty() {
        true => Ok(()),
        false => Err(Error::invalid(format_args!("Cannot {action} an ACL that is in use"))),
    }
}

/// Returns the valid content of an ACL, without keys that have empty values.
fn checked(mut acl: NetworkAclPut) -> Result<NetworkAclPut> {
    validate(&mut acl).map_err(Error::invalid)?;
    acl.config.retain(|_, value| !value.is_empty());
    Ok(acl)
}

fn with_content(name: String, content: NetworkAclPut) -> NetworkAcl {
    let NetworkAclPut { description, egress, ingress, config } = content;
    NetworkAcl { name, description, egress, ingress, config, used_by: Vec::new() }
}
