//! Chooses the members for new instances and for those that leave their member.

use crate::app::model::policy::Policy;
use crate::app::model::projects::Place;
use crate::context::Context;
use crate::db::tables::instances;
use crate::db::tables::members::{self, Member, State};
use crate::error::{Error, Kind, Result};
use crate::peers::lookup::{self, OtherMember};
use shared_api::instances::InstancesPost;

/// The members that accept instances.
#[derive(Clone, Debug)]
pub struct Candidates(Vec<Candidate>);

/// A member that accepts instances.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// Its node id.
    pub id: u64,
    pub name: String,
    /// LXD's id of the architecture.
    pub architecture: i64,
    /// The names of its cluster groups.
    groups: Vec<String>,
    /// The number of its instances.
    instances: i64,
    /// Whether it is another member than this one.
    is_other: bool,
}

impl Candidate {
    /// Returns whether the restrictions of a project allow its instances on this member.
    pub fn is_allowed(&self, policy: &Policy) -> bool {
        policy.allows(|rules| rules.check_member(&self.groups).is_ok())
    }
}

impl Candidates {
    /// Returns the online members that accept instances for which no member was chosen, in the whole cluster or in a group.
    pub async fn find(ctx: &Context, group: Option<&str>) -> Result<Self> {
        let (mut online, own) = (lookup::answering(ctx).await?, ctx.node.id());
        let peers = ctx.db.replica().status().peers;
        online.retain(|other| peers.get(&other.id).is_none_or(|peer| peer.problem.is_none()));
        let read =
            ctx.db.read_local(|tx| Ok((instances::counts(tx)?, members::without_witnesses(tx)?)));
        let (counts, all) = read.await?;
        let accepts = |member: &Member| {
            let is_online = member.id == own || online.iter().any(|other| other.id == member.id);
            let is_wanted =
                group.is_none_or(|group| member.groups.iter().any(|name| name == group));
            let scheduling = member.config.get("scheduler.instance").map_or("all", String::as_str);
            is_online
                && is_wanted
                && member.state == State::Member
                && (scheduling == "all" || scheduling == "group" && group.is_some())
        };
        let candidate = |member: Member| Candidate {
            instances: counts
                .iter()
                .find(|(id, _)| *id == member.id)
                .map_or(0, |(_, count)| *count),
            is_other: member.id != own,
            id: member.id,
            name: member.name,
            groups: member.groups,
            architecture: member.architecture,
        };
        Ok(Self(all.into_iter().filter(accepts).map(candidate).collect()))
    }

    /// Chooses the member with the fewest instances among those that suit, and counts one more for it.
    pub fn choose(&mut self, mut suits: impl FnMut(&Candidate) -> bool) -> Result<Candidate> {
        let suitable = self.0.iter_mut().filter(|one| suits(one));
        // If several members are equally suitable, this one is preferred, because it needs no forwarding.
        let best = suitable.min_by_key(|one| (one.instances, one.is_other, one.id));
        let best =
            best.ok_or_else(|| Error::invalid("No suitable cluster member could be found"))?;
        best.instances += 1;
        Ok(best.clone())
    }
}

/// Chooses the member that serves a request for a new instance. Returns `None` if it is this one.
///
/// The owner of an existing copy refreshes it. A new copy stays with its original, unless the request has a `target` or
/// the project of the copy may not use that member.
pub async fn place_request(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
    request: &InstancesPost,
) -> Result<Option<OtherMember>> {
    let InstancesPost { name, source, .. } = request;
    if source.refresh
        && ctx.db.read(|tx| instances::owner(tx, place.project, name)).await?.is_some()
    {
        return super::instance_owner(ctx, place.project, name).await;
    }
    if source.kind != "copy" || target.is_some() {
        return place_instance(ctx, place, target).await;
    }
    let Some((project, original)) = super::source(place, &source.project, &source.source) else {
        return Ok(None);
    };
    let owner = super::instance_owner(ctx, project, original).await?;
    let node = owner.as_ref().map_or(ctx.node.id(), |owner| owner.id);
    let checked =
        ctx.db.read_local(|tx| Policy::of(tx, place.who, place.project)?.check_member(tx, node));
    match checked.await {
        Err(error) if error.kind == Kind::Forbidden => place_instance(ctx, place, None).await,
        checked => checked.map(|()| owner),
    }
}

/// Chooses the member for a new instance. Without a `target`, it is the online member with the fewest instances, in the
/// whole cluster or in a group (`@group`). Returns `None` if it is this one.
///
/// # Errors
/// Forbidden if the restrictions of the project do not allow the target.
pub async fn place_instance(
    ctx: &Context,
    place: Place<'_>,
    target: Option<&str>,
) -> Result<Option<OtherMember>> {
    if !ctx.node.is_clustered() {
        return match target {
            Some(_) => Err(Error::invalid("Target only allowed when clustered")),
            None => Ok(None),
        };
    }
    let policy = ctx.db.read(|tx| Policy::of(tx, place.who, place.project)).await?;
    if target.is_some() && !place.who.is_admin() && !policy.allows(|rules| rules.allows_target()) {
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
        return lookup::by_target(ctx, target).await;
    }
    let chosen = Candidates::find(ctx, group).await?.choose(|member| member.is_allowed(&policy))?;
    if chosen.is_other { lookup::existing(ctx, chosen.id).await.map(Some) } else { Ok(None) }
}
