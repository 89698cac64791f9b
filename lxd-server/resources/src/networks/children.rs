//! The objects that belong to a network: forwards, load balancers and peers. Use cases take the key of the network.

use crate::model::edit::Edit;
use crate::model::projects;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::error::Result;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An object of a network, as clients see it. Requests change it with [`create`], [`update`] and [`delete`].
pub trait Child: Serialize + Sized + Send + 'static {
    /// The name of this kind of object in lifecycle events.
    const ENTITY: &'static str;
    /// A request to create an object.
    type Post: DeserializeOwned + Send;
    /// The writable part of an object.
    type Put: DeserializeOwned + Send;
    /// A change of some fields.
    type Patch: DeserializeOwned + Send;

    /// Returns the path of an object in the network with this name.
    fn path(network: &str, name: &str) -> String;

    /// Returns the name or listen address that identifies the object in its network.
    fn name(&self) -> &str;

    /// Returns the objects of a network.
    fn list(ctx: &Context, network: &str) -> impl Future<Output = Result<Vec<Self>>> + Send;

    /// Returns an object.
    fn get(ctx: &Context, place: Place<'_>) -> impl Future<Output = Result<Self>> + Send;

    /// Stores and applies a new object, and returns its name.
    fn add(
        ctx: &Context,
        network: &str,
        target: Option<&str>,
        request: Self::Post,
    ) -> impl Future<Output = Result<String>> + Send;

    /// Stores and applies a change.
    fn change(
        ctx: &Context,
        place: Place<'_>,
        unchanged: impl Fn(&Self) -> Result<()> + Send + Sync,
        edit: Edit<Self::Put, Self::Patch>,
    ) -> impl Future<Output = Result<()>> + Send;

    /// Removes an object from the database and from the network.
    fn remove(ctx: &Context, place: Place<'_>) -> impl Future<Output = Result<()>> + Send;
}

/// The object that a request names.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// The key of the network.
    pub network: &'a str,
    /// The name of a peer, or a listen address.
    pub name: &'a str,
    /// The name of the member. Only needed if several have a forward for this address.
    pub target: Option<&'a str>,
}

/// Creates an object, and returns its URL.
pub async fn create<C: Child>(
    ctx: &Context,
    who: &Caller,
    network: &str,
    target: Option<&str>,
    request: C::Post,
) -> Result<String> {
    let name = &C::add(ctx, network, target, request).await?;
    publish::<C>(ctx, who, "created", Place { network, name, target });
    Ok(url::<C>(network, name))
}

/// Changes an object. `unchanged` fails if the client has seen another version.
pub async fn update<C: Child>(
    ctx: &Context,
    who: &Caller,
    place: Place<'_>,
    unchanged: impl Fn(&C) -> Result<()> + Send + Sync,
    edit: Edit<C::Put, C::Patch>,
) -> Result<()> {
    C::change(ctx, place, unchanged, edit).await?;
    publish::<C>(ctx, who, "updated", place);
    Ok(())
}

/// Deletes an object.
pub async fn delete<C: Child>(ctx: &Context, who: &Caller, place: Place<'_>) -> Result<()> {
    C::remove(ctx, place).await?;
    publish::<C>(ctx, who, "deleted", place);
    Ok(())
}

/// Returns the URL of an object.
pub fn url<C: Child>(network: &str, name: &str) -> String {
    projects::url(C::path(name_of(network), name), Scope::of_key(network).project())
}

fn publish<C: Child>(ctx: &Context, who: &Caller, verb: &str, place: Place<'_>) {
    let action = format!("{}-{verb}", C::ENTITY);
    let source = url::<C>(place.network, place.name);
    ctx.events.lifecycle_in(Scope::of_key(place.network).project(), &action, source, who, None);
}
