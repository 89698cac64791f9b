//! Deleting the data of a volume.

use base::id::VolumeId;
use host::storage::volumes::{self, Volume};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::pools::mounted_pool;

/// Deletes a volume and its snapshots. The pool may have been deleted with its contents.
pub async fn delete_volumes(
    ctx: &Context,
    pool: &str,
    volume: &Volume,
    id: VolumeId,
) -> Result<()> {
    ctx.runtime().close_files(id.instance()).await;
    let Some(pool) = mounted_pool(ctx, pool).await? else { return Ok(()) };
    let deleted = async {
        volumes::delete_snapshots(&pool, volume, id.temporary()).await?;
        volumes::delete_volume(&pool, volume, id.temporary()).await
    };
    deleted.await.map_err(host_error)
}
