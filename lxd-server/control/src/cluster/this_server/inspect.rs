//! A preview of a cluster for a server that may join it.

use super::invitation::{self, Invitation};
use crate::cluster::membership::preflight;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::jobs::StoredAction;
use lxd_member::peers::{Remote, Remotes};
use lxd_member::tls;
use lxd_resources::everywhere;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use serde::{Deserialize, Serialize};
use shared_api::certificates::pem;
use shared_api::cluster::{Cluster, ClusterPut, MemberConfigKey};
use shared_api::paths;
use std::collections::BTreeMap;

/// The cluster as a possible joiner sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterPreview {
    /// `host:port` of the member that responded.
    pub address: String,
    /// The cluster's certificate in PEM.
    pub certificate: String,
    /// The SHA-256 of the certificate in hex.
    pub fingerprint: String,
    /// The keys that a joiner has to choose. Empty if the request contains no secret.
    pub member_config: Vec<MemberConfigKey>,
    /// The storage pools and networks of this server that a join deletes, such as `storage pool "fast"`.
    #[serde(default)]
    pub deleted: Vec<String>,
}

/// Inspects the cluster that a join request refers to, without lasting effects there.
///
/// With only an address, it returns the certificate presented there. With a token, or with certificate and password, it
/// also returns how the join would change this server. That requires starting a join and abandoning it. If the daemon is
/// killed in between, the join times out.
///
/// # Errors
/// No member responds, a member presents another certificate, the secret is rejected, or this server has instances or
/// storage pools that prevent the join.
pub async fn inspect_cluster(ctx: &Context, request: &ClusterPut) -> Result<ClusterPreview> {
    let invitation = Invitation::of(request);
    if request.cluster_certificate.is_empty() && invitation.is_err() {
        return fetch_certificate(&invitation::member_address(&request.cluster_address)?).await;
    }

    let invitation = invitation?;
    let cluster = invitation::connect(ctx, &invitation).await?;
    let seen = fetch_certificate(cluster.address()).await?;
    if seen.fingerprint != invitation.fingerprint {
        return Err(invitation::mismatch(cluster.address()));
    }

    let shown = invitation::show(ctx, &invitation, &cluster).await;
    shown.map_err(|error| error.prefix("Failed to setup trust relationship with cluster"))?;

    // An open join keeps other servers from using the token, so it is also abandoned if the preview fails.
    let preview = preview_join(ctx, &cluster, seen).await;
    let abandoned = cluster.delete(paths::INTERNAL_CLUSTER_JOIN).await;
    let preview = preview?;
    abandoned.map(|()| preview)
}

/// Returns the certificate that the server at an address presents.
async fn fetch_certificate(address: &str) -> Result<ClusterPreview> {
    let der = Remote::certificate_at(address).await?;
    Ok(ClusterPreview {
        address: address.to_owned(),
        certificate: pem(&der),
        fingerprint: tls::fingerprint(&der),
        ..ClusterPreview::default()
    })
}

/// Adds how a join would change this server.
async fn preview_join(
    ctx: &Context,
    cluster: &Remotes,
    seen: ClusterPreview,
) -> Result<ClusterPreview> {
    preflight::require_no_instances(ctx).await?;
    let Cluster { member_config, .. } = cluster.get(paths::CLUSTER).await?;
    let deleted = deleted_by_join(ctx, cluster).await?.into_keys().collect();
    Ok(ClusterPreview { member_config, deleted, ..seen })
}

/// Returns the storage pools and networks of this server that a join deletes, see [`everywhere::deleted_by_join`].
pub(super) async fn deleted_by_join(
    ctx: &Context,
    cluster: &Remotes,
) -> Result<BTreeMap<String, StoredAction>> {
    let mut deleted = everywhere::deleted_by_join::<Pools>(ctx, cluster).await?;
    deleted.extend(everywhere::deleted_by_join::<Networks>(ctx, cluster).await?);
    Ok(deleted)
}
