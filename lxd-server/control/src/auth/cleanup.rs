//! The removal of rows that no longer have any effect.

use base::clock;
use lxd_member::context::Context;
use lxd_member::db::tables::{auth_tokens, deleted_accounts, permissions};
use lxd_member::error::Result;
use lxd_member::tasks::Task;
use std::time::Duration;

/// The leader's task that deletes expired tokens, and the permissions on deleted objects.
pub struct Cleanup;

impl Task<Context> for Cleanup {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(3600));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        if !ctx.db.status().leads() {
            return Ok(());
        }

        let now = clock::now();
        let write = ctx.db.write_idempotent(|tx| {
            auth_tokens::delete_expired(tx, now)?;
            deleted_accounts::delete_old(tx, now)?;
            permissions::delete_orphans(tx)
        });
        write.await.inspect_err(|error| {
            tracing::debug!("Could not delete expired tokens: {}", error.chain());
        })
    }
}
