//! The instances outside of a stack's group: the copies of its services, and the stand-ins of updates.

use compose::{Plan, names, plan};
use shared_api::config::device::get;
use shared_api::config::{Map, placement};
use shared_api::instances::InstanceFull;
use shared_api::paths;
use shared_api::placement::{PlacementGroup, PlacementGroupsPost};

use super::power::{self, Grace, Phase};
use super::stack::{Stack, name, service};
use super::{routes, up};
use crate::error::ErrorWithHint;

pub(super) fn is_copy(instance: &InstanceFull) -> bool {
    instance.instance.config.contains_key(names::COPY)
}

pub(super) fn is_stand_in(instance: &InstanceFull) -> bool {
    instance.instance.config.contains_key(names::STAND_IN)
}

/// Returns whether an instance is outside of the stack's group.
pub(super) fn is_apart(instance: &InstanceFull) -> bool {
    is_copy(instance) || is_stand_in(instance)
}

/// Returns whether an instance outside of the group is on a member that does not respond.
pub(super) fn is_lost(instance: &InstanceFull) -> bool {
    is_apart(instance) && Phase::of(instance) == Phase::Unknown
}

/// Returns the number of a copy. The only instance of a service is its first copy, and a stand-in has no number.
pub(super) fn number(config: &Map) -> Option<u32> {
    let number = get(config, names::COPY).map_or(Some(1), |number| number.parse().ok());
    number.filter(|_| !config.contains_key(names::STAND_IN))
}

/// Returns the name by which other instances depend on this one, which is that of the first copy.
pub(super) fn common_name(instance: &InstanceFull) -> String {
    names::instance(service(instance))
}

/// Returns whether a dependency on this name includes an instance.
pub(super) fn answers_to(instance: &InstanceFull, dependency: &str) -> bool {
    name(instance) == dependency || is_copy(instance) && common_name(instance) == dependency
}

/// Returns the name of an instance in messages, which is that of its service unless it is a further one.
pub(super) fn label<'a>(name: &'a str, config: &'a Map) -> &'a str {
    get(config, names::SERVICE).filter(|_| number(config) == Some(1)).unwrap_or(name)
}

/// Returns the error of a command that has left out a lost instance.
pub(super) fn lost(instance: &InstanceFull) -> anyhow::Error {
    let name = name(instance);
    let member = &instance.instance.location;
    ErrorWithHint {
        text: format!(
            "The instance {name} was left out, because its member {member} does not respond"
        ),
        hint: "Repeat the command when the member is back, or the instance has failed over."
            .to_owned(),
    }
    .into()
}

/// Creates the missing placement groups for the copies of a plan.
pub(super) async fn create_groups(stack: &Stack, plan: &Plan) -> anyhow::Result<()> {
    let is_first = |planned: &&plan::Instance| get(&planned.config, names::COPY) == Some("1");
    let firsts = Vec::from_iter(plan.instances.iter().filter(is_first));
    if firsts.is_empty() {
        return Ok(());
    }

    let all: Vec<PlacementGroup> = stack.list(paths::PLACEMENT_GROUPS, "1").await?;
    for first in firsts {
        let name = names::spread_group(&stack.name, &first.name);
        if all.iter().any(|group| group.name == name && stack.owns(&name, &group.config)) {
            continue;
        }

        let action = format!("create placement group {name}");
        let config = stack.marked(&name, Plan::spread());
        let request = PlacementGroupsPost { name, config, description: stack.description() };
        stack.create(action, &stack.url(paths::PLACEMENT_GROUPS), &request).await?;
    }
    Ok(())
}

/// Deletes the placement groups whose copies no longer exist.
pub(super) async fn delete_groups(stack: &Stack) -> anyhow::Result<()> {
    for group in stack.list::<PlacementGroup>(paths::PLACEMENT_GROUPS, "1").await? {
        let is_own = stack.owns(&group.name, &group.config);
        if is_own && !placement::is_together(&group.config) && group.used_by.is_empty() {
            let url = stack.url(&paths::placement_group(&group.name));
            let action = format!("delete placement group {}", group.name);
            stack.change(action, stack.client.delete(&url)).await?;
        }
    }
    Ok(())
}

/// Stops and deletes a copy or a stand-in with the volumes of its files. That of an offline member stays for a later command.
/// The routes keep the access rules of the `planned` instances.
pub(super) async fn dismiss(
    stack: &Stack,
    full: &InstanceFull,
    planned: &[plan::Instance],
    grace: Grace,
) -> anyhow::Result<()> {
    // The stop waits for the running requests.
    if !is_lost(full) {
        power::stop(stack, vec![full], grace).await?;
        if !routes::ports(&full.instance.config).is_empty() {
            routes::apply_during(stack, &others(stack, full).await?, planned).await?;
        }
    }
    delete(stack, full).await
}

/// Like [`dismiss`] for a stopped instance, and leaves the keys of the routes as they are.
pub(super) async fn delete(stack: &Stack, full: &InstanceFull) -> anyhow::Result<()> {
    let own = name(full);
    if is_lost(full) {
        let text =
            "cannot be deleted while its member does not respond; repeat lxc compose up later";
        return Ok(stack.ui.diagnose(format_args!("Warning: {own} {text}\n"))?);
    }

    up::unblock(stack, &others(stack, full).await?, own).await?;
    stack.delete_instance(full).await?;
    delete_files(stack, own).await
}

/// Deletes the volumes with the files of an instance that does not exist.
pub(super) async fn delete_files(stack: &Stack, instance: &str) -> anyhow::Result<()> {
    for volume in stack.volumes().await? {
        let is_own = stack.owns(&volume.name, &volume.config);
        if is_own && names::is_files_of(instance, &volume.name) && volume.used_by.is_empty() {
            stack.delete_volume(&volume).await?;
        }
    }
    Ok(())
}

async fn others(stack: &Stack, full: &InstanceFull) -> anyhow::Result<Vec<InstanceFull>> {
    let mut all = stack.instances().await?;
    all.retain(|other| name(other) != name(full));
    Ok(all)
}
