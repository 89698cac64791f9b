//! Turns the last member of a cluster into a standalone server with the same database.

use super::{MEMBERSHIP, replica};
use crate::cluster::{self, server_config};
use base::failpoint::reached;
use lxd_member::context::Context;
use lxd_member::db::tables::{
    addresses, certificates, client_tokens, cluster_certificate, members, tokens,
};
use lxd_member::error::{Error, Result};
use lxd_member::tls;
use lxd_resources::everywhere;
use lxd_resources::model::member;
use lxd_resources::networks::Networks;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Turns this server, the last member of its cluster, into a standalone server. Pools, networks, profiles, projects,
/// trusted clients and addresses are kept. Tokens become invalid, because they contain the fingerprint of the cluster
/// certificate.
///
/// The name of the member is removed from its row before the cluster certificate is deleted. After a crash in between,
/// the server is standalone, and the next start deletes the certificate.
///
/// # Errors
/// See [`require_last_member`]. Nothing is changed then.
pub(super) async fn disable(ctx: &Context) -> Result<()> {
    ctx.jobs.run(ctx, "Disabling clustering", [MEMBERSHIP], async |_| end_cluster(ctx).await).await
}

/// Runs the steps of [`disable`].
async fn end_cluster(ctx: &Context) -> Result<()> {
    member::require_clustered(ctx)?;
    ctx.db.require_own_schema()?;
    require_last_member(ctx).await?;

    // The TLS settings are built before the write, so their failure leaves the cluster as it is.
    let own = ctx.node.replica();
    let server = ctx.tls.server();
    let settings = tls::public_server(&server)?;

    if let Err(error) = make_standalone_member(ctx).await {
        // If the outcome of the write is unknown, the row shows it. The replica may not have applied the write yet.
        let row = ctx.db.read(|tx| members::get(tx, own.membership.node)).await;
        if !row.is_ok_and(|row| row.is_some_and(|row| row.name == member::STANDALONE)) {
            return Err(error);
        }
    }

    cluster::history::clear(ctx).await;
    reached("disable: name removed");

    own.delete_cluster_certificate();
    tls::KeyPair::remove(&ctx.dir, "cluster");
    ctx.node.set_public(settings);
    ctx.tls.set_public(server);
    ctx.events.set_location(own.membership.node, "none");
    // The database is the same, so the previous handle is not closed.
    drop(replica::exchange(ctx, Arc::new(own.with_cluster(None))));

    // This disconnects the networks from those of other members.
    everywhere::start_all::<Networks>(ctx).await;
    tracing::info!("This server is standalone now");
    server_config::forget_cluster_address(ctx).await
}

/// Returns an error while the cluster has another member or a joiner.
///
/// # Errors
/// Invalid, with the names of the others, or unavailable if a removed member still has a vote.
pub(super) async fn require_last_member(ctx: &Context) -> Result<()> {
    let own = ctx.node.id();
    ctx.db.read(|tx| members::require_last(tx, own)).await?;
    if ctx.db.status().voters != BTreeSet::from([own]) {
        let text = "The removal of another member is still in progress; try again later";
        return Err(Error::unavailable(text));
    }
    Ok(())
}

/// Removes the name of this member, and the certificates, tokens and addresses that only a cluster has.
async fn make_standalone_member(ctx: &Context) -> Result<()> {
    let own = ctx.node.id();
    let certificate = ctx.tls.server();
    let write = ctx.db.write("unname", |tx| {
        // A server may have begun to join since the first check.
        members::require_last(tx, own)?;
        members::make_standalone(tx, own)?;
        addresses::delete_of_members(tx)?;
        certificates::delete(tx, &certificate.fingerprint)?;
        cluster_certificate::delete(tx)?;
        client_tokens::delete_all(tx)?;
        tokens::delete_all(tx)
    });
    write.await
}
