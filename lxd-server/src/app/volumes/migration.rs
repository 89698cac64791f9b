//! Copies between members as the clients of LXD 5.0 request them.
//!
//! The client starts an operation on the member with the volume, and passes its URL to the other member. In LXD, that member
//! then connects to the operation. Here the operation only names the volume, and the member makes an ordinary copy.

use super::{Subject, task};
use crate::access::Caller;
use crate::app::owned;
use crate::context::Context;
use crate::error::{Error, Kind, Result};
use crate::operations::Metadata;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{VolumePost, VolumeSource};

const DESCRIPTION: &str = "Migrating storage volume";
/// The key of the operation's metadata with the project of the volume.
const PROJECT: &str = "project";

/// Returns the operation with which another member finds a volume of this one.
pub async fn offer(ctx: &Context, subject: Subject<'_>, request: &VolumePost) -> Result<Operation> {
    // This client would delete the volume when the operation has ended.
    if request.target.is_some() {
        return Err(unsupported());
    }
    subject.custom(ctx, "Only custom storage volumes can be migrated").await?;
    let metadata = |_| Metadata::from_iter([(PROJECT.to_owned(), subject.project.into())]);
    let task = task(DESCRIPTION, subject.project);
    ctx.operations.spawn_with_sockets(task, 0, metadata, |_, _| async { Ok(()) })
}

/// Converts a source of type `migration` into that of a copy, which checks the permissions of the client.
pub(super) async fn resolve(
    ctx: &Context,
    who: &Caller,
    source: VolumeSource,
) -> Result<VolumeSource> {
    let id = source.operation.rsplit('/').next().and_then(|id| id.parse().ok());
    let id = id.ok_or_else(unsupported)?;
    let offered = match owned::operation_owner(ctx, id).await? {
        Some(owner) => owner.remote.get(&paths::operation(id.to_string())).await,
        None => owned::visible_operation(ctx, id, who).ok_or_else(unsupported),
    };
    let offered = match offered {
        Ok(offered) if offered.description == DESCRIPTION => offered,
        Err(error) if error.kind != Kind::NotFound => return Err(error),
        _ => return Err(unsupported()),
    };
    let project = offered.metadata.as_ref().and_then(|metadata| metadata.get(PROJECT)?.as_str());
    let project = project.ok_or_else(unsupported)?.to_owned();
    Ok(VolumeSource { kind: "copy".to_owned(), project, location: offered.location, ..source })
}

fn unsupported() -> Error {
    Error::invalid(
        "This server only migrates storage volumes within its cluster and in the mode \"pull\"; \
         use \"lxc storage volume export\" and \"lxc storage volume import\"",
    )
}
