//! SQL statements of administrators.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn raft_nodes_lists_the_database_members() {
    let server = server().await;
    let select = r#"POST /internal/sql {"database":"local","query":"SELECT * FROM raft_nodes"}"#;
    let columns = json!(["id", "address", "role", "name"]);
    let standalone = server.send_line(select).await.metadata();
    assert_eq!(standalone["Results"][0]["columns"], columns, "{standalone}");
    assert_eq!(standalone["Results"][0]["rows"], json!([]));

    trust::create_cluster(&server).await;
    let shown = server.send_line(select).await.metadata();
    let member = server.send_line("GET /1.0/cluster/members/n1").await.metadata();
    let address = member["url"].as_str().and_then(|url| url.strip_prefix("https://"));
    assert_eq!(shown["Results"][0]["rows"], json!([[1, address, 0, "n1"]]));
    let delete = r#"POST /internal/sql {"database":"local","query":"DELETE FROM raft_nodes"}"#;
    let (_, text) = server.send_line(delete).await.error();
    assert_eq!(text, "Failed to exec query: cannot modify raft_nodes because it is a view");
    server.stop().await;
}
