//! Recalling the write leases that the processes of instances have on their files. A paused process cannot return its
//! lease, so a job that opens the file during a pause would wait until the kernel revokes it.

use super::pause;
use base::id::InstanceId;
use base::limits::{FILE_LEASE_ATTEMPTS_MAX, FILE_LEASE_TIMEOUT, FILE_LEASES_MAX};
use host::storage::Pool;
use host::storage::volumes::file_leases::{self, Outstanding};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use std::fs::File;
use std::time::Instant;

const FROZEN: &str = "A process of a frozen instance has a write lease on a file; start the instance, or try again in a minute";
const BUSY: &str =
    "The processes of the instance keep taking write leases on their files, so it cannot be paused";

/// The leases of some instances in the pools that a job reads.
pub(crate) struct FileLeases<'a> {
    ctx: &'a Context,
    ids: &'a [InstanceId],
    pools: &'a [Pool],
    /// The files whose leases were returned. They stay open, so that their processes get no new ones.
    returned: Vec<File>,
    attempts: u32,
    deadline: Instant,
}

impl<'a> FileLeases<'a> {
    pub(crate) fn new(ctx: &'a Context, ids: &'a [InstanceId], pools: &'a [Pool]) -> Self {
        let deadline = Instant::now() + FILE_LEASE_TIMEOUT;
        Self { ctx, ids, pools, returned: Vec::new(), attempts: 0, deadline }
    }

    /// Waits until the processes have returned their present leases. The caller must not have paused them.
    ///
    /// # Errors
    /// Too many attempts have preceded this one, or a client has frozen one of these processes. The kernel then revokes
    /// the lease, so a later job succeeds.
    pub(crate) async fn recall(&mut self) -> Result<()> {
        self.attempts += 1;
        if self.attempts > FILE_LEASE_ATTEMPTS_MAX || Instant::now() > self.deadline {
            return Err(Error::invalid(BUSY));
        }

        let outstanding = self.outstanding(self.ids.to_vec()).await?;
        if outstanding.is_empty() {
            return Ok(());
        }

        let mut frozen = self.ids.to_vec();
        frozen.retain(|id| pause::is_indefinite(self.ctx, *id));
        if !self.outstanding(frozen).await?.is_empty() {
            return Err(Error::invalid(FROZEN));
        }

        let files = outstanding.wait(self.deadline).await.map_err(host_error)?;
        self.returned.extend(files);
        self.returned.truncate(FILE_LEASES_MAX);
        Ok(())
    }

    /// Returns whether the processes have no lease for which a reader would wait.
    pub(super) async fn are_returned(&self) -> Result<bool> {
        Ok(self.outstanding(self.ids.to_vec()).await?.is_empty())
    }

    async fn outstanding(&self, mut ids: Vec<InstanceId>) -> Result<Outstanding> {
        ids.retain(|id| self.ctx.runtime().is_running(*id));
        file_leases::recall(self.pools, &ids).await.map_err(host_error)
    }
}
