//! Access control: every path and method, requested by untrusted clients, with each kind of certificate and in each role.

use std::collections::BTreeSet;

use super::access_table::{ROLES, TABLE};
use super::*;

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
const OF_ALL_PROJECTS: [&str; 14] = [
    "/1.0/images",
    "/1.0/backup-targets/{name}/backups",
    "/1.0/events",
    "/1.0/instances",
    "/1.0/network-acls",
    "/1.0/network-allocations",
    "/1.0/network-zones",
    "/1.0/networks",
    "/1.0/operations",
    "/1.0/profiles",
    "/1.0/storage-pools/{name}/volumes",
    "/1.0/storage-pools/{name}/volumes/{type}",
    "/1.0/storage-volumes",
    "/1.0/storage-volumes/{type}",
];
/// Every path of the API.
const PATHS: &str = concat!(
    include_str!("../../../../shared-api/src/paths.rs"),
    include_str!("../../../../shared-api/src/paths/auth.rs"),
    include_str!("../../../../shared-api/src/paths/ingress.rs"),
    include_str!("../../../../shared-api/src/paths/sites.rs")
);

#[tokio::test(flavor = "multi_thread")]
async fn every_endpoint_admits_only_the_callers_in_the_table() {
    let server = server().await;
    let callers = callers(&server).await;
    let paths: BTreeSet<&str> = paths().collect();
    let known: BTreeSet<&str> = TABLE.iter().map(|(_, path, ..)| *path).collect();
    assert_eq!(known, paths, "the table has a row for each path");
    for path in paths {
        for method in METHODS {
            let row = TABLE.iter().find(|row| (row.0, row.1) == (method, path));
            for (index, (name, peer)) in callers.iter().enumerate() {
                let response = send(&server, peer, method, &fill_in(path)).await;
                let is_rejected = response.is_denied();
                let what =
                    format!("{method} {path} by {name}: {} {}", response.status, response.text);
                match row {
                    Some((.., let_in, _)) => {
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
async fn every_endpoint_admits_only_the_roles_in_the_table() {
    let server = server().await;
    let mut wrong = Vec::new();

    // These roles have the rights of the restricted and of the unrestricted certificate.
    for (column, permission) in
        [(2, "project /1.0/projects/default operator"), (3, "server /1.0 admin")]
    {
        let admits = |certificates: &str, _: &str| certificates.as_bytes()[column] == b'+';
        wrong.extend(differences(&server, &format!("like{column}"), &[permission], admits).await);
    }

    for (letter, permissions) in ROLES {
        if letter == 'u' {
            // The earlier roles would have deleted the instance.
            add_instance(&server).await;
        }
        let admits = |_: &str, roles: &str| roles.contains([letter, '*']);
        wrong.extend(differences(&server, &letter.to_string(), permissions, admits).await);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_certificates_cannot_access_other_projects() {
    let server = server().await;
    let callers = callers(&server).await;
    let (_, restricted) = &callers[2];
    for (method, path, ..) in TABLE {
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
        let task = lxd_member::operations::NewOperation {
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
    let path = "/internal/test/caller";
    let member = remote(Some(&server.ctx.tls.server()));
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

/// Sends each request of the table as a new identity, and describes the responses that contradict `admits`.
async fn differences(
    server: &Server,
    name: &str,
    permissions: &[&str],
    admits: impl Fn(&str, &str) -> bool,
) -> Vec<String> {
    let key_pair = KeyPair::generate(name, &[]).unwrap();
    let identity =
        json!({"name": name, "groups": [name], "certificate": super::trust::base64(&key_pair)});
    create(server, "/1.0/auth/groups", crate::group(name, permissions)).await;
    create(server, "/1.0/auth/identities/tls", identity).await;

    let mut wrong = Vec::new();
    for (method, path, certificates, roles) in TABLE {
        if path.contains("{method}") {
            // A viewer may learn that an identity is missing. The request fails if this one still exists.
            server.send_line(r#"POST /1.0/auth/identities/bearer {"name":"nope"}"#).await;
        }
        let response = send(server, &remote(Some(&key_pair)), method, &fill_in(path)).await;
        if admits(certificates, roles) == response.is_denied() {
            wrong.push(format!("{method} {path} by {name}: {:?}", response.error()));
        }
    }
    wrong
}

async fn add_instance(server: &Server) {
    let root = json!({"type": "disk", "path": "/", "pool": "local"});
    create(server, "/1.0/storage-pools", json!({"name": "local", "driver": "dir"})).await;
    create(
        server,
        "/1.0/instances",
        json!({"name": "nope", "source": {"type": "none"}, "devices": {"root": root}}),
    )
    .await;
    server.ctx.operations.idle().await;
}

async fn create(server: &Server, collection: &str, body: Value) {
    let response = server.send(&SOCKET, Method::POST, collection, &body.to_string()).await;
    assert!(response.status < 300, "{collection}: {}", response.text);
}

/// Sends a request that changes nothing, even if it is admitted.
async fn send(server: &Server, peer: &Peer, method: &str, url: &str) -> TestResponse {
    let body = match method {
        "GET" | "DELETE" => "",
        // These use cases check the caller, so the body has to reach them.
        _ if url.starts_with("/1.0/auth/") => "{}",
        _ => "!",
    };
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
    let mut fill_in = path.replace("{method}", "bearer");
    while let Some((before, rest)) = fill_in.clone().split_once('{') {
        let (_, after) = rest.split_once('}').unwrap();
        fill_in = format!("{before}{value}{after}");
    }
    fill_in
}
