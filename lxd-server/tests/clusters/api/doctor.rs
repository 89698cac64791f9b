//! The doctor of a single server.

use serde_json::json;
use shared_api::health::Finding;
use shared_api::paths;

use super::{SOCKET, remote, server, trust};
use lxd_member::error::Result;
use lxd_member::tasks::{Stage, Task};
use lxd_member::tls::KeyPair;

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_server_needs_no_majority() {
    let server = server().await;
    let response = server.get(&SOCKET, paths::CLUSTER_DOCTOR).await;
    let findings: Vec<Finding> = serde_json::from_value(response.metadata()).unwrap();

    // The machine of the test can have warnings, such as a full disk.
    assert!(
        findings.iter().all(|finding| finding.problem.contains("on this server")),
        "{findings:?}"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn viewers_see_a_broken_task_without_its_error() {
    let server = server().await;
    trust::create_cluster(&server).await;
    server.ctx.tasks.add(&(), Stage::Serving, "broken", |_| Broken);
    let error = server.ctx.tasks.run_once("broken").await.unwrap_err();
    assert_eq!(error.message, "The task panicked: private");

    let key_pair = KeyPair::generate("audit", &[]).unwrap();
    let group = crate::group("audit", &["server /1.0 viewer"]);
    let identity =
        json!({"name": "audit", "groups": ["audit"], "certificate": trust::base64(&key_pair)});
    server.send_line(&format!("POST /1.0/auth/groups {group}")).await;
    server.send_line(&format!("POST /1.0/auth/identities/tls {identity}")).await;

    let seen = server.get(&remote(Some(&key_pair)), paths::CLUSTER_DOCTOR).await.text;
    assert!(seen.contains("The task broken") && !seen.contains("private"), "{seen}");
    assert!(server.get(&SOCKET, paths::CLUSTER_DOCTOR).await.text.contains("private"));
    server.stop().await;
}

struct Broken;

impl Task<()> for Broken {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, _: &()) -> Result<()> {
        panic!("private")
    }
}
