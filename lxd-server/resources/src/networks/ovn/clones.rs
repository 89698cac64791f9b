//! Recognises a server whose disk was cloned, so that it leaves the rows of its original alone.
//!
//! A member on another machine belongs to the original cluster if other voters confirm its reads. An only voter, such
//! as a standalone server or a member after a recovery, has no such proof.

use super::northbound;
use crate::networks::shared;
use host::facts;
use lxd_member::context::Context;
use lxd_member::db::tables::config;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::tls::{NewFile, read_file, write_files};

/// The file in the daemon's directory with the UUID of its machine.
const RECORD: &str = "machine";

/// Records the machine, and marks the cluster as a copy if its only voter was on another one.
///
/// # Errors
/// The machine has changed, and there is no quorum.
pub(super) async fn detect(ctx: &Context) -> Result<()> {
    let _turn = shared::state(ctx).ovn_machine_turn.lock().await;
    let machine = facts::machine_uuid().context("read the UUID of this machine")?;
    let recorded = read_file(&ctx.dir.join(RECORD))?;
    if recorded.as_ref() == Some(&machine) {
        return Ok(());
    }

    if recorded.is_some() {
        ctx.db.read(|_| Ok(())).await?;

        if is_only_voter(ctx) {
            // A local database was cloned too. The former record stays, because the connection can change.
            if northbound::database(ctx).await?.connection.starts_with("unix:") {
                return Ok(());
            }

            let id = &format!("machine-{machine}");
            ctx.db.write_idempotent(|tx| config::set_copy_id(tx, id)).await?;
        }
    }

    // A full disk must not prevent changes of networks. The next call writes the record.
    let record = NewFile { name: RECORD.to_owned(), content: &machine, mode: 0o600 };
    let _ = write_files(&ctx.dir, &[record]);
    Ok(())
}

fn is_only_voter(ctx: &Context) -> bool {
    ctx.db.status().voters.iter().all(|voter| *voter == ctx.node.id())
}
