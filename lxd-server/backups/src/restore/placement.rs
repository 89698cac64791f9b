//! Chooses the member of a restored instance, whose type only the backup knows.

use crate::access::Access;
use crate::choice;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::projects::Place;
use lxd_resources::owned::{self, Needs};
use shared_api::backups::Selector;
use shared_api::instances::InstanceKind;
use std::time::Duration;
use tokio::time::timeout;

/// The longest time that a request waits for the repository before its operation exists.
const LOOK_UP_MAX: Duration = Duration::from_secs(15);

/// Returns the member for an instance from the backup target `repository`, or `None` if it is this one.
pub(super) async fn choose(
    ctx: &Context,
    place: Place<'_>,
    repository: &str,
    source: &Selector,
    target: Option<&str>,
) -> Result<Option<OtherMember>> {
    let is_free = target.is_none_or(|target| target.starts_with('@'));
    let mut needs = Needs::default();

    // The chosen member reports the errors of the repository.
    if is_free
        && is_mixed(ctx).await?
        && let Ok(Ok(kind)) =
            timeout(LOOK_UP_MAX, saved_kind(ctx, place.who, repository, source)).await
    {
        needs = Needs::of_kind(kind);
    }
    owned::place_instance(ctx, place, target, &needs).await
}

/// Returns whether only some members can run virtual machines.
async fn is_mixed(ctx: &Context) -> Result<bool> {
    let unable = owned::without_hypervisor(ctx).await;
    let all = ctx.db.read_local(members::without_witnesses).await?;
    let count = all.iter().filter(|member| unable.contains(&member.id)).count();
    Ok((1..all.len()).contains(&count))
}

async fn saved_kind(
    ctx: &Context,
    who: &Caller,
    repository: &str,
    source: &Selector,
) -> Result<InstanceKind> {
    let access = Access::open(ctx, repository).await?;
    let backup = choice::select(ctx, who, &access, source, None).await?.backup;
    let index = access.manifest(&backup).await?.instance.unwrap_or_default();
    index.kind.parse().map_err(Error::invalid)
}
