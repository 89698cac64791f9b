//! Replacement of the cluster certificate. It is stored in the database, and each member presents it as soon as its
//! replica has it, also after a restart or a time offline.

use super::accept;
use crate::cluster::this_server::{MEMBERSHIP, replica};
use crate::cluster::trust::client_tokens;
use crate::domain_certificate;
use base::failpoint::reached;
use futures::FutureExt;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::{cluster_certificate, tokens};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::lookup;
use lxd_member::peers::notify::{self, Notice};
use lxd_member::tasks::{LastRun, Task};
use lxd_member::tls::{self, KeyPair};
use lxd_resources::model::member;
use shared_api::cluster::{ClusterCertificatePut, VoidTokens};
use shared_api::paths;
use std::sync::Arc;
use std::time::Duration;

/// Pause before the certificate is compared after a change of the database, or after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// Replaces the cluster certificate on all members. Unused tokens contain the fingerprint of the previous one, so they
/// become invalid, and joins that use them are cancelled.
///
/// # Errors
/// Invalid if the PEM cannot be parsed or the key does not match. Nothing is changed then.
pub async fn replace_certificate(
    ctx: &Context,
    request: &ClusterCertificatePut,
    caller: &Caller,
) -> Result<VoidTokens> {
    member::require_clustered(ctx)?;
    let certificate = &request.cluster_certificate;
    let key = &request.cluster_certificate_key;
    let key_pair = check(certificate, key)?;

    let write = ctx.db.write("replace certificate", |tx| {
        domain_certificate::check_cluster_certificate(tx, &key_pair)?;
        cluster_certificate::set(tx, certificate, key)?;
        void_tokens(tx)
    });
    let void = write.await?;
    reached("certificate: replaced");

    // This member authenticates the others by the previous certificate until it presents the new one itself.
    let others = lookup::answering(ctx).await?;
    if let Err(error) =
        notify::each(ctx, &others, Notice::Apply, paths::INTERNAL_CLUSTER_CERTIFICATE).await
    {
        tracing::warn!(
            "A member still presents the previous cluster certificate: {}",
            error.chain()
        );
    }
    use_stored_certificate(ctx).await?;

    tracing::info!(tokens = ?void.void_tokens, "The cluster certificate was replaced and unused tokens were deleted");
    ctx.events.lifecycle("cluster-certificate-updated", paths::CLUSTER_CERTIFICATE, caller, None);
    Ok(void)
}

fn check(certificate: &str, key: &str) -> Result<KeyPair> {
    let invalid = |what: &str| {
        Error::invalid(format_args!("The cluster certificate cannot be replaced: {what}"))
    };
    let key_pair = KeyPair::from_pem(certificate.to_owned(), key.to_owned())
        .map_err(|_| invalid("certificate and key must be PEM"))?;
    // rustls rejects a key that does not match the certificate.
    tls::public_server(&key_pair)
        .map_err(|_| invalid("the key does not belong to the certificate"))?;
    Ok(key_pair)
}

/// Deletes all unused tokens and cancels all joins.
pub(super) fn void_tokens(tx: &mut Tx<'_>) -> Result<VoidTokens> {
    let mut void = VoidTokens::default();
    for join in tokens::joins(tx)? {
        accept::delete_join(tx, &join)?;
    }
    for token in tokens::list(tx)? {
        tokens::delete(tx, token.id)?;
        void.void_tokens.push(token.name);
    }
    void.void_tokens.extend(client_tokens::revoke_all(tx)?);
    Ok(void)
}

/// The task that presents new cluster certificates as they reach this member.
pub struct CertificateSwitch(Changes);

impl CertificateSwitch {
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for CertificateSwitch {
    const RETRY: Option<Duration> = Some(PAUSE);

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.0.next().await;
        tokio::time::sleep(PAUSE).await;
    }

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        self.0.follow(present_certificate(ctx).boxed()).await.inspect_err(|error| {
            tracing::warn!("Could not switch to the new cluster certificate: {}", error.chain());
        })
    }
}

/// Presents the latest cluster certificate. Waits until this member's replica has it.
pub async fn use_stored_certificate(ctx: &Context) -> Result<()> {
    // The read completes when the replica is up to date.
    ctx.db.read(cluster_certificate::get).await?;
    present_certificate(ctx).await
}

/// Presents the cluster certificate in this member's replica.
async fn present_certificate(ctx: &Context) -> Result<()> {
    if !ctx.node.is_clustered() {
        return Ok(());
    }

    // Joining or leaving a cluster changes the certificate, too.
    let _locked = ctx.jobs.lock([MEMBERSHIP]).await;
    let own = ctx.node.replica();
    let Some(shown) = own.cluster.clone() else { return Ok(()) };
    let stored = ctx.db.read_local(cluster_certificate::get).await?;
    let Some((certificate, key)) = stored.filter(|(stored, _)| *stored != shown.certificate) else {
        return Ok(());
    };
    let key_pair =
        KeyPair::from_pem(certificate, key).context("read the stored cluster certificate")?;
    tracing::info!(fingerprint = key_pair.fingerprint, "Switching to the new cluster certificate");
    let clustered = Arc::new(own.with_cluster(Some(key_pair)));
    let certificate = replica::PublicCertificate::of(&clustered)?;
    // The database is the same, so the previous handle is not closed.
    drop(replica::adopt(ctx, clustered, certificate));
    Ok(())
}
