//! Updates of keys and descriptions. Hosts apply them if the kind of object supports it.

use super::kind::{ObjectKind, Rules, exists_on};
use super::reconcile::apply_to_host;
use super::view::View;
use base::failpoint::reached;
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members::without_witnesses;
use lxd_member::db::tables::objects::{Object, State};
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_member::peers::notify::{self, Notice};
use serde::{Deserialize, Serialize};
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

/// A stored update that hosts have to apply.
#[derive(Serialize, Deserialize)]
struct Change {
    previous: Object,
    current: Object,
    /// The node ids of these hosts.
    members: Vec<MemberId>,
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
/// If an online member fails to apply the new keys, the previous ones are restored on all. After a crash the new ones are
/// kept, and the members apply them when they reconcile their hosts.
pub async fn update<K: ObjectKind>(
    ctx: &Context,
    who: &Caller,
    name: &str,
    target: Option<&str>,
    unchanged: impl Fn(&K::Shown) -> Result<()> + Sync,
    update: Update,
) -> Result<()> {
    store_and_apply::<K>(ctx, name, target, unchanged, update).await?;
    K::RULES.publish(ctx, who, "updated", name);
    Ok(())
}

async fn store_and_apply<K: ObjectKind>(
    ctx: &Context,
    name: &str,
    target: Option<&str>,
    unchanged: impl Fn(&K::Shown) -> Result<()> + Sync,
    update: Update,
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let rules = K::RULES;
    let view = View::of(ctx);
    let update = &K::choose(ctx, name, update).await?;
    let is_standalone = view != View::Cluster;
    let unchanged = &unchanged;
    let write = ctx.db.write("update", |tx| {
        let view = view.or_target(tx, target)?;
        let previous = rules.find(tx, name)?;
        unchanged(&K::show(previous.clone(), &rules.users(tx)?, view))?;
        store(tx, rules, &previous, view, is_standalone, update)?;
        let stored = rules.find(tx, name)?;
        K::assign(tx, &stored, &previous.config)?;
        let current = rules.find(tx, name)?;
        K::check_update(&previous, &current)?;
        K::check_references(tx, &current)?;
        // Hosts do not have the object before its creation.
        let concerns_hosts = !previous.state.is_pending() && K::concerns_hosts(&previous, &current);
        Ok(concerns_hosts.then(|| Change {
            members: concerned(&previous, view),
            previous,
            current,
        }))
    });
    let Some(change) = &write.await? else { return Ok(()) };
    reached("object: stored");
    let Err(error) = apply::<K>(ctx, change).await else { return Ok(()) };
    let restored = ctx.db.finish_request(Err(error), |tx| restore(tx, rules, change)).await;
    // A member that fails again reports a warning, and repeats it.
    let _ = apply::<K>(ctx, change).await;
    restored
}

/// Returns the node ids of the members that have to apply an update of the keys in `view`.
fn concerned(object: &Object, view: View) -> Vec<MemberId> {
    let nodes = object.parts.iter().map(|part| part.node).filter(|node| exists_on(object, *node));
    nodes.filter(|node| [View::Cluster, View::Member(*node)].contains(&view)).collect()
}

/// Applies the keys in the database on those of the concerned members that are online.
async fn apply<K: ObjectKind>(ctx: &Context, change: &Change) -> Result<()> {
    let Change { current: Object { name, kind, .. }, members, .. } = change;
    if members.contains(&ctx.node.id()) {
        apply_to_host::<K>(ctx, name).await?;
        reached("object: applied");
    }
    let mut others = lookup::online(ctx, without_witnesses).await?.answering;
    others.retain(|other| members.contains(&other.id));
    notify::each(ctx, &others, Notice::Apply, &(K::RULES.internal_url)(name)).await?;
    K::apply_shared(ctx, kind).await
}

/// Stores an update of the keys in `view`. A standalone server shows all keys together.
fn store(
    tx: &mut Tx<'_>,
    rules: &Rules,
    object: &Object,
    view: View,
    is_standalone: bool,
    update: &Update,
) -> Result<()> {
    let (config, description) = update.apply(object, view.show(object).0);
    if view == View::Cluster {
        check_shared(rules, object, &config)?;
    }
    let merged = object.config.clone().into_iter().chain(config.clone()).collect();
    let whole = if is_standalone || view == View::Cluster { &config } else { &merged };
    (rules.check)(&object.name, &object.kind, whole).map_err(Error::invalid)?;
    let (own, shared) = rules.split(&object.kind, &config);
    if let View::Member(node) = view {
        check_source(object, node, &own)?;
        if !is_standalone {
            check_member_keys(object, &shared)?;
        }
        rules.tables.set_config(tx, object.id, node, &own)?;
    }
    if is_standalone || view == View::Cluster {
        rules.tables.set_config(tx, object.id, MemberId::NONE, &shared)?;
    }
    rules.tables.set_description(tx, object.id, &description)
}

/// Rolls back an update, except for the values that other requests have changed since.
fn restore(tx: &mut Tx<'_>, rules: &Rules, change: &Change) -> Result<()> {
    let Change { previous, current, .. } = change;
    let now = rules.tables.by_name(tx, &previous.name)?.filter(|now| now.id == previous.id);
    let Some(now) = now else { return Ok(()) };
    let shared = restored(&previous.config, &current.config, &now.config);
    rules.tables.set_config(tx, now.id, MemberId::NONE, &shared)?;
    for (before, after) in previous.parts.iter().zip(&current.parts) {
        let Some(part) = now.part(before.node) else { continue };
        let own = restored(&before.config, &after.config, &part.config);
        rules.tables.set_config(tx, now.id, part.node, &own)?;
    }
    if now.description != current.description {
        return Ok(());
    }
    rules.tables.set_description(tx, now.id, &previous.description)
}

/// Returns the keys in `now` without the change from `before` to `after`.
fn restored(before: &Map, after: &Map, now: &Map) -> Map {
    let pair = |key: &String| {
        let source = if now.get(key) == after.get(key) { before } else { now };
        Some((key.clone(), source.get(key)?.clone()))
    };
    before.keys().chain(now.keys()).filter_map(pair).collect()
}

/// Checks an update of the shared keys. The object must exist, and the update may not contain member-specific keys.
fn check_shared(rules: &Rules, object: &Object, config: &Map) -> Result<()> {
    if object.state != State::Created {
        return Err(Error::invalid(format_args!(
            "Cannot update {} global config when not in created state",
            rules.noun
        )));
    }
    rules.only_shared(&object.kind, config)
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
fn check_source(object: &Object, node: MemberId, own: &Map) -> Result<()> {
    let part = object.part(node).filter(|part| part.state != State::Pending);
    if part.is_some_and(|part| part.config.get("source") != own.get("source")) {
        return Err(Error::invalid("Pool source cannot be changed when not in pending state"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::everywhere::tests::{RULES, map, stored};

    async fn updated(state: State, shown: (View, bool), change: &Update) -> Result<Object, String> {
        let (db, object) = stored(state).await;
        let object = &object;
        let write = db.write_idempotent(|tx| {
            let (view, is_standalone) = shown;
            store(tx, &RULES, object, view, is_standalone, change)?;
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

    #[test]
    fn a_rollback_keeps_later_changes() {
        let before = map(&[("changed", "1"), ("removed", "1"), ("twice", "1"), ("gone", "1")]);
        let after = map(&[("changed", "2"), ("added", "2"), ("twice", "2"), ("gone", "1")]);
        let now = map(&[("changed", "2"), ("added", "2"), ("twice", "3"), ("new", "3")]);
        let expected = map(&[("changed", "1"), ("removed", "1"), ("twice", "3"), ("new", "3")]);
        assert_eq!(restored(&before, &after, &now), expected);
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
        let shown = (View::Member(MemberId::new(2)), false);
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
        let shown = (View::Member(MemberId::new(1)), true);
        let change = patch(&[("user.a", ""), ("user.b", "2")]);
        let object = updated(State::Created, shown, &change).await.unwrap();
        assert_eq!(object.config, map(&[("user.b", "2")]));
        assert_eq!(object.parts[0].config, map(&[("source", "/x")]));
        let text = "Pool source cannot be changed when not in pending state";
        assert_eq!(updated(State::Created, shown, &replace(&[])).await.unwrap_err(), text);
    }
}
