//! Objects as clients see them.

use super::kind::{ObjectKind, Rules};
use crate::model::member;
use crate::model::problems::unavailable;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{Object, State};
use lxd_member::db::tables::scope::Scope;
use lxd_member::db::tables::warnings;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use shared_api::config::Map;

/// Returns the objects of the default project sorted by name, followed by the unmanaged objects of this host.
pub async fn list<K: ObjectKind>(ctx: &Context) -> Result<Vec<K::Shown>> {
    list_in::<K>(ctx, &Scope::default()).await
}

/// Returns the objects of a scope. Only the default project has the unmanaged objects of this host.
pub async fn list_in<K: ObjectKind>(ctx: &Context, scope: &Scope) -> Result<Vec<K::Shown>> {
    let view = View::of(ctx);
    let read = ctx.db.read(|tx| {
        let mut objects = K::RULES.tables.list(tx)?;
        objects.retain(|object| scope.contains(&object.name));
        mark_unavailable(tx, K::RULES, &mut objects)?;
        Ok((objects, K::RULES.users(tx)?))
    });
    let (objects, users) = read.await?;
    let is_unmanaged =
        |name: &str| scope.is_default() && objects.iter().all(|object| object.name != name);
    let unmanaged = K::unmanaged(&users, is_unmanaged).await?;
    let managed = objects.into_iter().map(|object| K::show(object, &users, view));
    Ok(managed.chain(unmanaged).collect())
}

/// Returns one object, or with `target` its state on that member.
pub async fn get<K: ObjectKind>(
    ctx: &Context,
    name: &str,
    target: Option<&str>,
) -> Result<K::Shown> {
    let view = View::of(ctx);
    let read = ctx.db.read(|tx| {
        let view = view.or_target(tx, target)?;
        let users = K::RULES.users(tx)?;
        let mut object = K::RULES.tables.by_name(tx, name)?;
        mark_unavailable(tx, K::RULES, object.as_mut_slice())?;
        Ok((object.map(|object| K::show(object, &users, view)), users))
    });
    let (managed, users) = read.await?;
    if let Some(managed) = managed {
        return Ok(managed);
    }
    let unmanaged = K::unmanaged(&users, |other| other == name).await?.pop();
    let noun = K::RULES.capital_noun();
    unmanaged.ok_or_else(|| Error::not_found(format_args!("{noun} not found")))
}

/// Marks the parts that their members cannot use.
fn mark_unavailable(tx: &mut Tx<'_>, rules: &Rules, objects: &mut [Object]) -> Result<()> {
    for node in warnings::reporters(tx, unavailable(rules.url))? {
        let urls = warnings::unresolved(tx, node, unavailable(rules.url))?;
        let reported = objects.iter_mut().filter(|object| {
            object.state == State::Created && urls.contains(&rules.url_of(&object.name))
        });
        for part in reported.flat_map(|object| &mut object.parts) {
            if part.node == node && part.state == State::Created {
                part.state = State::Unavailable;
            }
        }
    }
    Ok(())
}

/// The part of an object that is shown or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// The shared keys, and the overall status.
    Cluster,
    /// The effective keys on one member, and the status there.
    Member(MemberId),
}

impl View {
    /// Returns the view for requests without `target`. On a standalone server, it is the view of its only member.
    pub fn of(ctx: &Context) -> Self {
        if member::is_clustered(ctx) { Self::Cluster } else { Self::Member(ctx.node.id()) }
    }

    /// Returns the view of the member that a request names, or this one by default.
    pub fn or_target(self, tx: &mut Tx<'_>, target: Option<&str>) -> Result<Self> {
        match target {
            Some(target) => Ok(Self::Member(lookup::target(tx, target)?.id)),
            None => Ok(self),
        }
    }

    /// Returns the keys to show, and LXD's name for the status.
    pub fn show(self, object: &Object) -> (Map, String) {
        let (config, state) = match self {
            Self::Cluster => (object.config.clone(), Some(object.state)),
            Self::Member(node) => {
                (object.config_on(node), object.part(node).map(|part| part.state))
            }
        };
        let status = match state {
            Some(State::Pending | State::Creating) => "Pending",
            Some(State::Created) => "Created",
            Some(State::Errored | State::Deleting) => "Errored",
            Some(State::Unavailable) => "Unavailable",
            None => "Unknown",
        };
        (config, status.to_owned())
    }
}
