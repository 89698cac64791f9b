//! Block volumes with the disks of other hypervisors: single uploads, and the further disks of an imported machine.
//! The volumes in the export of an instance are created like the latter.

use super::create::{self, Draft, Origin, announce, build};
use super::{CUSTOM, NamedVolume, exports, pool, task};
use crate::data::foreign::Foreign;
use crate::data::stored::Arriving;
use base::id::VolumeId;
use host::image::Disk;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::State;
use lxd_member::db::tables::volumes as table;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Object};
use lxd_resources::model::errors::host_error;
use shared_api::config::Map;
use shared_api::exports::Index;
use shared_api::operations::Operation;
use shared_api::volumes::{BLOCK, REPLACES};

/// A volume that the job of a new instance creates. Both become ready in one write.
pub(crate) struct NewDisk {
    /// The devices of the instance that attach the volume.
    pub(crate) devices: Vec<String>,
    draft: Draft,
    origin: Origin,
}

/// Creates a block volume on this member from the body of a request.
pub async fn import_disk(
    ctx: &Context,
    subject: NamedVolume<'_>,
    body: Arriving,
) -> Result<Operation> {
    if subject.name.is_empty() {
        return Err(Error::invalid("Missing volume name"));
    }
    let mut draft = draft(ctx, NamedVolume { kind: CUSTOM, ..subject }).await?;
    let mut contents = Box::pin(body.store_disk(ctx, &draft.project)).await?;

    let mut task = task("Creating storage volume", subject.project);
    task.may_cancel = true;
    let own = ctx.clone();
    let who = subject.who.clone();
    ctx.operations.spawn(task, move |_| async move {
        let disk = Box::pin(contents.single_disk()).await.map_err(host_error)?;
        draft.config.insert("size".to_owned(), exact_size(disk.bytes));
        build(&own, &draft, &Origin::Disk(disk)).await?;
        drop(contents);

        announce(&own, &who, &draft, &own.events.location());
        Ok(())
    })
}

/// Returns the value of `size` for a disk of this length.
pub(crate) fn exact_size(bytes: u64) -> String {
    let units = [(1 << 30, "GiB"), (1 << 20, "MiB")];
    let unit = units.into_iter().find(|(factor, _)| bytes.is_multiple_of(*factor));
    unit.map_or(bytes.to_string(), |(factor, name)| format!("{}{name}", bytes / factor))
}

impl NewDisk {
    /// Checks that the client may create the volume. Without `data`, it is empty.
    pub(crate) async fn new(
        ctx: &Context,
        subject: NamedVolume<'_>,
        device: &str,
        bytes: u64,
        data: Option<Disk>,
    ) -> Result<Self> {
        let mut draft = draft(ctx, subject).await?;
        draft.config.insert("size".to_owned(), exact_size(bytes));

        let origin = data.map_or(Origin::Empty, Origin::Disk);
        Ok(Self { devices: vec![device.to_owned()], draft, origin })
    }

    /// Like [`Self::new`], for a volume that arrives with its instance, and that `index` describes.
    pub(crate) async fn exported(
        ctx: &Context,
        subject: NamedVolume<'_>,
        devices: Vec<String>,
        index: &Index,
        data: Foreign,
    ) -> Result<Self> {
        let (mut draft, origin) = exports::plan(ctx, subject, index, data).await?;
        draft.config.remove(REPLACES);
        Ok(Self { devices, draft, origin })
    }

    pub(crate) const fn id(&self) -> VolumeId {
        self.draft.id
    }

    pub(crate) fn locks(&self) -> [Object; 2] {
        self.draft.locks()
    }

    /// Creates the row and the data. The job deletes both unless the volume is [completed](Self::complete).
    pub(crate) async fn prepare(&self, ctx: &Context, job: &mut Job) -> Result<()> {
        Box::pin(create::prepare(ctx, job, &self.draft, &self.origin)).await
    }

    pub(crate) fn complete(&self, tx: &mut Tx<'_>) -> Result<()> {
        if table::by_id(tx, self.draft.id)?.is_some_and(|row| row.state == State::Ready) {
            // The write is repeated.
            return Ok(());
        }
        self.origin.complete(tx, self.draft.id)
    }

    pub(crate) fn announce(&self, ctx: &Context, who: &Caller) {
        announce(ctx, who, &self.draft, &ctx.events.location());
    }
}

/// Checks the request for a block volume whose size is not known yet.
async fn draft(ctx: &Context, subject: NamedVolume<'_>) -> Result<Draft> {
    let draft = Draft::new(ctx, subject, Map::new(), String::new(), BLOCK).await?;
    draft.require_support(&pool(ctx, &draft.pool).await?).map(|()| draft)
}
