//! Access to remote volumes after a failover that has cut this host off from them, but was not completed.

use crate::volumes::attached;
use host::storage;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::Expanded;
use lxd_resources::pools::mounted_pool;
use shared_api::config::device;

/// Mounts the volumes of a stopped instance again if this host was cut off from them.
pub(super) async fn volumes(ctx: &Context, instance: &Expanded) -> Result<()> {
    let row = &instance.row;
    let read = ctx.db.read_local(|tx| {
        let mut all = vec![(row.pool.clone(), instance_volume(&row.project, &row.name))];
        for (_, pool, name) in device::volumes(&instance.devices) {
            let found = attached(tx, row.node, &row.project, pool, name)?;
            all.extend(found.map(|volume| (pool.to_owned(), volume.stored_on(row.node))));
        }
        Ok(all)
    });
    for (pool, volume) in read.await? {
        let pool = mounted_pool(ctx, &pool).await?;
        // A missing copy of an ISO volume is fetched later.
        let is_expected = |pool: &storage::Pool| {
            volume.copied_iso().is_none() || volume.path(&pool.path()).symlink_metadata().is_ok()
        };
        let pool = pool.filter(is_expected);
        if let Some(pool) = pool.filter(|pool| pool.capabilities().clones_across_members) {
            storage::reconnect(&pool, &volume).await.map_err(host_error)?;
        }
    }
    Ok(())
}
