//! Deleting the data of a volume.

use crate::app::model::errors::host_error;
use crate::app::pools::mounted_pool;
use crate::context::Context;
use crate::error::Result;
use base::id::VolumeId;
use host::storage::volumes::{self, Volume};

/// Deletes a volume and its snapshots. The pool may have been deleted with its contents.
pub(in crate::app) async fn delete_volumes(
    ctx: &Context,
    pool: &str,
    volume: &Volume,
    id: VolumeId,
) -> Result<()> {
    ctx.runtime.close_files(id.instance()).await;
    let Some(pool) = mounted_pool(ctx, pool).await? else { return Ok(()) };
    let deleted = async {
        volumes::delete_snapshots(&pool, volume, id.temporary()).await?;
        volumes::delete_volume(&pool, volume, id.temporary()).await
    };
    deleted.await.map_err(|error| host_error(&error))
}
