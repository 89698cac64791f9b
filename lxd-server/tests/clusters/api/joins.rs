//! Tests of joins in progress, from the joiner's and the cluster's side.

use super::{loopback, remote, server};
use axum::http::Method;
use lxd_control::cluster;
use lxd_member::access::Caller;
use lxd_member::tls::KeyPair;
use serde_json::{Value, json};
use shared_api::cluster::{JoinToken, JoinTokenMetadata, MembersPost};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn the_configuration_can_be_changed_while_the_server_joins_a_cluster() {
    let server = server().await;
    let address = loopback();
    let joining = server.ctx.jobs.lock([cluster::MEMBERSHIP]).await;
    let config = json!({"user.a": "1", "core.https_address": address});
    let response =
        tokio::time::timeout(Duration::from_secs(20), server.patch(config.clone())).await;
    assert_eq!(response.unwrap().status, 200);
    assert_eq!(server.config().await, config);
    // The cluster already knows this address.
    let response = server.patch(json!({"cluster.https_address": loopback()})).await;
    let text = "cluster.https_address cannot be removed, or changed during a join";
    assert_eq!(response.error().1, text);
    drop(joining);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_survives_a_wrong_clock() {
    let server = server().await;
    cluster::bootstrap(&server.ctx, &"n1".parse().unwrap(), &loopback()).await.unwrap();
    let post = MembersPost { server_name: "n2".to_owned(), ..MembersPost::default() };
    let operation = cluster::invite(&server.ctx, &Caller::Daemon, &post).await.unwrap();
    let metadata = Value::Object(operation.metadata.clone().unwrap());
    let metadata: JoinTokenMetadata = serde_json::from_value(metadata).unwrap();
    let token = JoinToken::from(metadata).encode();
    let joiner = remote(Some(&KeyPair::generate("n2", &[]).unwrap()));
    let body = json!({"type": "server", "password": token, "name": "n2"}).to_string();
    let admitted = server.send(&joiner, Method::POST, "/1.0/certificates", &body).await;
    assert_eq!(admitted.status, 201, "{}", admitted.text);
    // Simulates that a member whose clock is far behind has admitted the joiner.
    let behind = "UPDATE joins SET expires_at = '2001-01-01T00:00:00Z'";
    server.ctx.db.execute(behind).await.unwrap();
    assert_eq!(server.get(&joiner, "/1.0/storage-pools").await.status, 200);
    let renewed = server.send(&joiner, Method::POST, "/internal/cluster/join", "null").await;
    assert_eq!(renewed.status, 200, "{}", renewed.text);
    server.stop().await;
}
