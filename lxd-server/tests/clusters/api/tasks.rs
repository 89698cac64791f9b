//! The status of background tasks in the state of a member and in the metrics.

use axum::http::Method;
use serde_json::json;

use super::metrics::add;
use super::{SOCKET, loopback, server};
use lxd_control::cluster;

#[tokio::test(flavor = "multi_thread")]
async fn administrators_see_the_failure_of_a_task() {
    let server = server().await;
    cluster::bootstrap(&server.ctx, &"n1".parse().unwrap(), &loopback()).await.unwrap();
    let run = async || {
        server.send(&SOCKET, Method::POST, "/internal/test/tasks/daily-backup", "").await.status
    };
    assert_eq!(run().await, 200);
    let directory = server.ctx.dir.join("backups/cluster");
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::write(&directory, "").unwrap();
    assert_eq!(run().await, 500);

    let url = "/1.0/cluster/members/n1/state";
    let task = server.get(&SOCKET, url).await.metadata()["health"]["tasks"]["daily-backup"].clone();
    let error = task["last_error"].as_str().unwrap();
    assert!(error.starts_with("Failed to create the directory of the backups"), "{task}");
    assert_eq!(task["failing_since"], task["last_run"]);
    let metrics = server.get(&SOCKET, "/1.0/metrics").await.text;
    for (name, value) in [("runs", &task["runs"]), ("failures", &task["failures"])] {
        let line = format!("lxd_task_{name}_total{{task=\"daily-backup\"}} {value}\n");
        assert!(metrics.contains(&line), "{line} in {metrics}");
    }

    let restricted = json!({"type": "client", "restricted": true, "projects": ["default"]});
    let state = server.get(&add(&server, "client", restricted).await, url).await;
    assert_eq!((state.status, state.metadata()["health"].get("tasks")), (200, None));
    server.stop().await;
}
