//! The configuration of the server. Cluster-wide keys are stored in the cluster database in one write, and
//! member-specific keys in the local database. The addresses of the API are bound before anything is stored.
//!
//! After a crash in between, the stored addresses are used, and the cluster-wide keys are either all changed or all
//! unchanged.

mod addresses;
mod trusted_proxies;

pub use addresses::{
    ADDRESSES, LateAddresses, RestoreAddresses, cluster_address, forget_cluster_address, listen,
    listen_for_cluster, replace_address,
};
pub use trusted_proxies::TrustedProxies;

use super::trust::hasher;
use crate::cluster::shared;
use crate::{cluster, domain_certificate};
use host::https::parse_roots;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::{auth_tokens, config, members};
use lxd_member::error::{Error, Result};
use lxd_member::history;
use lxd_resources::images;
use lxd_resources::model::member;
use lxd_workloads::data::daemon_storage;
use serde_json::Value;
use shared_api::config::server::{CLUSTER_ADDRESS, Scope, TRUST_PASSWORD, checked, scope};
use shared_api::config::{Map, Values, acme, oidc, secrets};
use shared_api::notifications::HIDDEN;
use shared_api::projects::DEFAULT;
use std::collections::BTreeSet;

/// The effect of a request on keys that it omits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OmittedKeys {
    /// Omitted keys are unset (PUT).
    Unset,
    /// Omitted keys are kept (PATCH).
    Keep,
}

/// Returns all configured keys as clients see them. Needs no quorum.
pub async fn current(ctx: &Context) -> Result<Values> {
    let mut keys = ctx.db.read_local(config::all).await?;
    keys.extend(ctx.local.config().await?);
    keys.extend(daemon_storage::keys(ctx));
    let shown = |(key, value): (String, String)| match key.as_str() {
        TRUST_PASSWORD => (key, Value::Bool(true)),
        name if secrets::is_write_only(name) => (key, HIDDEN.into()),
        _ => (key, Value::String(value)),
    };
    Ok(keys.into_iter().map(shown).collect())
}

/// Sets all keys of a request, or none if it fails. `unchanged` returns an error if the configuration differs from the
/// client's version.
///
/// # Errors
/// Invalid if a key or value is invalid, or internal if an address cannot be bound. Nothing is changed then.
pub async fn update(
    ctx: &Context,
    unchanged: impl Fn(&Values) -> Result<()>,
    values: &Values,
    omitted: OmittedKeys,
    caller: &Caller,
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let _locked = ctx.jobs.lock([ADDRESSES]).await;
    let present = current(ctx).await?;
    unchanged(&present)?;
    let mut requested = RequestedKeys::parse(values)?;
    images::check_proxies(&requested.changed(&present))?;
    if omitted == OmittedKeys::Unset || !requested.local.is_empty() {
        require_first(ctx).await?;
    }
    let volumes = daemon_storage::keys(ctx);
    let mut wanted = if omitted == OmittedKeys::Keep { volumes.clone() } else { Map::new() };
    wanted.extend(daemon_storage::take_keys(&mut requested.local));
    wanted.retain(|_, value| !value.is_empty());
    let applied = async {
        daemon_storage::apply(ctx, &wanted).await?;
        set_keys(ctx, requested, omitted).await
    };
    if let Err(error) = applied.await {
        return daemon_storage::apply(ctx, &volumes).await.and(Err(error));
    }

    let unset = present.keys().filter(|_| omitted == OmittedKeys::Unset);
    let mut hidden = present.clone();
    secrets::hide_all(&mut hidden);
    let is_changed =
        |key: &&String| ![present.get(*key), hidden.get(*key)].contains(&values.get(*key));
    let keys = values.keys().chain(unset).filter(is_changed);
    let detail = history::list("keys", BTreeSet::from_iter(keys));
    ctx.events.lifecycle_with(DEFAULT, "config-updated", shared_api::paths::API, caller, detail);
    Ok(())
}

/// Sets the keys that the databases store, or none if it fails.
async fn set_keys(ctx: &Context, mut requested: RequestedKeys, omitted: OmittedKeys) -> Result<()> {
    let before = ctx.local.config().await?;
    let mut local = if omitted == OmittedKeys::Keep { before.clone() } else { Map::new() };
    local.extend(requested.local);
    local.retain(|_, value| !value.is_empty());
    // The cluster that this server is joining already uses the address.
    let has_cluster_address = member::is_clustered(ctx) || ctx.jobs.is_locked(&cluster::MEMBERSHIP);
    let is_moving =
        has_cluster_address && local.get(CLUSTER_ADDRESS) != before.get(CLUSTER_ADDRESS);
    if is_moving && (!member::is_clustered(ctx) || !local.contains_key(CLUSTER_ADDRESS)) {
        let text = "cluster.https_address cannot be removed, or changed during a join";
        return Err(Error::invalid(text));
    }
    if let Some(password) = &requested.password {
        if let Some(stored) = password_to_store(ctx, password).await? {
            requested.global.insert(TRUST_PASSWORD.to_owned(), stored);
        } else {
            requested.keeps_password = true;
        }
    }
    if is_moving {
        addresses::relocate(ctx, &before, &local).await?;
    } else {
        addresses::apply(ctx, &before, &local).await?;
    }
    let only_local = omitted == OmittedKeys::Keep && requested.global.is_empty();
    let stored = match only_local {
        true => Ok(()),
        false => store(ctx, &requested.global, omitted, requested.keeps_password).await,
    };
    if let Err(error) = stored {
        // The other members already know a new cluster address.
        if !is_moving {
            addresses::restore(ctx, &before).await;
        }
        return Err(error);
    }
    Ok(())
}

/// Rejects a repeated request that another member received first, because it changes the configuration of that member.
async fn require_first(ctx: &Context) -> Result<()> {
    let Some(first) = ctx.db.begun_at().filter(|first| *first != ctx.node.id()) else {
        return Ok(());
    };
    let member = ctx.db.read_local(|tx| members::get(tx, first)).await?;
    let name = member.map(|member| member.name).unwrap_or_default();
    Err(Error::unavailable(format_args!(
        "This request changes the configuration of the member that received it first; repeat it at {name:?}"
    )))
}

/// The validated keys of a request, grouped by the database in which they are stored. An empty value unsets its key.
#[derive(Debug, Default)]
struct RequestedKeys {
    global: Map,
    local: Map,
    /// A new trust password in plain text.
    password: Option<String>,
    /// Whether the trust password is kept.
    keeps_password: bool,
}

impl RequestedKeys {
    /// Returns the cluster-wide keys that get another value.
    fn changed(&self, present: &Values) -> Map {
        let mut changed = self.global.clone();
        changed
            .retain(|key, value| present.get(key).and_then(Value::as_str) != Some(value.as_str()));
        changed
    }

    fn parse(values: &Values) -> Result<Self> {
        let mut requested = Self::default();
        for (key, value) in values {
            let text = match value {
                Value::String(text) => text,
                Value::Null => "",
                Value::Bool(true) if key == TRUST_PASSWORD => {
                    requested.keeps_password = true;
                    continue;
                }
                other => {
                    let kind = go_type(other);
                    let text = format!("cannot set '{key}': invalid type {kind}");
                    return Err(Error::invalid(text));
                }
            };
            let stored = checked(key, text).map_err(Error::invalid)?;
            if [acme::CA_CERT, oidc::CA_CERT].contains(&key.as_str()) {
                parse_roots(text)
                    .map_err(|error| Error::invalid(format_args!("cannot set '{key}': {error}")))?;
            }
            if key == TRUST_PASSWORD && !stored.is_empty() {
                requested.password = Some(stored);
                continue;
            }
            match scope(key) {
                Some(Scope::Local) => requested.local.insert(key.clone(), stored),
                _ => requested.global.insert(key.clone(), stored),
            };
        }
        Ok(requested)
    }
}

fn go_type(value: &Value) -> &'static str {
    match value {
        Value::Bool(_) => "bool",
        Value::Number(_) => "float64",
        Value::Array(_) => "slice",
        _ => "map",
    }
}

/// Returns whether a password is the trust password. Only for callers who may change it anyway, because failures are
/// not counted.
pub async fn is_trust_password(ctx: &Context, password: &str) -> Result<bool> {
    let stored = ctx.db.read(|tx| config::get(tx, TRUST_PASSWORD)).await?;
    match stored {
        Some(hash) => shared::state(ctx).attempts.verify(&hash, password, None).await,
        None => Ok(false),
    }
}

/// Returns the hash of a new password, or `None` if the password is unchanged.
async fn password_to_store(ctx: &Context, password: &str) -> Result<Option<String>> {
    if is_trust_password(ctx, password).await? {
        return Ok(None);
    }
    hasher(ctx).hash(password).await.map(Some)
}

async fn store(
    ctx: &Context,
    requested: &Map,
    omitted: OmittedKeys,
    keeps_password: bool,
) -> Result<()> {
    let certificate = ctx.tls.public();
    let local = ctx.local.config().await?;

    let write = ctx.db.finish_request(Ok(()), |tx| {
        let now = config::all(tx)?;
        let mut changes = requested.clone();
        for key in now.keys().filter(|_| omitted == OmittedKeys::Unset) {
            if !(keeps_password && key == TRUST_PASSWORD) {
                changes.entry(key.clone()).or_default();
            }
        }
        for (key, value) in &mut changes {
            let stored = now.get(key).map(String::as_str);
            *value = secrets::restore(key, value, stored).map_err(Error::invalid)?;
        }
        changes.retain(|key, value| now.get(key).map_or("", String::as_str) != value);
        if [oidc::ISSUER, oidc::CLIENT_ID, oidc::CLAIM, oidc::GROUPS_CLAIM]
            .iter()
            .any(|key| changes.contains_key(*key))
        {
            auth_tokens::delete_of_provider(tx)?;
        }
        config::set(tx, &changes)?;
        domain_certificate::follow_keys(tx, &changes, &certificate, &local)
    });
    write.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_validated_and_grouped_by_scope() {
        let parse = |text: &str| RequestedKeys::parse(&serde_json::from_str(text).unwrap());
        for (text, expected) in [
            (
                r#"{"images.auto_update_interval":6}"#,
                "cannot set 'images.auto_update_interval': invalid type float64",
            ),
            (r#"{"user.x":{}}"#, "cannot set 'user.x': invalid type map"),
            (r#"{"user.x":[1]}"#, "cannot set 'user.x': invalid type slice"),
            (r#"{"user.x":true}"#, "cannot set 'user.x': invalid type bool"),
            (
                r#"{"core.trust_password":false}"#,
                "cannot set 'core.trust_password': invalid type bool",
            ),
            (r#"{"core.bogus":"1"}"#, "cannot set 'core.bogus' to '1': unknown key"),
        ] {
            assert_eq!(parse(text).unwrap_err().message, expected);
        }
        let text = r#"{"core.https_address":"[::]","user.x":"y","user.z":null,
            "core.trust_password":"sekret","images.auto_update_interval":"15"}"#;
        let requested = parse(text).unwrap();
        assert_eq!(requested.local.keys().collect::<Vec<_>>(), ["core.https_address"]);
        let global = [("images.auto_update_interval", "15"), ("user.x", "y"), ("user.z", "")];
        let global = global.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(requested.global, Map::from(global));
        assert_eq!(requested.password.as_deref(), Some("sekret"));
        assert!(parse(r#"{"core.trust_password":true}"#).unwrap().keeps_password);
    }
}
