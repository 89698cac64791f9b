//! Invitations to join a cluster: by token, or by address, certificate and password.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lxd_member::context::Context;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::Undo;
use lxd_member::peers::{ConnectError, Remotes};
use lxd_member::tls::fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_api::address::Address;
use shared_api::certificates::CertificatesPost;
use shared_api::cluster::{ClusterPut, JoinToken};
use shared_api::name::MemberName;
use shared_api::paths;
use std::time::Duration;

/// Time limit for telling the cluster that a join was abandoned. Without that, the join times out.
const ABANDON: Duration = Duration::from_secs(3);

/// An invitation: the addresses and certificate of a cluster, and the secret that admits a joiner.
pub(super) struct Invitation {
    /// The name of the new member.
    pub(super) name: MemberName,
    /// `host:port` of existing members.
    pub(super) addresses: Vec<String>,
    /// The fingerprint of the cluster's certificate.
    pub(super) fingerprint: String,
    /// A token or the trust password. Empty if the cluster already trusts this server.
    secret: String,
    by_token: bool,
}

impl Invitation {
    /// Reads the invitation in a request to join.
    pub(super) fn of(request: &ClusterPut) -> Result<Self> {
        if let Ok(token) = JoinToken::decode(&request.cluster_password) {
            return Ok(Self {
                name: token.server_name.parse().map_err(Error::invalid)?,
                addresses: token.addresses,
                fingerprint: token.fingerprint.to_string(),
                secret: request.cluster_password.clone(),
                by_token: true,
            });
        }

        if request.cluster_certificate.is_empty() {
            return Err(Error::invalid("No target cluster certificate provided"));
        }
        let der = CertificateDer::from_pem_slice(request.cluster_certificate.as_bytes());
        let der = der.map_err(|_| Error::invalid("The cluster's certificate is malformed"))?;

        if request.server_name.is_empty() {
            return Err(Error::invalid("ServerName is required when enabling clustering"));
        }
        Ok(Self {
            name: request.server_name.parse().map_err(Error::invalid)?,
            addresses: vec![member_address(&request.cluster_address)?],
            fingerprint: fingerprint(&der),
            secret: request.cluster_password.clone(),
            by_token: false,
        })
    }

    /// Returns the action that undoes [`present`].
    pub(super) fn abandon(&self) -> AbandonJoin {
        AbandonJoin { addresses: self.addresses.clone(), fingerprint: self.fingerprint.clone() }
    }
}

/// Tells the cluster that this server has abandoned its join.
#[derive(Serialize, Deserialize)]
pub struct AbandonJoin {
    addresses: Vec<String>,
    fingerprint: String,
}

impl Undo for AbandonJoin {
    const NAME: &'static str = "abandon join";

    /// Never fails, because the cluster cancels joins that time out.
    async fn undo(self, ctx: &Context) -> Result<()> {
        let cluster = Remotes::new(&self.addresses, &self.fingerprint, &ctx.tls.server())?;
        let forget = cluster.delete(paths::INTERNAL_CLUSTER_JOIN);
        match tokio::time::timeout(ABANDON, forget).await {
            Ok(Err(error)) if error.kind != Kind::Forbidden => {
                tracing::warn!(
                    "Could not abandon the join, so it will time out: {}",
                    error.chain()
                );
            }
            Ok(_) => {}
            Err(_) => {
                tracing::warn!("Could not abandon the join, so it will time out: no response");
            }
        }
        Ok(())
    }
}

/// Connects to a member that responds with the cluster certificate.
pub(super) async fn connect(ctx: &Context, invitation: &Invitation) -> Result<Remotes> {
    let Invitation { addresses, fingerprint, .. } = invitation;
    let cluster = Remotes::new(addresses, fingerprint, &ctx.tls.server())?;
    let Err(failures) = cluster.probe().await else { return Ok(cluster) };

    let is_other =
        |(_, reason): &&(String, ConnectError)| *reason == ConnectError::WrongCertificate;
    if let Some((address, _)) = failures.iter().find(is_other) {
        return Err(mismatch(address));
    }

    let failures = failures.iter().map(|(address, reason)| format!("{address} ({reason})"));
    let failures = failures.collect::<Vec<_>>().join(", ");
    let text = match invitation.by_token {
        true => "Unable to connect to any of the cluster members specified in join token",
        false => "Unable to connect to the cluster",
    };
    Err(Error::new(Kind::Unreachable, format_args!("{text}: {failures}")))
}

/// Presents the secret of the invitation as part of a join. Errors are prefixed like LXD's.
pub(super) async fn present(
    ctx: &Context,
    invitation: &Invitation,
    cluster: &Remotes,
) -> Result<()> {
    let shown = show(ctx, invitation, cluster).await;
    shown.map_err(|error| error.prefix("Failed to setup cluster trust"))
}

/// Presents the secret of the invitation.
pub(super) async fn show(ctx: &Context, invitation: &Invitation, cluster: &Remotes) -> Result<()> {
    if invitation.secret.is_empty() {
        return Ok(());
    }

    let request = CertificatesPost {
        name: invitation.name.to_string(),
        kind: "server".to_owned(),
        certificate: STANDARD.encode(ctx.tls.server().der()),
        password: invitation.secret.clone(),
        ..CertificatesPost::default()
    };
    let added = cluster.post::<Value>(paths::CERTIFICATES, &request).await;
    added.map(drop).map_err(|error| error.prefix("Failed to add server cert to cluster"))
}

/// Returns the error for a server that presents another certificate.
pub(super) fn mismatch(address: &str) -> Error {
    Error::invalid(format_args!(
        "Certificate fingerprint mismatch between join token and cluster member \"{address}\""
    ))
}

/// Parses the address of a member as entered by users. The port is optional.
pub(super) fn member_address(text: &str) -> Result<String> {
    let address = text.parse::<Address>().map_err(Error::invalid)?;
    if address.is_wildcard() {
        return Err(Error::invalid("No address of the cluster is given"));
    }
    Ok(address.to_string())
}
