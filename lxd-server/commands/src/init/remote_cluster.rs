//! Requests to the cluster that this server is going to join.

use crate::Client;
use lxd_control::cluster::ClusterPreview;
use lxd_member::error::{Error, Kind, Result};
use shared_api::cluster::{ClusterPut, JoinToken};
use shared_api::paths;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// Interval between the starts of two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Time after which the user learns which members have not responded yet.
const NOTICE_DELAY: Duration = Duration::from_secs(1);

/// Waits until a member of the cluster is reachable. Returns immediately if the server does not join a cluster.
///
/// # Errors
/// No member became reachable within the time limit, or a member rejected the server.
pub(super) async fn wait_until_reachable(
    client: &Client,
    request: &ClusterPut,
    limit: Duration,
) -> Result<()> {
    let is_join = !request.cluster_address.is_empty();
    if !is_join || limit.is_zero() {
        return Ok(());
    }
    let mut last = Error::unavailable(format_args!("No response from {}", addresses(request)));
    let attempts = async {
        loop {
            let next_attempt = Instant::now() + RETRY_INTERVAL;
            match client.post::<ClusterPreview>(paths::INTERNAL_INIT_SURVEY, request).await {
                Err(error) if error.kind == Kind::Unavailable => last = error,
                done => return done.map(drop),
            }
            sleep_until(next_attempt).await;
        }
    };
    let done = timeout(limit, with_notice(request, attempts)).await;
    done.unwrap_or(Err(last)).map_err(|error| error.prefix("Failed to join cluster"))
}

/// Returns the cluster's address and certificate, and how a join would change this server.
pub(super) async fn inspect_cluster(
    client: &Client,
    request: &ClusterPut,
) -> Result<ClusterPreview> {
    with_notice(request, client.post(paths::INTERNAL_INIT_SURVEY, request)).await
}

/// Waits for a response, and prints which members were asked if it takes long.
async fn with_notice<T>(request: &ClusterPut, response: impl Future<Output = T>) -> T {
    tokio::pin!(response);
    if let Ok(response) = timeout(NOTICE_DELAY, &mut response).await {
        return response;
    }
    crate::print_notice(format_args!("Waiting for a response from {}", addresses(request)));
    response.await
}

/// Returns the addresses of the members that a request names.
fn addresses(request: &ClusterPut) -> String {
    match JoinToken::decode(&request.cluster_password) {
        Ok(token) => token.addresses.join(", "),
        Err(_) => request.cluster_address.clone(),
    }
}
