//! Uploads of ISO volumes. The file is stored first, because the size of a volume has to be known before its data.

use super::create::{Draft, Origin, announce, build};
use super::{CUSTOM, NamedVolume, pool, task};
use crate::data::stored::Arriving;
use host::storage;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::model::allowances::Bound;
use lxd_resources::model::errors::host_error;
use shared_api::config::Map;
use shared_api::operations::Operation;
use shared_api::volumes::ISO;

/// Creates an ISO volume on this member from the body of a request.
pub async fn import_iso(
    ctx: &Context,
    subject: NamedVolume<'_>,
    body: Arriving,
) -> Result<Operation> {
    if subject.name.is_empty() {
        return Err(Error::invalid("Missing volume name"));
    }
    let subject = NamedVolume { kind: CUSTOM, ..subject };
    let mut draft = Draft::new(ctx, subject, Map::new(), String::new(), ISO).await?;

    let room = room(ctx, &draft).await?;
    let stored = body.store(ctx, &draft.project, "ISO image", room).await?;

    // The defaults of the pool, such as a schedule of snapshots, are meant for data that changes.
    draft.config = Map::from([("size".to_owned(), stored.bytes.to_string())]);

    let own = ctx.clone();
    let who = subject.who.clone();
    ctx.operations.spawn(task("Creating storage volume", subject.project), move |_| async move {
        build(&own, &draft, &Origin::File(stored.path.clone())).await?;
        drop(stored);

        announce(&own, &who, &draft, &own.events.location());
        Ok(())
    })
}

async fn room(ctx: &Context, draft: &Draft) -> Result<Bound> {
    let measured = storage::resources(&pool(ctx, &draft.pool).await?).await;
    let bytes = measured.map_err(host_error)?.space_available;
    Ok(Bound { bytes, name: "the free space of the storage pool" })
}
