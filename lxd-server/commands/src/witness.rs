//! The part of `lxd witness` that differs from the daemon of other members.

use super::print_notice;
use crate::args::Witness;
use lxd_control::cluster;
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_resources::model::member;
use std::fs;
use std::io::{self, IsTerminal};

/// Reads a token and joins its cluster, unless this server is already a member.
pub async fn join_at_first_start(ctx: &Context, arguments: &Witness) -> Result<()> {
    if !member::is_clustered(ctx) {
        // The daemon first completes or rolls back an interrupted join.
        ctx.ready.subscribe().wait_for(|ready| *ready).await.context("wait for the daemon")?;
    }
    if member::is_clustered(ctx) {
        return Ok(());
    }
    // This blocks the main thread, which has no other work.
    let token = read_token(arguments)?;
    cluster::join_as_witness(ctx, &token, arguments.address.as_deref()).await?;
    print_notice("This server has joined the cluster as a witness");
    Ok(())
}

fn read_token(arguments: &Witness) -> Result<String> {
    if let Some(file) = &arguments.token_file {
        return fs::read_to_string(file).context(format_args!("read {}", file.display()));
    }
    if io::stdin().is_terminal() {
        print_notice("Please provide join token:");
    }
    let mut token = String::new();
    io::stdin().read_line(&mut token).context("read from standard input")?;
    Ok(token)
}
