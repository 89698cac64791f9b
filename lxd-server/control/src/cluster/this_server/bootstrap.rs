//! Creation of a cluster with this server as its first member.

use super::{MEMBERSHIP, activation, replica};
use crate::cluster::server_config;
use base::failpoint::reached;
use lxd_member::context::Context;
use lxd_member::db;
use lxd_member::db::tables::{certificates, client_tokens, members};
use lxd_member::error::Result;
use lxd_member::jobs::Job;
use lxd_member::tls::KeyPair;
use lxd_resources::everywhere;
use lxd_resources::networks::Networks;
use shared_api::name::MemberName;
use std::sync::Arc;

/// Creates a cluster with this server as its only member, reachable at `address`.
///
/// The server keeps its database, in which only its row gets a name. The certificate is written to disk before that
/// row. After a crash in between, the server is standalone, and the next start removes the certificate. Client tokens
/// become invalid, because they contain the fingerprint of the server's previous certificate.
pub async fn bootstrap(ctx: &Context, name: &MemberName, address: &str) -> Result<()> {
    let create = ctx.jobs.run(ctx, "Creating bootstrap node", [MEMBERSHIP], async |job| {
        activation::require_standalone(ctx)?;
        ctx.db.require_own_schema()?;
        create(ctx, job, name, address).await
    });
    create.await
}

/// Runs the steps of [`bootstrap`].
async fn create(ctx: &Context, job: &mut Job, name: &MemberName, address: &str) -> Result<()> {
    let address = server_config::listen_for_cluster(ctx, job, address).await?;
    reached("create: listening");

    let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
    let names = [name.to_string(), host.trim_matches(['[', ']']).to_owned()];
    let cluster = KeyPair::generate(&ctx.host, &names)?;
    let own = ctx.node.replica();
    let clustered = Arc::new(own.with_cluster(Some(cluster)));
    let certificate = replica::PublicCertificate::of(&clustered)?;

    clustered.save_cluster()?;
    reached("create: certificate written");

    if let Err(error) = name_first_member(ctx, name, &address).await {
        // If the outcome of the write is unknown, the certificate is kept, and the next start checks the row.
        let row = ctx.db.read(|tx| members::get(tx, own.membership.node)).await;
        if row.is_ok_and(|row| row.is_some_and(|row| row.name == "none")) {
            own.delete_cluster_certificate();
        }
        return Err(error);
    }

    ctx.events.set_location(own.membership.node, name.as_str());
    // The database is the same, so the previous handle is not closed.
    drop(replica::adopt(ctx, clustered, certificate));

    // If this fails, the leader's control loop repeats it.
    if let Err(error) = own.db.add_learner(own.membership.node.get(), &address).await {
        tracing::warn!(%error, "The address of this member has not been recorded yet");
    }

    // The networks have to be ready for further members.
    everywhere::start_all::<Networks>(ctx).await;
    Ok(())
}

/// Turns the row of the standalone server into that of the first member, and trusts its certificate.
async fn name_first_member(ctx: &Context, name: &MemberName, address: &str) -> Result<()> {
    let own = certificates::Certificate::member(&ctx.tls.server(), name.as_str());
    let first = members::Joiner {
        name: name.to_string(),
        address: address.to_owned(),
        architecture: host::facts::architecture_id(),
    };

    let node = ctx.node.id();
    let id = db::new_id();
    let write = ctx.db.write("name first member", |tx| {
        members::bootstrap(tx, node, &first)?;
        client_tokens::delete_all(tx)?;
        certificates::insert(tx, id, &own)
    });
    write.await
}
