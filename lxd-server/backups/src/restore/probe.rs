//! The command of a restore test.

use crate::command::{describe, run};
use base::id::InstanceId;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_workloads::instances::exec_program;
use shared_api::config::protect::Backups;
use shared_api::instances::InstanceExecPost;
use std::io;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause before the command is repeated.
const PAUSE: Duration = Duration::from_secs(1);

/// Repeats the command until it succeeds, because services and the agent of a machine need time to start.
pub(super) async fn probe(ctx: &Context, id: InstanceId, settings: &Backups) -> Result<()> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;

    let command = Vec::from(["sh", "-c", &settings.test_command].map(str::to_owned));
    let program =
        exec_program(ctx, &found, &InstanceExecPost { command, ..InstanceExecPost::default() });

    let mut last = None;
    let mut is_unreachable = false;
    let mut output = Vec::new();
    let repeated = timeout(settings.test_timeout, async {
        loop {
            // The instance has to survive the start of its first process.
            sleep(PAUSE).await;
            if !ctx.runtime().is_running(id) {
                return Err(Error::invalid("The restored instance has stopped"));
            }

            output.clear();
            is_unreachable = false;
            let exit = match run(ctx, id, &program, &mut output).await {
                Err(error) if error.kind() == io::ErrorKind::NotConnected => {
                    is_unreachable = true;
                    continue;
                }
                exit => exit.context("run the command")?,
            };
            if exit.code == 0 {
                return Ok(());
            }

            let status = format!("exit status {}", exit.code);
            last = Some(describe(exit.failure.unwrap_or(&status), &output));
        }
    });
    let repeated = repeated.await;

    let seconds = settings.test_timeout.as_secs();
    repeated.unwrap_or_else(|_| {
        let cause = if is_unreachable { "the agent did not answer" } else { "it did not end" };
        let last = last.unwrap_or_else(|| describe(cause, &output));
        Err(Error::invalid(format_args!(
            "The test command did not succeed within {seconds} seconds: {last}"
        )))
    })
}
