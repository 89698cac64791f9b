//! The self-test as an operation, for clients that cannot run `lxc`.

use lxd_member::context::Context;
use lxd_member::db::tables::selftest as table;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{Metadata, NewOperation, Progress};
use serde_json::Value;
use shared_api::cluster::SelftestPost;
use shared_api::operations::Operation;

/// Starts a test. Its operation succeeds if it has a report, whatever the result in that report.
pub fn start(ctx: &Context, options: SelftestPost) -> Result<Operation> {
    let description = "Testing the cluster".to_owned();
    let operation = NewOperation { description, may_cancel: true, ..NewOperation::default() };

    let own = ctx.clone();
    ctx.operations.spawn(operation, |progress| async move { run(&own, &options, &progress).await })
}

/// Returns the report of the latest test that a member has run.
pub async fn latest(ctx: &Context) -> Result<Option<Value>> {
    ctx.db.read(table::report).await
}

async fn run(ctx: &Context, options: &SelftestPost, progress: &Progress) -> Result<()> {
    let show = |step: &str| {
        progress.set_metadata(Metadata::from_iter([("selftest_progress".to_owned(), step.into())]));
    };
    let stop = async {
        tokio::select! {
            () = progress.cancelled() => {}
            () = ctx.stop.cancelled() => {}
        }
    };

    let report =
        host::selftest::run(&ctx.dir, options, show, stop).await.map_err(Error::invalid)?;
    progress.add_metadata("report", report.clone());
    ctx.db.write_idempotent(|tx| table::store(tx, &report)).await?;
    progress.check_cancelled()
}
