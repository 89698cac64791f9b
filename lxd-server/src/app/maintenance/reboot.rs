//! Rebooting the host of this member.

use super::{MAINTENANCE, require_state};
use crate::app::model::errors::host_error;
use crate::app::model::member;
use crate::context::Context;
use crate::db::tables::members::State;
use crate::error::{Error, Result};
use crate::operations::NewOperation;
use host::power;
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
        power::reboot().await.map_err(|error| host_error(&error))
    })
}
