//! Creation of objects. In a cluster, an object is first defined for each member and then created on all of them.
//! The definition is optional for types that need no member-specific keys.

use super::delete;
use super::kind::{ObjectKind, Rules};
use super::reconcile::apply_to_host;
use base::failpoint::reached;
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, Member};
use lxd_member::db::tables::objects::{New, Object, State};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Undo;
use lxd_member::peers::lookup;
use lxd_member::peers::notify::{self, Notice};
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// A requested object, validated as far as possible without the database.
#[derive(Clone, Debug)]
pub struct Requested {
    /// The name, which is valid.
    pub name: String,
    /// The driver or type, which exists.
    pub kind: String,
    /// The description.
    pub description: String,
    /// The configuration without empty values.
    pub config: Map,
    /// The member-specific keys by member, if this request also defines the object.
    pub member_config: BTreeMap<String, Map>,
}

/// The state before the creation of an object began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Before {
    /// The object did not exist.
    Nothing,
    /// The object was defined for its members.
    Announced,
}

/// Defines an object for one member, with its member-specific keys. Nothing is created yet.
pub async fn define<K: ObjectKind>(ctx: &Context, target: &str, request: K::Request) -> Result<()> {
    let requested = &K::validate(request)?;
    if !requested.member_config.is_empty() {
        return Err(Error::invalid("A request with a target cannot have \"member_config\""));
    }

    let id = new_id();
    ctx.db.write("define", |tx| define_for(tx, K::RULES, id, target, requested)).await
}

/// Creates an object on all members.
///
/// Offline members create their part when they are online again. If an online member fails, the object is in state
/// "errored", and the member repeats its part until it succeeds or the object is deleted. The object can also be created
/// again without keys. After a crash, this member completes the creation.
///
/// If the request has the keys of the members, a failure deletes the object instead.
pub async fn create<K: ObjectKind>(ctx: &Context, who: &Caller, request: K::Request) -> Result<()> {
    let name = K::name(&request).to_owned();
    run_creation::<K>(ctx, request).await?;

    K::RULES.publish(ctx, who, "created", &name);
    Ok(())
}

async fn run_creation<K: ObjectKind>(ctx: &Context, request: K::Request) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let requested = &check::<K>(request)?;
    let config = &K::complete(ctx, requested).await?;
    let description = format!("Creating {} on all members", K::RULES.noun);
    let created = ctx.jobs.run(ctx, &description, [], async |job| {
        job.undo(&EndCreation::<K> { name: requested.name.clone(), of: PhantomData }).await?;
        // An error has already ended the creation.
        Ok(create_everywhere::<K>(ctx, requested, config).await)
    });
    created.await?
}

async fn create_everywhere<K: ObjectKind>(
    ctx: &Context,
    requested: &Requested,
    config: &Map,
) -> Result<()> {
    let rules = K::RULES;
    let id = new_id();
    let node = ctx.node.id();
    let is_self_contained = !requested.member_config.is_empty();
    let begin = ctx.db.write("create", |tx| {
        if is_self_contained {
            define_for_all(tx, rules, id, requested)?;
        }
        let begun = begin(tx, rules, id, node, requested, config)?;
        let object = rules.find(tx, &requested.name)?;
        K::assign(tx, &object, &Map::new())?;
        let object = rules.find(tx, &requested.name)?;
        K::check_references(tx, &object)?;
        Ok(begun)
    });
    let (id, before) = begin.await?;
    reached("object: stored");
    let (created, is_new) = match apply_to_host::<K>(ctx, &requested.name).await {
        Ok(()) => {
            reached("object: applied");
            (apply_elsewhere::<K>(ctx, &requested.name, &requested.kind).await, false)
        }
        Err(error) => (Err(error), before == Before::Nothing),
    };
    let is_discarded = is_self_contained && created.is_err();
    if is_discarded {
        delete::discard_parts::<K>(ctx, &requested.name, id).await?;
    }

    let state = if created.is_ok() { State::Created } else { State::Errored };
    let end = ctx.db.finish_request(created, |tx| {
        if is_new || is_discarded {
            return delete::end::<K>(tx, id);
        }
        rules.tables.end_creation(tx, id, state)
    });
    end.await
}

async fn apply_elsewhere<K: ObjectKind>(ctx: &Context, name: &str, kind: &str) -> Result<()> {
    notify::members(ctx, Notice::Apply, &(K::RULES.internal_url)(name)).await?;
    K::apply_shared(ctx, kind).await
}

/// Completes a creation that a crash has interrupted, if it had begun.
#[derive(Serialize, Deserialize)]
pub struct EndCreation<K> {
    name: String,
    #[serde(skip)]
    of: PhantomData<K>,
}

impl<K: ObjectKind> Undo for EndCreation<K> {
    const NAME: &'static str = K::END_CREATION;

    async fn undo(self, ctx: &Context) -> Result<()> {
        let name = &self.name;
        let tables = K::RULES.tables;
        let found = ctx.db.read(|tx| tables.by_name(tx, name)).await?;
        let Some(Object { id, kind, state: State::Creating, .. }) = found else { return Ok(()) };
        // In this state, members wipe no devices, and report and repeat their failures.
        ctx.db.write_idempotent(|tx| tables.end_creation(tx, id, State::Errored)).await?;
        if apply_to_host::<K>(ctx, name).await.is_ok()
            && apply_elsewhere::<K>(ctx, name, &kind).await.is_ok()
        {
            ctx.db.write_idempotent(|tx| tables.end_creation(tx, id, State::Created)).await?;
        }
        Ok(())
    }
}

/// Rejects a request that is invalid regardless of the host.
pub fn check<K: ObjectKind>(request: K::Request) -> Result<Requested> {
    let requested = K::validate(request)?;
    (K::RULES.check)(&requested.name, &requested.kind, &requested.config)
        .map_err(Error::invalid)?;
    Ok(requested)
}

/// Defines a new object for each member, with the keys that the request has for it.
fn define_for_all(tx: &mut Tx<'_>, rules: &Rules, id: i64, requested: &Requested) -> Result<()> {
    if rules.tables.by_name(tx, &requested.name)?.is_some() {
        return Err(Error::conflict(format_args!("The {} already exists", rules.noun)));
    }

    let mut all = requested.member_config.clone();
    for member in hosts(tx)? {
        all.entry(member.name).or_default();
    }
    for (member, config) in all {
        define_for(tx, rules, id, &member, &Requested { config, ..requested.clone() })
            .map_err(|error| error.prefix(format_args!("Member {member}")))?;
    }
    Ok(())
}

/// Returns the members that get a part of a new object.
fn hosts(tx: &mut Tx<'_>) -> Result<Vec<Member>> {
    let mut members = members::without_witnesses(tx)?;
    members.retain(|member| member.state != members::State::Joining);
    Ok(members)
}

fn define_for(
    tx: &mut Tx<'_>,
    rules: &Rules,
    id: i64,
    target: &str,
    requested: &Requested,
) -> Result<()> {
    let member = lookup::target(tx, target)?;
    if let Some(key) =
        requested.config.keys().find(|key| !(rules.is_member_specific)(&requested.kind, key))
    {
        let text = format!("Config key \"{key}\" may not be used as member-specific key");
        return Err(Error::invalid(text));
    }
    (rules.check)(&requested.name, &requested.kind, &requested.config).map_err(Error::invalid)?;
    let object = rules.tables.by_name(tx, &requested.name)?;
    match &object {
        None => rules.tables.insert(tx, &new(id, requested))?,
        Some(object) => {
            if object.state != State::Pending {
                let text = format!("{} is not in pending state", rules.capital_noun());
                return Err(Error::invalid(text));
            }
            same_kind(rules, object, requested)?;
            if object.part(member.id).is_some() {
                return Err(Error::invalid(format_args!("{} \"{target}\"", rules.defined)));
            }
        }
    }
    let id = object.map_or(id, |object| object.id);
    rules.tables.set_part(tx, id, member.id, State::Pending)?;
    rules.tables.set_config(tx, id, member.id, &requested.config)
}

/// Stores the shared keys of an object, which is pending until its creation ends, and returns its id.
///
/// `node` is the id of this member. `config` is stored instead of the requested keys, because it also contains
/// defaults.
fn begin(
    tx: &mut Tx<'_>,
    rules: &Rules,
    id: i64,
    node: MemberId,
    requested: &Requested,
    config: &Map,
) -> Result<(i64, Before)> {
    let members = hosts(tx)?;
    let Some(object) = rules.tables.by_name(tx, &requested.name)? else {
        if members.len() > 1 && (rules.needs_definition)(&requested.kind) {
            return Err(Error::invalid(format_args!(
                "{} not pending on any node (use --target <node> first)",
                rules.short
            )));
        }
        if members.len() > 1 {
            rules.only_shared(&requested.kind, config)?;
        }
        let (own, shared) = rules.split(&requested.kind, config);
        rules.tables.insert(tx, &new(id, requested))?;
        rules.tables.set_config(tx, id, MemberId::NONE, &shared)?;
        for member in &members {
            rules.tables.set_part(tx, id, member.id, State::Pending)?;
        }
        rules.tables.set_config(tx, id, node, &own)?;
        rules.tables.set_state(tx, id, State::Creating)?;
        return Ok((id, Before::Nothing));
    };
    check_announced(rules, &object, &members, requested)?;
    // A repetition keeps the values that it omits.
    let is_first = object.state == State::Pending;
    if is_first || !requested.config.is_empty() {
        rules.tables.set_config(tx, object.id, MemberId::NONE, config)?;
    }
    if is_first || !requested.description.is_empty() {
        rules.tables.set_description(tx, object.id, &requested.description)?;
    }
    rules.tables.set_state(tx, object.id, State::Creating)?;
    Ok((object.id, Before::Announced))
}

/// Returns an error unless an existing object can be created as requested.
fn check_announced(
    rules: &Rules,
    object: &Object,
    members: &[Member],
    requested: &Requested,
) -> Result<()> {
    if object.state == State::Created {
        let (kind, text) = rules.exists;
        return Err(match members {
            [_] => Error::new(kind, text),
            _ => Error::conflict(format_args!("The {} is already created", rules.noun)),
        });
    }
    rules.require_not_deleting(object)?;
    same_kind(rules, object, requested)?;
    let missing: Vec<&str> = members
        .iter()
        .filter(|member| object.part(member.id).is_none())
        .map(|member| member.name.as_str())
        .collect();
    if !missing.is_empty() {
        let short = rules.short;
        let missing = missing.join(", ");
        return Err(Error::invalid(format_args!("{short} not defined on nodes: {missing}")));
    }
    rules.only_shared(&requested.kind, &requested.config)?;
    if !object.state.is_pending() && !requested.config.is_empty() {
        return Err(Error::invalid(format_args!(
            "{} already partially created. Please do not specify any global config when re-running create",
            rules.capital_noun()
        )));
    }
    Ok(())
}

fn same_kind(rules: &Rules, object: &Object, requested: &Requested) -> Result<()> {
    if object.kind == requested.kind {
        return Ok(());
    }
    let text = format!("{} already exists with a different {}", rules.capital_noun(), rules.kind);
    Err(Error::invalid(text))
}

fn new(id: i64, requested: &Requested) -> New<'_> {
    New { id, name: &requested.name, description: &requested.description, kind: &requested.kind }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::everywhere::tests::{RULES, map, members};
    use lxd_member::db::testing;
    use lxd_member::error::Kind;

    fn requested(config: &[(&str, &str)]) -> Requested {
        Requested {
            name: "one".to_owned(),
            kind: "dir".to_owned(),
            description: "text".to_owned(),
            config: map(config),
            member_config: BTreeMap::new(),
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_single_member_needs_no_definition() {
        let db = testing::database().await;
        let requested = &requested(&[("source", "/x"), ("user.a", "1")]);
        let begin_result = db
            .write_idempotent(|tx| {
                begin(tx, &RULES, 7, MemberId::new(1), requested, &requested.config)
            })
            .await;
        assert_eq!(begin_result.unwrap(), (7, Before::Nothing));
        let object = db.read(|tx| RULES.find(tx, "one")).await.unwrap();
        assert_eq!((object.state, &object.config), (State::Creating, &map(&[("user.a", "1")])));
        assert_eq!(object.parts[0].config, map(&[("source", "/x")]));

        db.write_idempotent(|tx| RULES.tables.set_state(tx, 7, State::Created)).await.unwrap();
        let again = db
            .write_idempotent(|tx| {
                begin(tx, &RULES, 8, MemberId::new(1), requested, &requested.config)
            })
            .await;
        let error = again.unwrap_err();
        assert_eq!((error.kind, error.message.as_str()), (Kind::Conflict, "It exists"));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn objects_are_defined_for_each_member_of_a_cluster() {
        let db = members(2).await;
        let own = &requested(&[("source", "/x")]);
        let shared = &requested(&[("user.a", "1")]);
        let begin = async |requested: &Requested| {
            let begin_result = db.write_idempotent(|tx| {
                begin(tx, &RULES, 7, MemberId::new(1), requested, &requested.config)
            });
            begin_result.await.map_err(|error| error.message)
        };
        let define = async |target: &str, requested: &Requested| {
            let defined =
                db.write_idempotent(|tx| define_for(tx, &RULES, 7, target, requested)).await;
            defined.map_err(|error| error.message)
        };
        let error = |text: &str| Err(text.to_owned());
        assert_eq!(
            begin(shared).await.map(drop),
            error("Pool not pending on any node (use --target <node> first)")
        );
        assert_eq!(define("n1", own).await, Ok(()));
        assert_eq!(define("n1", own).await, error("Defined on \"n1\""));
        assert_eq!(define("nope", own).await, error("Cluster member not found"));
        assert_eq!(
            define("n2", shared).await,
            error("Config key \"user.a\" may not be used as member-specific key")
        );
        let other = &Requested { kind: "zfs".to_owned(), ..own.clone() };
        let text = "Storage pool already exists with a different driver";
        assert_eq!(define("n2", other).await, error(text));
        assert_eq!(begin(shared).await.map(drop), error("Pool not defined on nodes: n2"));
        assert_eq!(define("n2", own).await, Ok(()));
        assert_eq!(
            begin(own).await.map(drop),
            error("Config key \"source\" is cluster member specific")
        );
        assert_eq!(begin(shared).await, Ok((7, Before::Announced)));

        assert_eq!(begin(&requested(&[])).await, Ok((7, Before::Announced)));
        db.write_idempotent(|tx| RULES.tables.set_state(tx, 7, State::Deleting)).await.unwrap();
        db.write_idempotent(|tx| RULES.tables.end_creation(tx, 7, State::Created)).await.unwrap();
        assert_eq!(begin(shared).await.map(drop), error("The storage pool is being deleted"));

        db.write_idempotent(|tx| RULES.tables.set_state(tx, 7, State::Errored)).await.unwrap();
        assert!(begin(shared).await.unwrap_err().contains("partially created"));
        assert_eq!(begin(&requested(&[])).await, Ok((7, Before::Announced)));
        let object = db.read(|tx| RULES.find(tx, "one")).await.unwrap();
        assert_eq!(object.config, map(&[("user.a", "1")]));

        db.write_idempotent(|tx| RULES.tables.set_state(tx, 7, State::Created)).await.unwrap();
        assert_eq!(begin(shared).await.map(drop), error("The storage pool is already created"));
        assert_eq!(define("n2", own).await, error("Storage pool is not in pending state"));
    }
}
