//! The differences between the kinds of objects: rules for the database, and functions for the host.

use super::create::Requested;
use super::update::Update;
use super::view::View;
use crate::model::projects;
use crate::model::users::{self, Users};
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{Object, State, Tables};
use lxd_member::db::tables::references::Reference;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::{self, Job};
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use shared_api::config::network::DEFAULT_TYPE;
use std::future::{Future, ready};

/// A kind of object that every member has. All kinds share the use cases of this folder.
pub trait ObjectKind: Send + Sync + 'static {
    /// The rules for the database.
    const RULES: &'static Rules;
    /// The name of the undo action that deletes an object from a host. It must never change.
    const DELETE: &'static str;
    /// The name of the action that completes an interrupted creation. It must never change.
    const END_CREATION: &'static str;
    /// Whether hosts start running objects again after any change. Otherwise they only apply changed keys.
    const REPAIRS: bool;
    /// Whether the parts of different members can share resources. One member then deletes its part after the others.
    const SHARES: bool;
    /// Whether objects contain data of users, so that members run [`Self::require_empty`] before a deletion.
    const HOLDS_DATA: bool = false;
    /// A request to create an object.
    type Request;
    /// An object as clients see it.
    type Shown: Send + 'static;
    /// The results of queries that the starts of several objects share. Each start fills in those that it needs.
    type Lookups: Default + Send + Sync;

    /// Returns the name of the object that a request creates.
    fn name(request: &Self::Request) -> &str;

    /// Validates a request, except for its configuration keys.
    fn validate(request: Self::Request) -> Result<Requested>;

    /// Returns an object as clients see it.
    fn show(object: Object, users: &Users, view: View) -> Self::Shown;

    /// Creates an object on this host with the keys from [`Self::plan`].
    fn create(ctx: &Context, object: &HostObject) -> impl Future<Output = Result<()>> + Send;

    /// Starts an existing object, or applies its keys if it is running.
    fn start(
        ctx: &Context,
        object: &HostObject,
        lookups: &Self::Lookups,
    ) -> impl Future<Output = Result<()>> + Send;

    /// Returns a number that changes whenever objects need another start for a reason outside of the database.
    fn disturbances(_: &Context) -> impl Future<Output = u64> + Send {
        ready(0)
    }

    /// Starts objects in common steps when the daemon starts or the members change. [`Self::start`] follows for each, and
    /// reports failures.
    fn start_together(_: &Context) -> impl Future<Output = ()> + Send {
        ready(())
    }

    /// Deletes an object from this host. Missing parts are ignored.
    fn delete(ctx: &Context, object: &HostObject) -> impl Future<Output = Result<()>> + Send;

    /// Applies the state of this host that follows from the database, after that has recorded the creation or deletion of
    /// the object with this name here.
    fn follow_record(_: &Context, _name: &str) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    /// Removes incomplete data of a crash from an object after it was started. Failures are logged.
    fn clean(_: &Context, _: &HostObject) -> impl Future<Output = ()> + Send {
        ready(())
    }

    /// Returns the keys with which an object is created on this host, or an error if there is a conflict. Changes
    /// nothing.
    fn plan(_: &Context, object: &HostObject) -> impl Future<Output = Result<Map>> + Send {
        ready(Ok(object.config.clone()))
    }

    /// Returns an error if an object of this host contains data that the database does not list.
    fn require_empty(_: &Context, _: &HostObject) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    /// Completes the keys of a new object, once for all members.
    fn complete(_: &Context, new: &Requested) -> impl Future<Output = Result<Map>> + Send {
        ready(Ok(new.config.clone()))
    }

    /// Replaces values such as `auto` in an update of the object with this name with concrete ones.
    fn choose(_: &Context, _: &str, update: Update) -> impl Future<Output = Result<Update>> + Send {
        ready(Ok(update))
    }

    /// Returns whether hosts have to apply an update.
    fn concerns_hosts(_before: &Object, _after: &Object) -> bool {
        true
    }

    /// Rejects changes to keys that are fixed when the object is created.
    fn check_update(_before: &Object, _after: &Object) -> Result<()> {
        Ok(())
    }

    /// Stores the keys of a new or changed object that depend on other objects. `former` are its previous shared keys.
    fn assign(_: &mut Tx<'_>, _: &Object, _former: &Map) -> Result<()> {
        Ok(())
    }

    /// Applies a created, changed or deleted object of this driver or type to a service that all members share. Only the
    /// member that serves the request calls this.
    fn apply_shared(_: &Context, _kind: &str) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    /// Checks a new or changed object against other objects in the database.
    fn check_references(_: &mut Tx<'_>, _: &Object) -> Result<()> {
        Ok(())
    }

    /// Applies a deletion to the objects that name this one without being its users. They may reject it.
    fn release_name(_: &mut Tx<'_>, _: &Object) -> Result<()> {
        Ok(())
    }

    /// Returns the unmanaged objects of this host whose names are requested.
    fn unmanaged(
        _users: &Users,
        _is_requested: impl Fn(&str) -> bool + Send,
    ) -> impl Future<Output = Result<Vec<Self::Shown>>> + Send {
        ready(Ok(Vec::new()))
    }

    /// Checks that a joining host can reuse its existing object for the cluster's one, `new`. `own` are the
    /// member-specific keys that were chosen for it. Returns the keys to store.
    fn check_existing(_existing: &HostObject, _new: &HostObject, own: Map) -> Result<Map> {
        Ok(own)
    }

    /// Returns an error if a joining host cannot apply the cluster's keys to its existing object. Changes nothing.
    fn check_take_over(_new: &HostObject) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    /// Applies the cluster's keys to an existing object of a joining host.
    fn take_over(
        _: &Context,
        _: &mut Job,
        _existing: HostObject,
        _new: &HostObject,
    ) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }
}

/// An object on one host. Undo actions record it in this form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostObject {
    /// The name of the object.
    pub name: String,
    /// The driver of a pool, or the type of a network. The default type is not recorded.
    #[serde(rename = "driver", alias = "type", default, skip_serializing_if = "is_default")]
    pub kind: String,
    /// The shared and the member-specific keys.
    pub config: Map,
}

impl HostObject {
    /// Returns a member's part of an object.
    pub fn of(object: &Object, node: MemberId) -> Self {
        let config = object.config_on(node);
        Self { name: object.name.clone(), kind: object.kind.clone(), config }
    }
}

fn is_default(kind: &str) -> bool {
    kind == DEFAULT_TYPE
}

/// The rules of one kind of object, and LXD's terms for it.
pub struct Rules {
    /// The tables in which objects of this kind are stored.
    pub tables: &'static Tables,
    /// Returns the references to objects of this kind.
    pub references: fn(&mut Tx<'_>) -> Result<Vec<Reference>>,
    /// The URL of the collection.
    pub url: &'static str,
    /// Returns the internal URL of an object.
    pub internal_url: fn(&str) -> String,
    /// Returns the percent-encoded URL that names an object in lifecycle events.
    pub event_source: fn(&str) -> String,
    /// Returns whether a key is member-specific, by the driver or type and the key.
    pub is_member_specific: fn(&str, &str) -> bool,
    /// Returns whether an object with this driver or type has to be defined for each member before it is created.
    pub needs_definition: fn(&str) -> bool,
    /// Validates the keys of an object by its name and its driver or type.
    pub check: fn(&str, &str, &Map) -> Result<(), String>,
    /// The noun in messages, such as `storage pool`.
    pub noun: &'static str,
    /// The short noun, such as `Pool`.
    pub short: &'static str,
    /// The name of the field with the kind, such as `driver`.
    pub kind: &'static str,
    /// The error for an object that does not exist.
    pub missing: &'static str,
    /// The error for a name that is in use on a standalone server.
    pub exists: (Kind, &'static str),
    /// The error for an object that is already defined on a member, whose name is appended.
    pub defined: &'static str,
}

impl Rules {
    /// Returns the object with this name.
    pub fn find(&self, tx: &mut Tx<'_>, name: &str) -> Result<Object> {
        let object = self.tables.by_name(tx, name)?;
        object.ok_or_else(|| Error::not_found(self.missing))
    }

    /// Returns the URLs of the users of each object.
    pub fn users(&self, tx: &mut Tx<'_>) -> Result<Users> {
        Ok(users::users((self.references)(tx)?))
    }

    /// Returns the URL by which warnings refer to an object.
    pub fn url_of(&self, name: &str) -> String {
        projects::url(format!("{}/{}", self.url, name_of(name)), Scope::of_key(name).project())
    }

    /// Publishes the lifecycle event of an object. `verb` is the end of its action, such as `created`.
    pub(crate) fn publish(&self, ctx: &Context, who: &Caller, verb: &str, name: &str) {
        let action = format!("{}-{verb}", self.entity());
        let source = (self.event_source)(name);
        ctx.events.lifecycle_in(Scope::of_key(name).project(), &action, source, who, None);
    }

    /// Returns the lock for jobs that change this host's part of an object.
    pub fn lock(&self, name: &str) -> jobs::Object {
        jobs::Object::named(self.noun, name)
    }

    /// Splits a configuration into member-specific and shared keys.
    pub fn split(&self, kind: &str, config: &Map) -> (Map, Map) {
        config.clone().into_iter().partition(|(key, _)| (self.is_member_specific)(kind, key))
    }

    /// Returns an error if the deletion of an object has begun.
    pub(super) fn require_not_deleting(&self, object: &Object) -> Result<()> {
        if object.state == State::Deleting {
            return Err(Error::conflict(format_args!("The {} is being deleted", self.noun)));
        }
        Ok(())
    }

    /// Rejects member-specific keys.
    pub(super) fn only_shared(&self, kind: &str, config: &Map) -> Result<()> {
        match config.keys().find(|key| (self.is_member_specific)(kind, key)) {
            Some(key) => {
                Err(Error::invalid(format_args!("Config key \"{key}\" is cluster member specific")))
            }
            None => Ok(()),
        }
    }

    /// Returns the noun with an upper-case first letter.
    pub(super) fn capital_noun(&self) -> String {
        let (first, rest) = self.noun.split_at(1);
        format!("{}{rest}", first.to_uppercase())
    }
}

/// Returns whether an object exists on a member.
pub(crate) fn exists_on(object: &Object, node: MemberId) -> bool {
    object.part(node).is_some_and(|part| part.state == State::Created)
}
