//! Rebooting the host of this member.

use super::{MAINTENANCE, require_state};
use host::power;
use lxd_member::context::Context;
use lxd_member::db::tables::members::State;
use lxd_member::error::{Error, Result};
use lxd_member::operations::NewOperation;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::member;
use shared_api::operations::Operation;

/// Reboots the host of this member, which must have been evacuated.
pub async fn reboot(ctx: &Context) -> Result<Operation> {
    member::require_clustered(ctx)?;
    if member::own(ctx).await?.state != State::Evacuated {
        return Err(Error::invalid("Cluster member is not evacuated"));
    }
    let task = NewOperation {
        description: "Rebooting cluster member".to_owned(),
        ..NewOperation::default()
    };
    let own = ctx.clone();
    ctx.operations.spawn(task, |_| async move {
        let _only = own.jobs.lock([MAINTENANCE]).await;
        // The member may have been restored in the meantime.
        require_state(&own, State::Evacuated).await?;
        power::reboot().await.map_err(host_error)
    })
}
