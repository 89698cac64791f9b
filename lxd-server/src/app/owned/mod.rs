//! Objects that exist on a single member, their owner. Other members forward requests for such an object to it.
//! `http/forward.rs` contains the paths and finds the owner with the functions in this module, one for each kind of
//! object.

mod placement;

pub use placement::{Candidate, Candidates, place_instance};

use crate::access::Caller;
use crate::app::model::policy::Policy;
use crate::app::model::projects::Place;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::instances;
use crate::error::{Kind, Result};
use crate::operations;
use crate::peers::lookup::{self, OtherMember};
use shared_api::operations::Operation;
use uuid::Uuid;

/// Returns the member that runs an operation, or `None` if it is this one or no longer exists.
pub async fn operation_owner(ctx: &Context, id: Uuid) -> Result<Option<OtherMember>> {
    match operations::id::node(id) {
        // An operation that started before this server joined has another node id, but still runs here.
        Some(node) if node != ctx.node.id() && ctx.operations.get(id).is_err() => {
            lookup::by_id(ctx, node).await
        }
        _ => Ok(None),
    }
}

/// Returns an operation of this member, unless the caller may not see it.
pub fn visible_operation(ctx: &Context, id: Uuid, caller: &Caller) -> Option<Operation> {
    let project = ctx.operations.project(id);
    let is_visible = project.map_or(caller.is_admin(), |project| caller.may_use(&project));
    ctx.operations.get(id).ok().filter(|_| is_visible)
}

/// Returns whether there is an instance with this name.
pub async fn instance_exists(ctx: &Context, project: &str, name: &str) -> Result<bool> {
    Ok(ctx.db.read(|tx| instances::owner(tx, project, name)).await?.is_some())
}

/// Returns the member that runs an instance, or `None` if it is this one or the instance does not exist.
pub async fn instance_owner(
    ctx: &Context,
    project: &str,
    name: &str,
) -> Result<Option<OtherMember>> {
    other_owner(ctx, |tx| instances::owner(tx, project, name)).await
}

/// Returns the member for a copy of an instance, or `None` if it is this one. It is the owner of the original, unless the
/// project of the copy may not use that member.
pub async fn place_copy(
    ctx: &Context,
    copy: Place<'_>,
    project: &str,
    name: &str,
) -> Result<Option<OtherMember>> {
    let owner = instance_owner(ctx, project, name).await?;
    let node = owner.as_ref().map_or(ctx.node.id(), |owner| owner.id);
    let checked =
        ctx.db.read_local(|tx| Policy::of(tx, copy.who, copy.project)?.check_member(tx, node));
    match checked.await {
        Err(error) if error.kind == Kind::Forbidden => place_instance(ctx, copy, None).await,
        checked => checked.map(|()| owner),
    }
}

pub(in crate::app) async fn other_owner(
    ctx: &Context,
    find: impl Fn(&mut Tx<'_>) -> Result<Option<u64>> + Send + Sync,
) -> Result<Option<OtherMember>> {
    let node = match ctx.db.read_local(&find).await? {
        Some(node) => Some(node),
        // Another member may have just created it.
        None => match ctx.db.read(&find).await {
            Err(error) if error.kind == Kind::Unavailable => None,
            found => found?,
        },
    };
    match node.filter(|node| *node != ctx.node.id()) {
        Some(node) => lookup::by_id(ctx, node).await,
        None => Ok(None),
    }
}
