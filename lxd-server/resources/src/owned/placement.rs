//! Chooses the members for new instances and for those that leave their member.

use super::candidates::Needs;
use super::reservations::{self, Reservation, Wanted};
use crate::model::policy::Policy;
use crate::model::projects::Place;
use lxd_member::access::{Action, Entity};
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use shared_api::architecture;
use shared_api::instances::InstancesPost;

/// The member for a new instance.
#[derive(Default)]
pub struct Placement {
    /// `None` if it is this one.
    pub member: Option<OtherMember>,
    /// Present if the member was chosen automatically.
    pub reservation: Option<Reservation>,
}

impl From<Option<OtherMember>> for Placement {
    fn from(member: Option<OtherMember>) -> Self {
        Self { member, reservation: None }
    }
}

/// Chooses the member that serves a request for a new instance.
///
/// The owner of an existing copy refreshes it. A new copy stays with its original, unless the request has a `target`, the
/// copy has a placement group, or the project of the copy may not use that member.
pub async fn place_request(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
    request: &InstancesPost,
    needs: &Needs,
) -> Result<Placement> {
    let wanted = Wanted { project: place.project, name: &request.name, needs };
    match predetermined(ctx, place, target, request, needs).await? {
        Some(placement) => Ok(placement),
        None => choose(ctx, place, target, &wanted).await,
    }
}

/// Chooses the member to which an instance moves. `target` is a member or a group (`@group`). Returns `None` if it is
/// this one.
///
/// # Errors
/// Forbidden if the restrictions of the project do not allow the target.
pub async fn place_instance(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
    needs: &Needs,
) -> Result<Option<OtherMember>> {
    let all = ctx.db.read_local(members::list).await?;
    if let Some(named) = all.iter().find(|member| Some(member.name.as_str()) == target)
        && !needs.architectures.iter().all(|guest| architecture::runs(named.architecture, *guest))
    {
        return Err(Error::invalid("Requested architecture isn't supported by this host"));
    }
    let wanted = Wanted { project: place.project, name: "", needs };
    Ok(choose(ctx, place, target, &wanted).await?.member)
}

/// Returns the member for a copy or a refresh, unless one has to be chosen.
async fn predetermined(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
    request: &InstancesPost,
    needs: &Needs,
) -> Result<Option<Placement>> {
    let InstancesPost { name, source, .. } = request;
    if source.refresh
        && ctx.db.read(|tx| instances::owner(tx, place.project, name)).await?.is_some()
    {
        return Ok(Some(super::instance_owner(ctx, place.project, name).await?.into()));
    }
    if source.kind != "copy" || target.is_some() || needs.group.is_some() {
        return Ok(None);
    }
    let Some((project, original)) = super::source(place, &source.project, &source.source) else {
        return Ok(Some(Placement::default()));
    };
    let owner = super::instance_owner(ctx, project, original).await?;
    let node = owner.as_ref().map_or(ctx.node.id(), |owner| owner.id);
    let checked =
        ctx.db.read_local(|tx| Policy::of(tx, place.who, place.project)?.check_member(tx, node));
    match checked.await {
        Err(error) if error.kind == Kind::Forbidden => Ok(None),
        checked => checked.map(|()| Some(owner.into())),
    }
}

/// Finds the member that `target` names, or chooses one in the whole cluster or in a group.
async fn choose(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
    wanted: &Wanted<'_>,
) -> Result<Placement> {
    if !ctx.node.is_clustered() {
        return match target {
            Some(_) => Err(Error::invalid("Target only allowed when clustered")),
            None => Ok(Placement::default()),
        };
    }
    let policy = ctx.db.read(|tx| Policy::of(tx, place.who, place.project)).await?;
    if target.is_some()
        && !place.who.may(Action::OverrideTarget, Entity::Server)
        && !policy.allows(|rules| rules.allows_target())
    {
        return Err(Error::forbidden("This project doesn't allow cluster member targeting"));
    }
    let group = target.and_then(|target| target.strip_prefix('@'));
    if group.is_some_and(|group| !policy.allows(|rules| rules.allows_group(group))) {
        return Err(Error::forbidden("Project isn't allowed to use this cluster group"));
    }
    if let (Some(target), None) = (target, group) {
        let all = ctx.db.read_local(members::list).await?;
        if let Some(member) = all.iter().find(|member| member.name == target) {
            policy.check(|rules| rules.check_member(&member.groups))?;
            if member.state == State::Evacuated {
                return Err(Error::invalid("Cluster member is evacuated"));
            }
        }
        return lookup::by_target(ctx, target).await.map(Placement::from);
    }
    let (chosen, reservation) = reservations::reserve(ctx, wanted, &policy, group).await?;
    let is_other = chosen.id != ctx.node.id();
    let member = if is_other { Some(lookup::existing(ctx, chosen.id).await?) } else { None };
    Ok(Placement { member, reservation: Some(reservation) })
}
