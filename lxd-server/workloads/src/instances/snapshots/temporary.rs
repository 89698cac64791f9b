//! The snapshot from which a copy reads an instance and its volumes, so that all of them are from one moment.

use super::change::{Deletion, Parts, delete};
use super::create::{Order, take};
use crate::volumes::exclusive::Selection;
use base::clock;
use base::id::{InstanceId, TemporaryId};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::snapshots::TakenBy;
use lxd_member::error::Result;
use lxd_member::operations::{Notes, Progress};
use lxd_member::peers::lookup;
use lxd_resources::model::expand;
use serde::{Deserialize, Serialize};
use shared_api::instances::InstanceSnapshotsPost;
use shared_api::paths;
use std::time::Duration;

/// The time after which the snapshot expires, in case the member that copies it has crashed.
const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// A request to the owner of an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TemporarySnapshot {
    Take { name: String, volumes: Selection },
    Delete { name: String },
}

impl TemporarySnapshot {
    /// Takes a snapshot of an instance of any member with its volumes, and returns its name.
    pub(in crate::instances) async fn begin(ctx: &Context, row: &Instance) -> Result<String> {
        let name = format!("copy-{}", TemporaryId::random());
        let request = Self::Take { name: name.clone(), volumes: Selection::All };
        request.send(ctx, row).await.map(|()| name)
    }

    /// Deletes the snapshot, or warns the client. The instance must not be locked.
    pub(in crate::instances) async fn end(
        ctx: &Context,
        row: &Instance,
        name: String,
        progress: &Progress,
    ) {
        let text = format!("Snapshot \"{name}\" of the original remains until it expires");
        let request = Self::Delete { name };
        if let Err(error) = request.send(ctx, row).await {
            Notes::new(progress).add(error.prefix(text).message);
        }
    }

    /// Lets the owner of an instance serve the request.
    async fn send(self, ctx: &Context, row: &Instance) -> Result<()> {
        if row.node == ctx.node.id() {
            return Box::pin(self.serve(ctx, row.id)).await;
        }

        let owner = lookup::existing(ctx, row.node).await?;
        owner.remote.work(&paths::internal_instance_snapshot(row.id.get()), &self).await
    }

    /// Takes or deletes the snapshot of an instance of this member.
    pub async fn serve(self, ctx: &Context, id: InstanceId) -> Result<()> {
        let row = ctx.db.read(|tx| expand::by_id(tx, id)).await?.row;
        let who = &Caller::Daemon;

        match self {
            Self::Take { name, volumes } => {
                let expires_at = Some(clock::now() + LIFETIME);
                let request = &InstanceSnapshotsPost { name, expires_at, ..Default::default() };
                take(ctx, &row, Order { who, request, volumes, taken_by: TakenBy::Hand }).await
            }
            Self::Delete { name } => {
                let deletion = Deletion { who, name: &name, parts: Parts::All };
                delete(ctx, &row, deletion, |_, _| Ok(true)).await.map(drop)
            }
        }
    }
}
