//! Updates of keys and descriptions. Hosts apply them if the kind of object supports it.

use super::kind::{ObjectKind, Rules, exists_on};
use super::reconcile::apply_to_host;
use super::view::View;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::objects::{Object, State};
use crate::error::{Error, Result};
use crate::peers::notify::{self, Task};
use serde::Deserialize;
use shared_api::config::{self, Map};

/// A partial change of an object. Omitted fields are kept, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    /// The keys to set.
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// The new description.
    pub description: Option<String>,
}

/// A change of an object's keys and description.
#[derive(Clone, Debug)]
pub enum Update {
    /// Replaces all keys.
    Replace(Map, String),
    /// Changes some keys.
    Patch(Patch),
}

impl Update {
    fn apply(&self, object: &Object, mut current: Map) -> (Map, String) {
        let (mut config, description) = match self {
            Self::Replace(config, description) => (config.clone(), description.clone()),
            Self::Patch(patch) => {
                current.extend(patch.config.clone());
                let description = patch.description.clone();
                (current, description.unwrap_or_else(|| object.description.clone()))
            }
        };
        config.retain(|_, value| !value.is_empty());
        (config, description)
    }
}

/// Updates an object, or with `target` the keys of that member. `unchanged` returns an error if the object differs from
/// the client's version.
///
/// If this host fails to apply the new keys, the previous ones are restored. After a crash the new ones are kept, and
/// hosts apply them when they start.
pub async fn update<K: ObjectKind>(
    ctx: &Context,
    name: &str,
    target: Option<&str>,
    unchanged: impl Fn(&K::Shown) -> Result<()> + Sync,
    update: Update,
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let (rules, view, update) = (K::RULES, View::of(ctx), &K::choose(update).await?);
    let (is_standalone, unchanged) = (view != View::Cluster, &unchanged);
    let write = ctx.db.write("update", |tx| {
        let view = view.or_target(tx, target)?;
        let previous = rules.find(tx, name)?;
        unchanged(&K::show(previous.clone(), &rules.users(tx)?, view))?;
        store(tx, rules, &previous, (view, is_standalone), update)?;
        let current = rules.find(tx, name)?;
        K::check_update(&previous, &current)?;
        K::check_references(tx, &current)?;
        // Hosts do not have the object before its creation.
        let concerns_hosts = !previous.state.is_pending() && K::concerns_hosts(&previous, &current);
        Ok(concerns_hosts.then_some(previous))
    });
    let Some(previous) = write.await? else { return Ok(()) };
    if exists_on(&previous, ctx.node.id())
        && let Err(error) = apply_to_host::<K>(ctx, name).await
    {
        return ctx.db.finish_request(Err(error), |tx| restore(tx, rules, &previous)).await;
    }
    notify::members(ctx, Task::Apply, &(rules.internal_url)(name)).await
}

/// Stores an update of the keys in `view`. A standalone server shows all keys together.
fn store(
    tx: &mut Tx<'_>,
    rules: &Rules,
    object: &Object,
    (view, is_standalone): (View, bool),
    update: &Update,
) -> Result<()> {
    let (config, description) = update.apply(object, view.show(object).0);
    if view == View::Cluster {
        check_shared(rules, object, &config)?;
    }
    let merged = object.config.clone().into_iter().chain(config.clone()).collect();
    let whole = if is_standalone || view == View::Cluster { &config } else { &merged };
    (rules.check)(&object.name, &object.kind, whole).map_err(Error::invalid)?;
    let (own, shared) = rules.split(&config);
    if let View::Member(node) = view {
        check_source(object, node, &own)?;
        if !is_standalone {
            check_member_keys(object, &shared)?;
        }
        rules.tables.set_config(tx, object.id, node, &own)?;
    }
    if is_standalone || view == View::Cluster {
        rules.tables.set_config(tx, object.id, 0, &shared)?;
    }
    rules.tables.set_description(tx, object.id, &description)
}

fn restore(tx: &mut Tx<'_>, rules: &Rules, previous: &Object) -> Result<()> {
    rules.tables.set_config(tx, previous.id, 0, &previous.config)?;
    for part in &previous.parts {
        rules.tables.set_config(tx, previous.id, part.node, &part.config)?;
    }
    rules.tables.set_description(tx, previous.id, &previous.description)
}

/// Checks an update of the shared keys. The object must exist, and the update may not contain member-specific keys.
fn check_shared(rules: &Rules, object: &Object, config: &Map) -> Result<()> {
    if object.state != State::Created {
        return Err(Error::invalid(format_args!(
            "Cannot update {} global config when not in created state",
            rules.noun
        )));
    }
    rules.only_shared(config)
}

/// Checks an update of member-specific keys. It may contain shared keys only with their current values.
fn check_member_keys(object: &Object, shared: &Map) -> Result<()> {
    match shared.iter().find(|(key, value)| object.config.get(*key) != Some(value)) {
        Some((key, _)) => Err(Error::invalid(format_args!(
            "Config key \"{key}\" may not be used as cluster member specific key"
        ))),
        None => Ok(()),
    }
}

/// Rejects a changed source of an existing pool.
fn check_source(object: &Object, node: u64, own: &Map) -> Result<()> {
    let part = object.part(node).filter(|part| part.state != State::Pending);
    if part.is_some_and(|part| part.config.get("source") != own.get("source")) {
        return Err(Error::invalid("Pool source cannot be changed when not in pending state"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::everywhere::tests::{RULES, map, stored};

    async fn updated(state: State, shown: (View, bool), change: &Update) -> Result<Object, String> {
        let (db, object) = stored(state).await;
        let object = &object;
        let write = db.write_idempotent(|tx| {
            store(tx, &RULES, object, shown, change)?;
            RULES.find(tx, "one")
        });
        write.await.map_err(|error| error.message)
    }

    fn replace(config: &[(&str, &str)]) -> Update {
        Update::Replace(map(config), "new".to_owned())
    }

    fn patch(config: &[(&str, &str)]) -> Update {
        Update::Patch(Patch { config: map(config), description: None })
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn shared_keys_change_on_all_members() {
        let shown = (View::Cluster, false);
        let object = updated(State::Created, shown, &replace(&[("user.b", "2")])).await.unwrap();
        assert_eq!(object.config, map(&[("user.b", "2")]));
        assert_eq!(
            (object.description.as_str(), &object.parts[0].config["source"][..]),
            ("new", "/x")
        );
        let change = patch(&[("user.a", ""), ("user.b", "2")]);
        let object = updated(State::Created, shown, &change).await.unwrap();
        assert_eq!(object.config, map(&[("user.b", "2")]));
        assert_eq!(object.description, "text");
        let source = patch(&[("source", "/y")]);
        for (state, change, text) in [
            (State::Created, &source, "Config key \"source\" is cluster member specific"),
            (State::Created, &patch(&[("bogus", "1")]), "Invalid option \"bogus\""),
            (
                State::Pending,
                &patch(&[]),
                "Cannot update storage pool global config when not in created state",
            ),
        ] {
            assert_eq!(updated(state, shown, change).await.unwrap_err(), text);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn member_specific_keys_change_on_one_member() {
        let shown = (View::Member(2), false);
        let change = replace(&[("source", "/y"), ("user.a", "1")]);
        let object = updated(State::Pending, shown, &change).await.unwrap();
        assert_eq!(object.parts[1].config, map(&[("source", "/y")]));
        assert_eq!(object.parts[0].config, map(&[("source", "/x")]));
        let text = "Pool source cannot be changed when not in pending state";
        assert_eq!(updated(State::Created, shown, &change).await.unwrap_err(), text);
        let text = "Config key \"user.a\" may not be used as cluster member specific key";
        let change = patch(&[("user.a", "2")]);
        assert_eq!(updated(State::Created, shown, &change).await.unwrap_err(), text);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn standalone_servers_update_all_keys_together() {
        let shown = (View::Member(1), true);
        let change = patch(&[("user.a", ""), ("user.b", "2")]);
        let object = updated(State::Created, shown, &change).await.unwrap();
        assert_eq!(object.config, map(&[("user.b", "2")]));
        assert_eq!(object.parts[0].config, map(&[("source", "/x")]));
        let text = "Pool source cannot be changed when not in pending state";
        assert_eq!(updated(State::Created, shown, &replace(&[])).await.unwrap_err(), text);
    }
}
