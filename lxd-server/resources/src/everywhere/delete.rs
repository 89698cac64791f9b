//! Deletion of objects, first on all hosts and then in the database.

use super::kind::{HostObject, ObjectKind, Rules, exists_on};
use crate::model::missed;
use crate::model::users::{self, Users};
use base::failpoint::reached;
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::deletions;
use lxd_member::db::tables::objects::{Object, State};
use lxd_member::error::Result;
use lxd_member::jobs::{StoredAction, Undo};
use lxd_member::peers::notify::{self, Notice};
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::marker::PhantomData;

/// Deletes an object on all members. Offline members delete their part when they return. A member that counts as online
/// must respond.
///
/// After an error on a member, the object is in state "errored" on the members that still have it, and can be deleted
/// again. A restarted daemon does that automatically.
pub async fn delete<K: ObjectKind>(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    delete_everywhere::<K>(ctx, name).await?;
    K::RULES.publish(ctx, who, "deleted", name);
    Ok(())
}

/// Returns an error if an object has no users in the database, but data on this host.
pub async fn require_empty<K: ObjectKind>(ctx: &Context, name: &str) -> Result<()> {
    let read = ctx.db.read(|tx| {
        let is_unused = K::RULES.users(tx)?.get(name).is_none_or(|users| users.is_empty());
        Ok(K::RULES.tables.by_name(tx, name)?.filter(|_| is_unused))
    });
    match read.await?.filter(|object| exists_on(object, ctx.node.id())) {
        Some(object) => K::require_empty(ctx, &HostObject::of(&object, ctx.node.id())).await,
        None => Ok(()),
    }
}

async fn delete_everywhere<K: ObjectKind>(ctx: &Context, name: &str) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    notify::require_connected_members(ctx).await?;
    if K::HOLDS_DATA {
        // The data can only be adopted as long as the deletion has not begun.
        require_empty::<K>(ctx, name).await?;
        notify::members(ctx, Notice::Check, &(K::RULES.internal_url)(name)).await?;
    }
    let begin = ctx.db.write("delete", |tx| {
        let users = K::RULES.users(tx)?;
        let object = K::RULES.find(tx, name)?;
        K::release_name(tx, &object)?;
        Ok(begin(tx, K::RULES, name, &users)?.id)
    });
    complete::<K>(ctx, name, begin.await?).await
}

/// Deletes an object from this host, unless it has data that the database does not list. That stays for `lxd recover`.
pub(crate) async fn delete_if_empty<K: ObjectKind>(
    ctx: &Context,
    object: &HostObject,
) -> Result<()> {
    let Err(error) = K::require_empty(ctx, object).await else {
        return K::delete(ctx, object).await;
    };
    tracing::warn!(name = object.name, "The {} was kept: {}", K::RULES.noun, error.message);
    Ok(())
}

/// Completes a deletion that a restart has interrupted. `object` may be outdated.
pub(super) async fn resume<K: ObjectKind>(ctx: &Context, object: &Object) -> Result<()> {
    match ctx.db.read(|tx| K::RULES.tables.by_name(tx, &object.name)).await? {
        Some(now) if now.id == object.id && now.state == State::Deleting => {
            complete::<K>(ctx, &now.name, now.id).await
        }
        _ => Ok(()),
    }
}

/// Deletes the parts of an object whose creation has failed. [`end`] records the remaining ones.
pub(super) async fn discard_parts<K: ObjectKind>(ctx: &Context, name: &str, id: i64) -> Result<()> {
    ctx.db.write_idempotent(|tx| K::RULES.tables.set_state(tx, id, State::Deleting)).await?;
    if let Err(error) = remove_parts::<K>(ctx, name, id).await {
        tracing::warn!(name, "The {} is deleted later: {}", K::RULES.noun, error.message);
    }
    Ok(())
}

/// Deletes all parts of an object, and then its row.
async fn complete<K: ObjectKind>(ctx: &Context, name: &str, id: i64) -> Result<()> {
    remove_parts::<K>(ctx, name, id).await?;
    ctx.db.finish_request(Ok(()), |tx| end::<K>(tx, id)).await
}

async fn remove_parts<K: ObjectKind>(ctx: &Context, name: &str, id: i64) -> Result<()> {
    if let Some(object) = ctx.db.read_local(|tx| K::RULES.tables.by_name(tx, name)).await? {
        K::apply_shared(ctx, &object.kind).await?;
    }
    let path = paths::with_query(&(K::RULES.internal_url)(name), &[("id", &id.to_string())]);
    let others = notify::members(ctx, Notice::Remove, &path);
    let own = remove::<K>(ctx, name, Some(id));
    if K::SHARES {
        others.await?;
        own.await
    } else {
        let (others, own) = tokio::join!(others, own);
        others.and(own)
    }
}

/// Removes this host's part of an object, if it exists. `id` prevents the removal of a newer object with the same name.
pub async fn remove<K: ObjectKind>(ctx: &Context, name: &str, id: Option<i64>) -> Result<()> {
    let rules = K::RULES;
    let node = ctx.node.id();
    let description = format!("Deleting {}", rules.noun);
    let removed = ctx.jobs.run(ctx, &description, [rules.lock(name)], async |_| {
        let object = ctx.db.read(|tx| rules.tables.by_name(tx, name)).await?;
        let Some(object) = object.filter(|object| id.is_none_or(|id| object.id == id)) else {
            return Ok(());
        };
        if exists_on(&object, node) {
            delete_if_empty::<K>(ctx, &HostObject::of(&object, node)).await?;
            reached("object: removed");
        }
        ctx.db.write_idempotent(|tx| rules.tables.remove_part(tx, object.id, node)).await?;

        // A fault of another object must not prevent this deletion.
        if let Err(error) = K::follow_record(ctx, name).await {
            tracing::warn!(
                name,
                "Traces of the {} are deleted later: {}",
                rules.noun,
                error.chain()
            );
        }
        Ok(())
    });
    removed.await
}

/// Deletes this host's parts of objects that were deleted while this member was offline.
///
/// # Errors
/// A part still exists. Nothing may be created before it is gone, because a new object can have the same name or source.
pub(super) async fn delete_missed<K: ObjectKind>(ctx: &Context) -> Result<()> {
    let node = ctx.node.id();
    let noun = K::RULES.noun;
    let mut deleted = Ok(());
    for (id, delete) in ctx.db.read(|tx| missed::<K>(tx, node)).await? {
        let name = delete.object.name.clone();
        let _locked = ctx.jobs.lock([K::RULES.lock(&name)]).await;
        let remaining = ctx.db.read(|tx| missed::<K>(tx, node)).await?;
        if remaining.iter().all(|(other, _)| *other != id) {
            // Another task was faster.
            continue;
        }
        match delete.undo(ctx).await {
            Ok(()) => ctx.db.write_idempotent(|tx| deletions::remove(tx, id)).await?,
            Err(error) => {
                let text = format!("The former {noun} \"{name}\" could not be deleted yet");
                deleted = Err(error.prefix(text));
                continue;
            }
        }
        tracing::info!(name, "Removed a {noun} that was deleted while this member was offline");
    }
    deleted
}

/// Returns the recorded deletions of a member, oldest first, with their ids.
pub(super) fn missed<K: ObjectKind>(
    tx: &mut Tx<'_>,
    node: MemberId,
) -> Result<Vec<(i64, Delete<K>)>> {
    missed::of_member(tx, node)
}

/// Returns the actions that delete the cluster's objects from a member's host, also those that were deleted while it was
/// offline.
pub fn delete_actions<K: ObjectKind>(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<StoredAction>> {
    let objects = K::RULES.tables.list(tx)?;
    let existing = objects.iter().filter(|object| exists_on(object, node));
    let missed = missed::<K>(tx, node)?.into_iter().map(|(_, delete)| delete.object);
    let all = missed.chain(existing.map(|object| HostObject::of(object, node)));
    all.map(|object| StoredAction::undo(&Delete::<K>::new(object, None))).collect()
}

/// Deletes an object from this host.
#[derive(Serialize, Deserialize)]
pub struct Delete<K> {
    #[serde(flatten)]
    object: HostObject,
    /// The id of an object that does not belong to this host according to the database, because its creation was not
    /// complete, it was deleted while this member was offline, or the host had it before a join. An object of this name
    /// that now belongs to the host is kept.
    creating: Option<i64>,
    #[serde(skip)]
    of: PhantomData<K>,
}

impl<K: ObjectKind> Delete<K> {
    pub(super) fn new(object: HostObject, creating: Option<i64>) -> Self {
        Self { object, creating, of: PhantomData }
    }

    /// Returns the object that the action deletes.
    pub fn object(&self) -> &HostObject {
        &self.object
    }
}

impl<K: ObjectKind> Undo for Delete<K> {
    const NAME: &'static str = K::DELETE;

    async fn undo(self, ctx: &Context) -> Result<()> {
        if self.creating.is_none() {
            return K::delete(ctx, &self.object).await;
        }
        let current = ctx.db.read(|tx| K::RULES.tables.by_name(tx, &self.object.name)).await?;
        if current.is_some_and(|object| exists_on(&object, ctx.node.id())) {
            return Ok(());
        }
        delete_if_empty::<K>(ctx, &self.object).await
    }
}

/// Checks that an object can be deleted, and prevents further use of it.
fn begin(tx: &mut Tx<'_>, rules: &Rules, name: &str, users: &Users) -> Result<Object> {
    let object = rules.find(tx, name)?;
    users::check_unused(&format!("The {}", rules.noun), name, users)?;
    rules.tables.set_state(tx, object.id, State::Deleting)?;
    Ok(object)
}

/// Deletes the row of an object. Members that still have their part delete it when they return.
pub(super) fn end<K: ObjectKind>(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let object = K::RULES.tables.list(tx)?.into_iter().find(|object| object.id == id);
    if let Some(object) = &object {
        for part in object.parts.iter().filter(|part| exists_on(object, part.node)) {
            let delete = Delete::<K>::new(HostObject::of(object, part.node), Some(id));
            missed::record(tx, part.node, &delete)?;
        }
    }
    K::RULES.tables.delete(tx, id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::everywhere::tests::{RULES, stored};
    use crate::networks::Networks;
    use crate::pools::Pools;
    use serde_json::json;
    use shared_api::config::Map;

    #[test]
    fn recorded_actions_can_be_read_by_other_versions() {
        fn check<K: ObjectKind>(kind: &str, recorded: serde_json::Value) {
            let config = Map::from([("user.a".to_owned(), "1".to_owned())]);
            let object = HostObject { name: "one".to_owned(), kind: kind.to_owned(), config };
            let action = serde_json::to_value(Delete::<K>::new(object, Some(7))).unwrap();
            assert_eq!(action, recorded);
            let read: Delete<K> = serde_json::from_value(recorded).unwrap();
            assert_eq!((read.object.name.as_str(), read.creating), ("one", Some(7)));
        }
        let config = json!({"user.a": "1"});
        let network = json!({"name": "one", "config": config, "creating": 7});
        check::<Networks>("bridge", network);
        let pool = json!({"name": "one", "driver": "dir", "config": config, "creating": 7});
        check::<Pools>("dir", pool);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn objects_in_use_are_not_deleted() {
        let (db, _) = stored(State::Created).await;
        let try_begin = async |users: &Users| {
            let begin_result = db.write_idempotent(|tx| begin(tx, &RULES, "one", users)).await;
            begin_result.map(drop).map_err(|error| error.message)
        };
        let used = Users::from_iter([("one".to_owned(), vec!["/1.0/profiles/p".to_owned()])]);
        assert_eq!(
            try_begin(&used).await.unwrap_err(),
            "The storage pool is currently in use by /1.0/profiles/p"
        );
        assert_eq!(try_begin(&Users::new()).await, Ok(()));
        let object = db.read(|tx| RULES.find(tx, "one")).await.unwrap();
        assert_eq!(object.state, State::Deleting);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn parts_of_offline_members_are_recorded() {
        let (db, object) = stored(State::Created).await;
        let delete = db.write_idempotent(|tx| {
            RULES.tables.remove_part(tx, object.id, MemberId::new(1))?;
            end::<Pools>(tx, object.id)?;
            assert!(
                missed::<Pools>(tx, MemberId::new(1))?.is_empty()
                    && missed::<Networks>(tx, MemberId::new(2))?.is_empty()
            );
            Ok((
                missed::<Pools>(tx, MemberId::new(2))?.len(),
                delete_actions::<Pools>(tx, MemberId::new(2))?,
            ))
        });
        let (missed, actions) = delete.await.unwrap();
        // A removed server deletes them, too. It cannot read the cluster's database any more.
        let delete = actions[0].read::<Delete<Pools>>().unwrap();
        assert_eq!((missed, actions.len(), delete.creating), (1, 1, None));
        assert_eq!(
            (delete.object.name.as_str(), delete.object.config["source"].as_str()),
            ("one", "/x")
        );
    }
}
