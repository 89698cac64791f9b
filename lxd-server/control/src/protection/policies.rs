//! Protection policies. Nothing has to apply a change, because the tasks for snapshots, replicas and backups read it.

use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::policies;
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_resources::model::protect;
use lxd_resources::model::users::check_unused;
use shared_api::config::protect::{POLICY, validate_policy};
use shared_api::config::{Map, usable};
use shared_api::name::PolicyName;
use shared_api::paths;
use shared_api::protection::{PoliciesPost, Policy, PolicyPut};

/// Returns all policies, sorted by name.
pub async fn list(db: &Database) -> Result<Vec<Policy>> {
    db.read(|tx| {
        let mut all = policies::list(tx)?;
        let mut users = protect::users_by_value(tx, POLICY)?;
        for policy in &mut all {
            policy.used_by = users.remove(&policy.name).unwrap_or_default();
        }
        Ok(all)
    })
    .await
}

/// Returns a policy.
pub async fn get(db: &Database, name: &str) -> Result<Policy> {
    db.read(|tx| Ok(Policy { used_by: protect::users(tx, POLICY, name)?, ..find(tx, name)? })).await
}

/// Creates a policy.
pub async fn create(ctx: &Context, who: &Caller, request: PoliciesPost) -> Result<()> {
    let PoliciesPost { name, description, config } = request;
    let _: PolicyName = name.parse().map_err(Error::invalid)?;

    let id = new_id();
    let new = Policy { name, description, config, used_by: Vec::new() };
    let write = ctx.db.write("create", |tx| {
        if policies::by_name(tx, &new.name)?.is_some() {
            let text = format_args!("Protection policy \"{}\" already exists", new.name);
            return Err(Error::conflict(text));
        }
        store(tx, id, &Map::new(), new.clone())
    });
    write.await?;

    let source = paths::protection_policy(new.name);
    ctx.events.lifecycle("protection-policy-created", source, who, None);
    Ok(())
}

/// Replaces a policy. `unchanged` returns an error if the policy differs from the client's version.
pub async fn replace(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&Policy) -> Result<()> + Sync,
    request: PolicyPut,
) -> Result<()> {
    let id = new_id();
    let write = ctx.db.write("change", |tx| {
        let old = find(tx, name)?;
        unchanged(&old)?;

        let PolicyPut { description, config } = request.clone();
        store(tx, id, &old.config, Policy { description, config, ..old.clone() })
    });
    write.await?;

    ctx.events.lifecycle("protection-policy-updated", paths::protection_policy(name), who, None);
    Ok(())
}

/// Deletes a policy that nothing uses.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    let write = ctx.db.write("delete", |tx| {
        find(tx, name)?;
        check_unused("Protection policy", name, &protect::users_by_value(tx, POLICY)?)?;
        policies::delete(tx, name)
    });
    write.await?;

    ctx.events.lifecycle("protection-policy-deleted", paths::protection_policy(name), who, None);
    Ok(())
}

/// Checks and stores a policy whose keys were `former`.
fn store(tx: &mut Tx<'_>, id: i64, former: &Map, mut policy: Policy) -> Result<()> {
    validate_policy(&policy.config).map_err(Error::invalid)?;
    policy.config.retain(|_, value| !value.is_empty());

    let changed = usable::changed(former, &policy.config);
    usable::check_keys(&changed).map_err(Error::invalid)?;
    protect::check_names(tx, &changed)?;

    policies::store(tx, id, &policy)
}

fn find(tx: &mut Tx<'_>, name: &str) -> Result<Policy> {
    let missing = || Error::not_found(format_args!("Protection policy \"{name}\" not found"));
    policies::by_name(tx, name)?.ok_or_else(missing)
}
