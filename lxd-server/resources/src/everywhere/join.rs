//! Creation of the cluster's objects on a joining host, and the joiner's part of them in the database.

use super::delete::Delete;
use super::kind::{HostObject, ObjectKind, Rules, exists_on};
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::State;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, StoredAction};
use lxd_member::peers::Remotes;
use serde::Deserialize;
use shared_api::cluster::MemberConfigKey;
use shared_api::config::Map;
use shared_api::config::pool::INITIAL_SOURCE;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};

/// Creates the cluster's objects on this host, which is about to join. An existing object with the same name is reused
/// if possible. Returns this member's keys for each object.
pub async fn prepare_join<K: ObjectKind>(
    ctx: &Context,
    job: &mut Job,
    cluster: &Remotes,
    keys: &[MemberConfigKey],
) -> Result<BTreeMap<String, Map>> {
    let mut own = BTreeMap::new();
    for (name, planned) in plan_all::<K>(ctx, cluster, keys).await? {
        let created = create::<K>(ctx, job, planned?).await;
        own.insert(name, created.map_err(member_init_failed)?);
    }
    Ok(own)
}

/// Returns all conflicts that prevent this host from creating the cluster's objects, as messages for users. Changes
/// nothing. `own` are the keys that the operator has chosen for it, without those from its token.
pub async fn conflicts<K: ObjectKind>(
    ctx: &Context,
    cluster: &Remotes,
    keys: &[MemberConfigKey],
    own: &[MemberConfigKey],
) -> Result<Vec<String>> {
    let planned = plan_all::<K>(ctx, cluster, keys).await?;
    let names: Vec<&str> = planned.iter().map(|(name, _)| name.as_str()).collect();
    let mut all = Vec::from_iter(K::RULES.unknown_entity(&names, own));
    let errors = planned.into_iter().filter_map(|(_, planned)| planned.err());
    all.extend(errors.map(|error| error.message));
    Ok(all)
}

/// Returns the objects of this host that a join deletes, because the cluster does not have them. The keys are
/// descriptions such as `storage pool "fast"`, and the values delete the objects.
///
/// # Errors
/// This host has an object of another type than the cluster's one with the same name.
pub async fn deleted_by_join<K: ObjectKind>(
    ctx: &Context,
    cluster: &Remotes,
) -> Result<BTreeMap<String, StoredAction>> {
    let theirs = of_cluster::<K>(cluster).await?;
    let node = ctx.node.id();
    let own = ctx.db.read_local(|tx| K::RULES.tables.list(tx)).await?;

    let mut deleted = BTreeMap::new();
    for stored in own.iter().filter(|object| exists_on(object, node)) {
        let object = HostObject::of(stored, node);
        if let Some(other) = theirs.iter().find(|other| other.name == object.name) {
            K::check_existing(&object, other, Map::new())?;
            continue;
        }

        let description = format!("{} {:?}", K::RULES.noun, object.name);
        // A repetition of the deletion must not affect an object that the cluster creates later.
        let delete = Delete::<K>::new(object, Some(stored.id));
        deleted.insert(description, StoredAction::undo(&delete)?);
    }
    Ok(deleted)
}

/// An object of the cluster, as returned by its API.
#[derive(Deserialize)]
struct Listed {
    #[serde(flatten)]
    object: HostObject,
    /// Empty if the cluster does not manage it.
    status: String,
}

/// An object of the cluster as it will exist on the joining host.
struct Planned {
    object: HostObject,
    /// The member-specific keys.
    own: Map,
    /// The host's object of the same name.
    existing: Option<HostObject>,
}

/// Plans all objects that the cluster has created. Changes nothing.
async fn plan_all<K: ObjectKind>(
    ctx: &Context,
    cluster: &Remotes,
    keys: &[MemberConfigKey],
) -> Result<Vec<(String, Result<Planned>)>> {
    let existing = ctx.db.read_local(|tx| K::RULES.tables.list(tx)).await?;

    let mut planned = Vec::new();
    for object in of_cluster::<K>(cluster).await? {
        let name = object.name.clone();
        let existing = existing.iter().find(|existing| existing.name == name);
        let existing = existing.map(|existing| HostObject::of(existing, ctx.node.id()));
        let plan = plan::<K>(ctx, object, existing, keys).await;
        planned.push((name, plan.map_err(member_init_failed)));
    }
    Ok(planned)
}

/// Returns the objects that the cluster has created.
pub async fn of_cluster<K: ObjectKind>(cluster: &Remotes) -> Result<Vec<HostObject>> {
    let url = paths::with_query(K::RULES.url, &[("recursion", "1")]);
    let mut listed: Vec<Listed> = cluster.get(&url).await?;
    listed.retain(|listed| !["", "Pending"].contains(&listed.status.as_str()));
    Ok(listed.into_iter().map(|listed| listed.object).collect())
}

/// Returns the object as this host would have it, or an error if anything on the host conflicts with it.
async fn plan<K: ObjectKind>(
    ctx: &Context,
    mut object: HostObject,
    existing: Option<HostObject>,
    keys: &[MemberConfigKey],
) -> Result<Planned> {
    let rules = K::RULES;
    let mut own = rules.own_keys(&object.name, &object.kind, keys)?;
    if let Some(existing) = &existing {
        own = K::check_existing(existing, &object, own)?;
    }

    object.config.extend(own.clone());
    object.config.remove(INITIAL_SOURCE);
    (rules.check)(&object.name, &object.kind, &object.config).map_err(Error::invalid)?;

    if existing.is_some() {
        let checked = K::check_take_over(&object).await;
        checked.map_err(|error| rules.not_created(&object.name, error))?;
    } else {
        let planned = K::plan(ctx, &object).await;
        object.config = planned.map_err(|error| rules.not_created(&object.name, error))?;
        own = rules.split(&object.kind, &object.config).0;
    }
    Ok(Planned { object, own, existing })
}

/// Creates a planned object on this host or takes over the existing one, and returns its member-specific keys.
async fn create<K: ObjectKind>(ctx: &Context, job: &mut Job, planned: Planned) -> Result<Map> {
    let Planned { object, own, existing } = planned;
    if let Some(existing) = existing {
        K::take_over(ctx, job, existing, &object).await?;
        return Ok(own);
    }

    // The plan has no conflicts, so undoing this step deletes only objects that the join has created.
    job.undo(&Delete::<K>::new(object.clone(), None)).await?;
    K::create(ctx, &object).await.map_err(|error| K::RULES.not_created(&object.name, error))?;
    Ok(own)
}

/// Returns LXD's error for an object that cannot be created on a joining server.
fn member_init_failed(error: Error) -> Error {
    let action = "Failed to initialize member: Failed to initialize storage pools and networks";
    error.prefix(action)
}

impl Rules {
    /// Stores a joiner's parts. Objects that were created in the meantime are added after its activation.
    pub fn add_member(
        &self,
        tx: &mut Tx<'_>,
        node: MemberId,
        own: &BTreeMap<String, Map>,
    ) -> Result<()> {
        for object in self.tables.list(tx)? {
            if let Some(config) = own.get(&object.name) {
                self.tables.set_part(tx, object.id, node, State::Created)?;
                self.tables.set_config(tx, object.id, node, config)?;
            } else if !object.state.is_pending() {
                self.tables.set_part(tx, object.id, node, State::Pending)?;
            }
        }
        Ok(())
    }

    /// Returns the keys that a joiner has to choose, which are those that existing members have set for themselves.
    pub fn member_config(&self, tx: &mut Tx<'_>) -> Result<Vec<MemberConfigKey>> {
        let mut keys = Vec::new();
        for object in self.tables.list(tx)? {
            if object.state.is_pending() {
                continue;
            }

            let chosen = object.parts.iter().flat_map(|part| part.config.keys());
            let chosen: BTreeSet<&String> =
                chosen.filter(|key| !key.starts_with("volatile.")).collect();
            keys.extend(chosen.into_iter().map(|key| MemberConfigKey {
                entity: self.entity(),
                name: object.name.clone(),
                key: key.clone(),
                value: String::new(),
                description: format!("\"{key}\" property for {} \"{}\"", self.noun, object.name),
            }));
        }
        Ok(keys)
    }

    /// Rejects keys of unknown objects, and keys that are not member-specific.
    pub fn check_member_config(&self, tx: &mut Tx<'_>, keys: &[MemberConfigKey]) -> Result<()> {
        if keys.iter().all(|key| key.entity != self.entity()) {
            return Ok(());
        }

        let objects = self.tables.list(tx)?;
        for key in keys.iter().filter(|key| key.entity == self.entity()) {
            let object = objects.iter().find(|object| object.name == key.name);
            let object = object.ok_or_else(|| Error::not_found(self.missing))?;

            let mut config = object.config.clone();
            config.extend(self.own_keys(&key.name, &object.kind, keys)?);
            (self.check)(&object.name, &object.kind, &config).map_err(Error::invalid)?;
        }
        Ok(())
    }

    /// Returns errors for keys of objects that the cluster does not have; it has only these `names`.
    pub fn unknown_entity(&self, names: &[&str], keys: &[MemberConfigKey]) -> BTreeSet<String> {
        let keys = keys.iter().filter(|key| key.entity == self.entity() && !key.value.is_empty());
        let unknown = keys.filter(|key| !names.contains(&key.name.as_str()));
        let text = |key: &MemberConfigKey| {
            format!("The cluster has no {} \"{}\", which member_config names", self.noun, key.name)
        };
        unknown.map(text).collect()
    }

    /// Returns the keys that a joiner chose for an object.
    pub fn own_keys(&self, name: &str, kind: &str, keys: &[MemberConfigKey]) -> Result<Map> {
        let mut own = Map::new();
        for key in keys.iter().filter(|key| key.entity == self.entity() && key.name == name) {
            if !(self.is_member_specific)(kind, &key.key) {
                return Err(Error::invalid(format_args!(
                    "Config key \"{}\" may not be used as member-specific key",
                    key.key
                )));
            }
            if !key.value.is_empty() {
                own.insert(key.key.clone(), key.value.clone());
            }
        }
        Ok(own)
    }

    /// Returns the error for an object that cannot be created on a joining server.
    pub(crate) fn not_created(&self, name: &str, error: Error) -> Error {
        error.prefix(format_args!("Failed to create {} \"{name}\"", self.noun))
    }

    /// Returns the `entity` of this kind of object in `member_config` and lifecycle events.
    pub(super) fn entity(&self) -> String {
        self.noun.replace(' ', "-")
    }
}
