//! Requests of browsers: the files of the web interface, other sites, and the login with a token.

use std::fs;
use std::os::unix::fs::symlink;

use shared_api::certificates::{AddToken, AddTokenMetadata};

use super::*;
use lxd_server::api::with_web_interface;

const PAGE: &str = "<html>start</html>";

/// Starts a server whose web interface is a link to a folder, beside which is a secret.
async fn with_page() -> (Server, tempfile::TempDir) {
    let outer = tempfile::tempdir().unwrap();
    let path = |name: &str| outer.path().join(name);
    fs::create_dir_all(path("v1/assets")).unwrap();
    for (name, text) in [
        ("v1/index.html", PAGE),
        ("v1/assets/a b.js", "script"),
        ("v1/.env", "secret"),
        ("secret", "secret"),
    ] {
        fs::write(path(name), text).unwrap();
    }
    for (target, link) in [("v1", "ui"), ("secret", "v1/out"), ("", "v1/up")] {
        symlink(path(target), path(link)).unwrap();
    }
    let server = server().await;
    (Server { router: with_web_interface(server.router, Some(path("ui"))), ..server }, outer)
}

async fn get_with(server: &Server, url: &str, headers: &[(&str, &str)]) -> TestResponse {
    let add = |request: axum::http::request::Builder, (name, value): &(&str, &str)| {
        request.header(*name, *value)
    };
    let request = headers.iter().fold(Request::get(url), add);
    server.send_request(&remote(None), request.body(Body::empty()).unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn web_interface_is_served_to_everybody() {
    let (server, _folder) = with_page().await;
    // A link on another site may lead to the web interface.
    let browser = [("User-Agent", "Mozilla/5.0 (like Gecko)"), ("Sec-Fetch-Site", "cross-site")];
    for url in ["/", "/ui"] {
        let response = get_with(&server, url, &browser).await;
        assert_eq!(response.status, 307, "{url}");
        assert_eq!(response.head.headers()["location"], "/ui/");
    }
    assert_eq!(server.get(&remote(None), "/").await.metadata(), json!(["/1.0"]));
    for (url, kind, text) in [
        ("/ui/", "text/html", PAGE),
        ("/ui/project/default/instance/web/logs/lxc.log?a=b", "text/html", PAGE),
        ("/ui/assets", "text/html", PAGE),
        ("/ui/assets/a%20b.js", "text/javascript", "script"),
    ] {
        let response = get_with(&server, url, &browser).await;
        let header = |name: &str| response.head.headers()[name].to_str().unwrap();
        assert_eq!((response.status, &*response.text), (200, text), "{url}");
        assert_eq!(header("content-type"), format!("{kind}; charset=utf-8"));
        assert_eq!(header("content-security-policy"), "frame-ancestors 'self'");
        assert_eq!(header("x-content-type-options"), "nosniff");
        let again = get_with(&server, url, &[("If-None-Match", header("etag"))]).await;
        assert_eq!((again.status, &*again.text), (304, ""), "{url}");
    }
    assert_eq!(server.get(&SOCKET, "/1.0/profiles/default").await.metadata()["name"], "default");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_path_leads_out_of_the_web_interface() {
    let (server, folder) = with_page().await;
    let absolute = format!("{}/secret", folder.path().display());
    let paths = ["../secret", "%2e%2e%2fsecret", "assets/../../secret", "out", "up/secret", ".env"];
    for path in paths.into_iter().chain([&*absolute, "a%00b"]) {
        assert_eq!(server.get(&remote(None), &format!("/ui/{path}")).await.text, PAGE, "{path}");
    }
    fs::remove_file(folder.path().join("ui")).unwrap();
    let text = "The folder in LXD_UI has no index.html".to_owned();
    assert_eq!(server.get(&remote(None), "/ui/").await.error(), (404, text));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn origins_are_compared_if_a_browser_does_not_name_the_site() {
    let server = server().await;
    for (host, origin, status) in [
        ("lxd.example:8443", "https://LXD.example:8443", 200),
        ("lxd.example", "https://lxd.example", 200),
        ("[::1]:8443", "https://[::1]:8443", 200),
        // The Python libraries ws4py and websocket-client.
        ("localhost:None", "ws+unix://localhost", 200),
        ("lxd.example:8443", "http://lxd.example:8443", 200),
        ("lxd.example", "http://lxd.example", 403),
        ("lxd.example:8443", "https://lxd.example", 403),
        ("lxd.example:8443", "https://other.example:8443", 403),
        ("lxd.example:8443", "null", 403),
    ] {
        let response = get_with(&server, "/1.0", &[("Host", host), ("Origin", origin)]).await;
        assert_eq!(response.status, status, "{origin} at {host}");
    }
    server.patch(json!({"core.https_allowed_origin": "https://other.example"})).await;
    let headers = [("Host", "lxd.example"), ("Origin", "https://other.example")];
    assert_eq!(get_with(&server, "/1.0", &headers).await.status, 200);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn login_page_adds_a_certificate_with_a_token() {
    let server = server().await;
    super::trust::create_cluster(&server).await;
    let created =
        server.send_line(r#"POST /1.0/certificates {"token":true,"type":"client","name":"ui"}"#);
    let metadata = created.await.metadata()["metadata"].clone();
    let token = AddToken::from(serde_json::from_value::<AddTokenMetadata>(metadata).unwrap());
    let token = token.encode();
    let log_in = async |peer: &Peer, token: &str| {
        let body = json!({"trust_token": token}).to_string();
        server.send(peer, Method::POST, "/1.0/auth/identities/tls", &body).await.error()
    };
    let [browser, other] =
        ["a", "b"].map(|name| remote(KeyPair::generate(name, &[]).ok().as_ref()));
    assert!(log_in(&browser, "guess").await.1.starts_with("Invalid trust token"));
    assert!(log_in(&remote(None), &token).await.1.starts_with("No client certificate"));
    assert_eq!(log_in(&browser, &token).await.0, 201);
    assert_eq!(server.get(&browser, "/1.0").await.metadata()["auth"], "trusted");
    assert_eq!(log_in(&other, &token).await.0, 403);
    server.stop().await;
}
