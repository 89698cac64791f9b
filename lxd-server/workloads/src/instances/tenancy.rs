//! The defaults and checks that protect a host from the containers of a restricted project.

use super::on_host;
use base::limits::RESTRICTED_LOG_BYTES_MAX;
use lxd_member::context::Context;
use lxd_member::db::tables::projects::{self, Project};
use lxd_member::error::Result;
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::project_limits;
use lxd_resources::pools;
use shared_api::config::project::is_restricted;
use shared_api::config::restrictions::{PROCESSES, PROCESSES_DEFAULT};
use shared_api::config::setting::instance::{OCI_LOG_SIZE, SECURITY_IDMAP_ISOLATED};
use shared_api::config::{Devices, Effective, Map, idmap, is_true};
use shared_api::instances::InstanceKind;

/// Gives exclusive ids to a new container. Those of machines always are.
pub(super) fn isolate(project: &Project, kind: InstanceKind, config: &mut Map) {
    if is_restricted(&project.config) && kind == InstanceKind::Container {
        config.insert(idmap::IS_ISOLATED.to_owned(), "true".to_owned());
    }
}

/// Returns an instance as the host runs it, with the default limit of processes, and without a way past its sizes.
pub(super) async fn limited(ctx: &Context, found: &Expanded) -> Result<host::instance::Instance> {
    let mut instance = on_host(ctx, found)?;
    let project = ctx.db.read_local(|tx| projects::by_name(tx, &found.row.project)).await?;

    if found.row.kind == InstanceKind::Container
        && let Some(project) = project.filter(|project| is_restricted(&project.config))
    {
        instance.denies_subvolumes = project_limits::limits_space(&project);
        instance
            .config
            .entry(PROCESSES.to_owned())
            .or_insert_with(|| PROCESSES_DEFAULT.to_string());

        // The log is outside of the pools and their quotas.
        if Effective::instance(&instance.config).parsed(OCI_LOG_SIZE).bytes()
            > RESTRICTED_LOG_BYTES_MAX
        {
            instance
                .config
                .insert(OCI_LOG_SIZE.name.to_owned(), RESTRICTED_LOG_BYTES_MAX.to_string());
        }
    }
    Ok(instance)
}

/// Returns a configuration without the keys that override the defaults of this module. A container can have them from
/// before the restriction, and they must not prevent its restore.
pub(super) fn without_overrides(config: &Map) -> Map {
    let mut rest = config.clone();
    rest.remove(PROCESSES);
    rest.retain(|key, value| key != SECURITY_IDMAP_ISOLATED.name || is_true(value));
    rest
}

/// Returns an error if the pool of a new root disk cannot enforce the limit of its project. The disk of a machine has a
/// fixed length in any pool.
pub(super) async fn require_quota(
    ctx: &Context,
    kind: InstanceKind,
    project: &str,
    devices: &Devices,
) -> Result<()> {
    match pools::mounted_pool(ctx, project_limits::root_pool(devices)).await? {
        Some(pool) if !kind.has_block_disks() => {
            project_limits::require_enforced(&ctx.db, project, &pool).await
        }
        _ => Ok(()),
    }
}
