//! The doctor of a standalone server.

use shared_api::finding::Finding;
use shared_api::paths;

use super::{SOCKET, server};

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_server_needs_no_majority() {
    let server = server().await;
    let response = server.get(&SOCKET, paths::CLUSTER_DOCTOR).await;
    let findings: Vec<Finding> = serde_json::from_value(response.metadata()).unwrap();

    // The machine of the test can have warnings, such as a full disk.
    assert!(findings.iter().all(|one| one.problem.contains("on this server")), "{findings:?}");
    server.stop().await;
}
