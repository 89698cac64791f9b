//! Access control: every path and method, requested by untrusted clients and with each kind of certificate.

use std::collections::BTreeSet;

use super::*;

/// Every method and path of the API, and whether it admits (`+`) or rejects (`-`) these callers: an untrusted client, a
/// metrics certificate, a certificate that is restricted to the project `default`, and an unrestricted one.
const TABLE: &[(&str, &str, &str)] = &[
    ("GET", "/", "++++"),
    ("GET", "/1.0", "++++"),
    ("PUT", "/1.0", "---+"),
    ("PATCH", "/1.0", "---+"),
    ("POST", "/1.0/auth/identities/tls", "++++"),
    ("GET", "/1.0/backup-targets", "--++"),
    ("POST", "/1.0/backup-targets", "---+"),
    ("GET", "/1.0/backup-targets/{name}", "--++"),
    ("PUT", "/1.0/backup-targets/{name}", "---+"),
    ("DELETE", "/1.0/backup-targets/{name}", "---+"),
    ("GET", "/1.0/backup-targets/{name}/backups", "--++"),
    ("POST", "/1.0/backup-targets/{name}/backups", "--++"),
    ("DELETE", "/1.0/backup-targets/{name}/backups/{id}", "---+"),
    ("POST", "/1.0/backup-targets/{name}/download", "--++"),
    ("POST", "/1.0/backup-targets/{name}/files", "--++"),
    ("GET", "/1.0/backup-targets/{name}/plan", "---+"),
    ("POST", "/1.0/backup-targets/{name}/prune", "---+"),
    ("POST", "/1.0/backup-targets/{name}/restore", "--++"),
    ("GET", "/1.0/backup-targets/{name}/state", "---+"),
    ("POST", "/1.0/backup-targets/{name}/test", "--++"),
    ("GET", "/1.0/certificates", "--++"),
    // Authentication is part of the use case.
    ("POST", "/1.0/certificates", "++++"),
    ("GET", "/1.0/certificates/{fingerprint}", "--++"),
    ("PUT", "/1.0/certificates/{fingerprint}", "--++"),
    ("PATCH", "/1.0/certificates/{fingerprint}", "--++"),
    ("DELETE", "/1.0/certificates/{fingerprint}", "---+"),
    ("GET", "/1.0/cluster", "--++"),
    ("PUT", "/1.0/cluster", "---+"),
    ("GET", "/1.0/cluster/backup", "---+"),
    ("POST", "/1.0/cluster/keys", "---+"),
    ("GET", "/1.0/cluster/groups", "--++"),
    ("POST", "/1.0/cluster/groups", "---+"),
    ("GET", "/1.0/cluster/groups/{name}", "--++"),
    ("PUT", "/1.0/cluster/groups/{name}", "---+"),
    ("PATCH", "/1.0/cluster/groups/{name}", "---+"),
    ("POST", "/1.0/cluster/groups/{name}", "---+"),
    ("DELETE", "/1.0/cluster/groups/{name}", "---+"),
    ("PUT", "/1.0/cluster/certificate", "---+"),
    ("GET", "/1.0/cluster/history", "---+"),
    ("GET", "/1.0/cluster/members", "--++"),
    ("POST", "/1.0/cluster/members", "---+"),
    ("GET", "/1.0/cluster/members/{name}", "--++"),
    ("PUT", "/1.0/cluster/members/{name}", "---+"),
    ("PATCH", "/1.0/cluster/members/{name}", "---+"),
    ("POST", "/1.0/cluster/members/{name}", "---+"),
    ("DELETE", "/1.0/cluster/members/{name}", "---+"),
    ("GET", "/1.0/cluster/members/{name}/evacuation", "---+"),
    ("GET", "/1.0/cluster/members/{name}/state", "--++"),
    ("POST", "/1.0/cluster/members/{name}/state", "---+"),
    ("GET", "/1.0/cluster/upgrade", "---+"),
    ("GET", "/1.0/cluster/roles", "--++"),
    ("GET", "/1.0/events", "--++"),
    ("GET", "/1.0/images", "++++"),
    ("POST", "/1.0/images", "--++"),
    ("GET", "/1.0/images/aliases", "--++"),
    ("POST", "/1.0/images/aliases", "--++"),
    ("GET", "/1.0/images/aliases/{name}", "++++"),
    ("PUT", "/1.0/images/aliases/{name}", "--++"),
    ("POST", "/1.0/images/aliases/{name}", "--++"),
    ("DELETE", "/1.0/images/aliases/{name}", "--++"),
    ("GET", "/1.0/images/{fingerprint}", "++++"),
    ("PUT", "/1.0/images/{fingerprint}", "--++"),
    ("PATCH", "/1.0/images/{fingerprint}", "--++"),
    ("DELETE", "/1.0/images/{fingerprint}", "--++"),
    ("GET", "/1.0/images/{fingerprint}/export", "++++"),
    ("POST", "/1.0/images/{fingerprint}/refresh", "--++"),
    ("POST", "/1.0/images/{fingerprint}/secret", "--++"),
    ("GET", "/1.0/instances", "--++"),
    ("PUT", "/1.0/instances", "--++"),
    ("POST", "/1.0/instances", "--++"),
    ("GET", "/1.0/instances/{name}", "--++"),
    ("PUT", "/1.0/instances/{name}", "--++"),
    ("PATCH", "/1.0/instances/{name}", "--++"),
    ("POST", "/1.0/instances/{name}", "--++"),
    ("DELETE", "/1.0/instances/{name}", "--++"),
    ("GET", "/1.0/instances/{name}/export", "--++"),
    ("GET", "/1.0/instances/{name}/backups", "--++"),
    ("POST", "/1.0/instances/{name}/backups", "--++"),
    ("GET", "/1.0/instances/{name}/backups/{backup}", "--++"),
    ("POST", "/1.0/instances/{name}/backups/{backup}", "--++"),
    ("DELETE", "/1.0/instances/{name}/backups/{backup}", "--++"),
    ("GET", "/1.0/instances/{name}/backups/{backup}/export", "--++"),
    ("GET", "/1.0/instances/{name}/console", "--++"),
    ("POST", "/1.0/instances/{name}/console", "--++"),
    ("DELETE", "/1.0/instances/{name}/console", "--++"),
    ("POST", "/1.0/instances/{name}/exec", "--++"),
    ("POST", "/1.0/instances/{name}/rebuild", "--++"),
    ("GET", "/1.0/instances/{name}/files", "--++"),
    ("POST", "/1.0/instances/{name}/files", "--++"),
    ("DELETE", "/1.0/instances/{name}/files", "--++"),
    ("GET", "/1.0/instances/{name}/logs", "--++"),
    ("GET", "/1.0/instances/{name}/logs/{file}", "--++"),
    ("DELETE", "/1.0/instances/{name}/logs/{file}", "--++"),
    ("GET", "/1.0/instances/{name}/metadata", "--++"),
    ("PUT", "/1.0/instances/{name}/metadata", "--++"),
    ("PATCH", "/1.0/instances/{name}/metadata", "--++"),
    ("GET", "/1.0/instances/{name}/metadata/templates", "--++"),
    ("POST", "/1.0/instances/{name}/metadata/templates", "--++"),
    ("DELETE", "/1.0/instances/{name}/metadata/templates", "--++"),
    ("GET", "/1.0/instances/{name}/snapshots", "--++"),
    ("POST", "/1.0/instances/{name}/snapshots", "--++"),
    ("GET", "/1.0/instances/{name}/snapshots/{snapshot}", "--++"),
    ("PUT", "/1.0/instances/{name}/snapshots/{snapshot}", "--++"),
    ("PATCH", "/1.0/instances/{name}/snapshots/{snapshot}", "--++"),
    ("POST", "/1.0/instances/{name}/snapshots/{snapshot}", "--++"),
    ("DELETE", "/1.0/instances/{name}/snapshots/{snapshot}", "--++"),
    ("GET", "/1.0/instances/{name}/sftp", "--++"),
    ("GET", "/1.0/instances/{name}/state", "--++"),
    ("PUT", "/1.0/instances/{name}/state", "--++"),
    ("GET", "/1.0/metadata/configuration", "++++"),
    ("GET", "/1.0/metrics", "-+-+"),
    ("GET", "/1.0/network-acls", "--++"),
    ("POST", "/1.0/network-acls", "---+"),
    ("GET", "/1.0/network-acls/{name}", "--++"),
    ("PUT", "/1.0/network-acls/{name}", "---+"),
    ("PATCH", "/1.0/network-acls/{name}", "---+"),
    ("POST", "/1.0/network-acls/{name}", "---+"),
    ("DELETE", "/1.0/network-acls/{name}", "---+"),
    ("GET", "/1.0/network-allocations", "--++"),
    ("GET", "/1.0/network-zones", "--++"),
    ("POST", "/1.0/network-zones", "---+"),
    ("GET", "/1.0/network-zones/{name}", "--++"),
    ("PUT", "/1.0/network-zones/{name}", "---+"),
    ("PATCH", "/1.0/network-zones/{name}", "---+"),
    ("DELETE", "/1.0/network-zones/{name}", "---+"),
    ("GET", "/1.0/network-zones/{name}/records", "--++"),
    ("POST", "/1.0/network-zones/{name}/records", "---+"),
    ("GET", "/1.0/network-zones/{name}/records/{record}", "--++"),
    ("PUT", "/1.0/network-zones/{name}/records/{record}", "---+"),
    ("PATCH", "/1.0/network-zones/{name}/records/{record}", "---+"),
    ("DELETE", "/1.0/network-zones/{name}/records/{record}", "---+"),
    ("GET", "/1.0/networks", "--++"),
    ("POST", "/1.0/networks", "---+"),
    ("GET", "/1.0/networks/{name}", "--++"),
    ("PUT", "/1.0/networks/{name}", "---+"),
    ("PATCH", "/1.0/networks/{name}", "---+"),
    ("POST", "/1.0/networks/{name}", "---+"),
    ("DELETE", "/1.0/networks/{name}", "---+"),
    ("GET", "/1.0/networks/{name}/forwards", "--++"),
    ("POST", "/1.0/networks/{name}/forwards", "---+"),
    ("GET", "/1.0/networks/{name}/forwards/{address}", "--++"),
    ("PUT", "/1.0/networks/{name}/forwards/{address}", "---+"),
    ("PATCH", "/1.0/networks/{name}/forwards/{address}", "---+"),
    ("DELETE", "/1.0/networks/{name}/forwards/{address}", "---+"),
    ("GET", "/1.0/networks/{name}/leases", "--++"),
    ("GET", "/1.0/networks/{name}/load-balancers", "--++"),
    ("POST", "/1.0/networks/{name}/load-balancers", "---+"),
    ("GET", "/1.0/networks/{name}/load-balancers/{address}", "--++"),
    ("PUT", "/1.0/networks/{name}/load-balancers/{address}", "---+"),
    ("PATCH", "/1.0/networks/{name}/load-balancers/{address}", "---+"),
    ("DELETE", "/1.0/networks/{name}/load-balancers/{address}", "---+"),
    ("GET", "/1.0/networks/{name}/load-balancers/{address}/state", "--++"),
    ("GET", "/1.0/networks/{name}/state", "--++"),
    ("GET", "/1.0/operations", "--++"),
    ("GET", "/1.0/operations/{id}", "--++"),
    ("DELETE", "/1.0/operations/{id}", "--++"),
    ("GET", "/1.0/operations/{id}/wait", "--++"),
    ("GET", "/1.0/operations/{id}/websocket", "++++"),
    ("GET", "/1.0/profiles", "--++"),
    ("POST", "/1.0/profiles", "--++"),
    ("GET", "/1.0/profiles/{name}", "--++"),
    ("PUT", "/1.0/profiles/{name}", "--++"),
    ("PATCH", "/1.0/profiles/{name}", "--++"),
    ("POST", "/1.0/profiles/{name}", "--++"),
    ("DELETE", "/1.0/profiles/{name}", "--++"),
    ("GET", "/1.0/projects", "--++"),
    ("POST", "/1.0/projects", "---+"),
    ("GET", "/1.0/projects/{name}", "--++"),
    ("PUT", "/1.0/projects/{name}", "---+"),
    ("PATCH", "/1.0/projects/{name}", "---+"),
    ("POST", "/1.0/projects/{name}", "---+"),
    ("DELETE", "/1.0/projects/{name}", "---+"),
    ("GET", "/1.0/projects/{name}/state", "--++"),
    ("GET", "/1.0/resources", "--++"),
    ("GET", "/1.0/storage-pools", "--++"),
    ("POST", "/1.0/storage-pools", "---+"),
    ("GET", "/1.0/storage-pools/{name}", "--++"),
    ("PUT", "/1.0/storage-pools/{name}", "---+"),
    ("PATCH", "/1.0/storage-pools/{name}", "---+"),
    ("DELETE", "/1.0/storage-pools/{name}", "---+"),
    ("GET", "/1.0/storage-pools/{name}/resources", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", "--++"),
    ("PUT", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", "--++"),
    ("PATCH", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", "--++"),
    ("DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/export", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", "--++"),
    ("DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", "--++"),
    ("PUT", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", "--++"),
    ("PATCH", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", "--++"),
    ("POST", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", "--++"),
    ("DELETE", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}", "--++"),
    ("GET", "/1.0/storage-pools/{name}/volumes/{type}/{volume}/state", "--++"),
    ("GET", "/1.0/storage-volumes", "--++"),
    ("GET", "/1.0/storage-volumes/{type}", "--++"),
    ("GET", "/1.0/protection", "--++"),
    ("GET", "/1.0/protection/failover", "---+"),
    ("POST", "/1.0/protection/failover", "---+"),
    ("POST", "/1.0/protection/keep-running", "---+"),
    ("GET", "/1.0/protection/policies", "--++"),
    ("POST", "/1.0/protection/policies", "---+"),
    ("GET", "/1.0/protection/policies/{name}", "--++"),
    ("PUT", "/1.0/protection/policies/{name}", "---+"),
    ("DELETE", "/1.0/protection/policies/{name}", "---+"),
    ("GET", "/1.0/warnings", "---+"),
    ("GET", "/1.0/warnings/{id}", "---+"),
    ("PUT", "/1.0/warnings/{id}", "---+"),
    ("PATCH", "/1.0/warnings/{id}", "---+"),
    ("DELETE", "/1.0/warnings/{id}", "---+"),
    // Only for the unix socket, members and joiners.
    ("GET", "/internal/images/{fingerprint}/{part}", "----"),
    ("DELETE", "/internal/images/{fingerprint}/{part}", "----"),
    ("GET", "/internal/instances", "----"),
    ("GET", "/internal/instances/{id}/data", "----"),
    ("POST", "/internal/instances/{id}/data", "----"),
    ("POST", "/internal/instances/{id}/move", "----"),
    ("PUT", "/internal/networks/{name}", "----"),
    ("DELETE", "/internal/networks/{name}", "----"),
    ("PUT", "/internal/profiles/{name}", "----"),
    ("GET", "/internal/backup-runs", "----"),
    ("POST", "/internal/backup-targets/{name}", "----"),
    ("GET", "/internal/events", "----"),
    ("POST", "/internal/failover", "----"),
    ("POST", "/internal/failover/data", "----"),
    ("POST", "/internal/lease", "----"),
    ("POST", "/internal/round", "----"),
    ("GET", "/internal/memory", "----"),
    ("POST", "/internal/init/obstacles", "----"),
    ("POST", "/internal/init/password", "----"),
    ("POST", "/internal/init/survey", "----"),
    ("GET", "/internal/ready", "----"),
    ("GET", "/internal/recover", "----"),
    ("POST", "/internal/recover", "----"),
    ("GET", "/internal/requests/{id}", "----"),
    ("PUT", "/internal/shutdown", "----"),
    ("GET", "/internal/sql", "----"),
    ("POST", "/internal/sql", "----"),
    ("GET", "/internal/storage-pools/{name}", "----"),
    ("PUT", "/internal/storage-pools/{name}", "----"),
    ("DELETE", "/internal/storage-pools/{name}", "----"),
    ("POST", "/internal/streams/{id}", "----"),
    ("DELETE", "/internal/streams/{id}", "----"),
    ("POST", "/internal/volumes", "----"),
    ("POST", "/internal/cluster/accept", "----"),
    ("POST", "/internal/cluster/activate/{node}", "----"),
    ("POST", "/internal/cluster/address", "----"),
    ("PUT", "/internal/cluster/certificate", "----"),
    ("GET", "/internal/cluster/daemon", "----"),
    ("GET", "/internal/cluster/history", "----"),
    ("POST", "/internal/cluster/join", "----"),
    ("DELETE", "/internal/cluster/join", "----"),
    ("POST", "/internal/cluster/leave", "----"),
    ("GET", "/internal/cluster/log", "----"),
    ("POST", "/internal/cluster/preflight", "----"),
    ("POST", "/internal/cluster/reach", "----"),
    ("POST", "/internal/cluster/rejoin", "----"),
    // Only for servers that were removed from the cluster.
    ("GET", "/internal/cluster/removal", "----"),
];
pub(super) const METHODS: [&str; 5] = ["GET", "PUT", "PATCH", "POST", "DELETE"];
/// Paths whose requests name a project, which a restricted client must be allowed to use.
const OF_PROJECTS: [&str; 13] = [
    "/1.0/backup-targets/{name}/backups",
    "/1.0/backup-targets/{name}/download",
    "/1.0/backup-targets/{name}/restore",
    "/1.0/network-allocations",
    "/1.0/storage-volumes",
    "/1.0/profiles",
    "/1.0/network-acls",
    "/1.0/networks",
    "/1.0/operations",
    "/1.0/events",
    "/1.0/images",
    "/1.0/instances",
    "/1.0/storage-pools/{name}/volumes",
];
/// Lists that ignore the project if all are requested, and then only contain those of a restricted client.
const OF_ALL_PROJECTS: [&str; 9] = [
    "/1.0/backup-targets/{name}/backups",
    "/1.0/events",
    "/1.0/instances",
    "/1.0/network-allocations",
    "/1.0/operations",
    "/1.0/storage-pools/{name}/volumes",
    "/1.0/storage-pools/{name}/volumes/{type}",
    "/1.0/storage-volumes",
    "/1.0/storage-volumes/{type}",
];
/// Every path of the API.
const PATHS: &str = include_str!("../../../../shared-api/src/paths.rs");

#[tokio::test(flavor = "multi_thread")]
async fn every_endpoint_admits_only_the_callers_in_the_table() {
    let server = server().await;
    let callers = callers(&server).await;
    let paths: BTreeSet<&str> = paths().collect();
    let known: BTreeSet<&str> = TABLE.iter().map(|(_, path, _)| *path).collect();
    assert_eq!(known, paths, "the table has a row for each path");
    for path in paths {
        for method in METHODS {
            let row = TABLE.iter().find(|row| (row.0, row.1) == (method, path));
            for (index, (name, peer)) in callers.iter().enumerate() {
                let response = send(&server, peer, method, &fill_in(path)).await;
                let is_rejected = response.error() == (403, "not authorized".to_owned());
                let what =
                    format!("{method} {path} by {name}: {} {}", response.status, response.text);
                match row {
                    Some((.., let_in)) => {
                        assert_eq!(is_rejected, let_in.as_bytes()[index] == b'-', "{what}");
                        assert_ne!(response.status, 501, "{what}");
                    }
                    None if *name == "full" => assert_eq!(response.status, 501, "{what}"),
                    None => assert!(is_rejected || response.status == 501, "{what}"),
                }
            }
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_certificates_cannot_access_other_projects() {
    let server = server().await;
    let callers = callers(&server).await;
    let (_, restricted) = &callers[2];
    for (method, path, _) in TABLE {
        if !OF_PROJECTS.iter().any(|of| path.starts_with(of)) || path.contains("{id}") {
            continue;
        }
        for query in ["project=secret", "project=secret&all-projects=true"] {
            if query.contains("all") && *method == "GET" && OF_ALL_PROJECTS.contains(path) {
                continue;
            }
            let response =
                send(&server, restricted, method, &format!("{}?{query}", fill_in(path))).await;
            let rejected = (403, "not authorized".to_owned());
            assert_eq!(response.error(), rejected, "{method} {path}?{query}");
        }
    }
    // The error does not reveal whether the project exists.
    assert_eq!(server.send_line(r#"POST /1.0/projects {"name":"secret"}"#).await.status, 201);
    let other = server.get(restricted, "/1.0/projects/secret").await;
    assert_eq!(other.error(), (403, "not authorized".to_owned()));
    assert_eq!(
        server.get(restricted, "/1.0/projects").await.metadata(),
        json!(["/1.0/projects/default"])
    );
    let shown = server.get(restricted, "/1.0/certificates").await.metadata();
    assert_eq!(shown.as_array().map(Vec::len), Some(1));
    assert_eq!(server.get(restricted, "/1.0").await.metadata()["config"], Value::Null);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_certificates_cannot_see_operations_of_other_projects() {
    let server = server().await;
    let callers = callers(&server).await;
    let (_, restricted) = &callers[2];
    for (project, visible) in [(Some("secret"), false), (Some("default"), true), (None, false)] {
        let task = crate::operations::NewOperation {
            project: project.map(str::to_owned),
            may_cancel: true,
            ..Default::default()
        };
        let running = server.ctx.operations.spawn(task, |progress| async move {
            progress.cancelled().await;
            progress.check_cancelled()
        });
        let url = format!("/1.0/operations/{}", running.unwrap().id);
        let status = if visible { 200 } else { 404 };
        assert_eq!(server.get(restricted, &url).await.status, status, "{project:?}");
        let wait = server.get(restricted, &format!("{url}/wait?timeout=0")).await;
        assert_eq!(wait.status, status, "{project:?}");
        let cancelled = server.send(restricted, Method::DELETE, &url, "").await.status;
        assert_eq!(cancelled, status, "{project:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_members_forward_requests_for_others() {
    let server = server().await;
    let name = "n1".parse().unwrap();
    cluster::bootstrap(&server.ctx, &name, &loopback()).await.unwrap();
    let callers = callers(&server).await;
    let fingerprint = |peer: &Peer| match peer {
        Peer::Tls { certificate: Some(certificate), .. } => certificate.fingerprint.clone(),
        _ => panic!("{peer:?} has no certificate"),
    };
    let [untrusted, _, restricted, full] = callers.each_ref().map(|(_, peer)| fingerprint(peer));
    let send = async |peer: &Peer, path: &str, username: &str, protocol: &str| {
        let request = Request::get(path)
            .header("X-LXD-forwarded-username", username)
            .header("X-LXD-forwarded-protocol", protocol)
            .header("X-LXD-forwarded-address", "10.0.0.7:1");
        server.send_request(peer, request.body(Body::empty()).unwrap()).await
    };
    let (path, member) = ("/internal/test/caller", remote(Some(&server.ctx.tls.server())));
    for (peer, client, protocol, expected) in [
        (&member, &*restricted, "tls", Some((&*restricted, false))),
        (&member, &*full, "tls", Some((&*full, true))),
        (&member, "root", "unix", Some(("root", true))),
        (&member, &*untrusted, "tls", None),
        // The certificate of a member does not identify a client.
        (&member, &*server.ctx.tls.server().fingerprint, "tls", None),
        // A client cannot impersonate another one.
        (&callers[2].1, &*full, "tls", Some((&*restricted, false))),
    ] {
        let response = send(peer, path, client, protocol).await;
        let Some((username, is_admin)) = expected else {
            assert_eq!(response.error(), (403, "not authorized".to_owned()));
            continue;
        };
        let caller = response.metadata();
        assert_eq!(caller["requestor"]["username"], username);
        assert_eq!(caller["is_admin"], is_admin);
    }
    // Members do not forward clients to endpoints for members.
    let path = "/internal/requests/x";
    assert_eq!(server.get(&member, path).await.status, 200);
    assert_eq!(send(&member, path, "root", "unix").await.status, 403);
    server.stop().await;
}

/// Returns an untrusted client and a client with each kind of certificate.
pub(super) async fn callers(server: &Server) -> [(&'static str, Peer); 4] {
    let mut peers = Vec::new();
    for (name, body) in [
        ("metrics", json!({"type": "metrics"})),
        ("restricted", json!({"type": "client", "restricted": true, "projects": ["default"]})),
        ("full", json!({"type": "client"})),
    ] {
        let key_pair = KeyPair::generate(name, &[]).unwrap();
        let mut body = body;
        body["certificate"] = super::trust::base64(&key_pair).into();
        let added =
            server.send(&SOCKET, Method::POST, "/1.0/certificates", &body.to_string()).await;
        assert_eq!(added.status, 201, "{}", added.text);
        peers.push((name, remote(Some(&key_pair))));
    }
    let [metrics, restricted, full] = peers.try_into().ok().unwrap();
    let untrusted = KeyPair::generate("untrusted", &[]).unwrap();
    [("untrusted", remote(Some(&untrusted))), metrics, restricted, full]
}

/// Sends a request that changes nothing, even if it is admitted.
async fn send(server: &Server, peer: &Peer, method: &str, url: &str) -> TestResponse {
    let body = if ["GET", "DELETE"].contains(&method) { "" } else { "!" };
    let mut response = server.send(peer, method.parse().unwrap(), url, body).await;
    if !response.text.starts_with('{') {
        // Metrics, and the error for event requests without a WebSocket, are not JSON.
        response.text = json!({"error": response.text}).to_string();
    }
    response
}

pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    // The paths after the constants are in functions.
    PATHS.split("pub const ").skip(1).filter_map(|constant| constant.split('"').nth(1))
}

/// Fills in the name of an object that does not exist, except for projects.
fn fill_in(path: &str) -> String {
    let value = match path {
        "/1.0/projects/{name}" | "/1.0/projects/{name}/state" => "default",
        "/internal/cluster/activate/{node}" => "7",
        _ => "nope",
    };
    let mut fill_in = path.to_owned();
    while let Some((before, rest)) = fill_in.clone().split_once('{') {
        let (_, after) = rest.split_once('}').unwrap();
        fill_in = format!("{before}{value}{after}");
    }
    fill_in
}
