//! Tests of projects and their isolation. The expected responses are those of LXD 5.0.2.

use super::*;

/// Requests that must fail, with the expected status and error.
const INVALID: &[(&str, u16, &str)] = &[
    (r#"POST /1.0/projects {"name":""}"#, 400, "No name provided"),
    (r#"POST /1.0/projects {"name":"a_b"}"#, 400, "Project names may not contain underscores"),
    (r#"POST /1.0/projects {"name":"a'b"}"#, 400, "Project names may not contain quotes"),
    (r#"POST /1.0/projects {"name":"."}"#, 400, "Invalid project name \".\""),
    (
        r#"POST /1.0/projects {"name":"default"}"#,
        409,
        "Failed creating project \"default\": Failed adding database record: This \"projects\" entry already exists",
    ),
    (
        r#"POST /1.0/projects {"name":"d","config":{"features.bogus":"1"}}"#,
        400,
        "Invalid project configuration key \"features.bogus\"",
    ),
    (
        r#"POST /1.0/projects {"name":"d","config":{"features.images":"x"}}"#,
        400,
        "Invalid project configuration key \"features.images\" value: Invalid value for a boolean \"x\"",
    ),
    ("PUT /1.0/projects/nope {}", 404, "Project not found"),
    ("PATCH /1.0/projects/nope {}", 404, "Project not found"),
    (
        r#"POST /1.0/projects/nope {"name":"b"}"#,
        404,
        "Failed loading project \"nope\": Project not found",
    ),
    (r#"POST /1.0/projects/p {"name":"a_b"}"#, 400, "Project names may not contain underscores"),
    (
        r#"POST /1.0/projects/p {"name":"default"}"#,
        409,
        "A project named \"default\" already exists",
    ),
    (r#"POST /1.0/projects/p {"name":"p"}"#, 409, "A project named \"p\" already exists"),
    (r#"POST /1.0/projects/default {"name":"x"}"#, 403, "The 'default' project cannot be renamed"),
    ("DELETE /1.0/projects/nope", 404, "Fetch project \"nope\": Project not found"),
    ("DELETE /1.0/projects/default", 403, "The 'default' project cannot be deleted"),
    ("DELETE /1.0/projects/p", 400, "Only empty projects can be removed"),
    (
        r#"PATCH /1.0/projects/default {"config":{"features.profiles":"false"}}"#,
        400,
        "You can't change the features of the default project",
    ),
    ("PUT /1.0/projects/default {}", 400, "You can't change the features of the default project"),
    (
        r#"PATCH /1.0/projects/p {"config":{"features.profiles":"false"}}"#,
        400,
        "Project feature \"features.profiles\" cannot be disabled on non-empty projects",
    ),
    (
        r#"PATCH /1.0/projects/p {"config":{"features.images":""}}"#,
        400,
        "Project feature \"features.images\" cannot be disabled on non-empty projects",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn invalid_project_requests_fail_like_in_lxd() {
    let server = server().await;
    assert_eq!(server.send_line(r#"POST /1.0/projects {"name":"p"}"#).await.status, 201);
    assert_eq!(server.send_line(r#"POST /1.0/profiles?project=p {"name":"w"}"#).await.status, 201);
    let before = server.send_line("GET /1.0/projects?recursion=1").await.metadata();
    for (request, status, text) in INVALID {
        let response = server.send_line(request).await;
        assert_eq!(response.error(), (*status, (*text).to_owned()), "{request}");
    }
    assert_eq!(server.send_line("GET /1.0/projects?recursion=1").await.metadata(), before);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn projects_are_created_changed_renamed_and_deleted() {
    let server = server().await;
    let filter = Filter { kinds: vec![Kind::Lifecycle], project: Some("é".to_owned()) };
    let mut events = server.ctx.events.subscribe(filter);
    let created = server.send_line(r#"POST /1.0/projects {"name":"é","description":"d"}"#).await;
    assert_eq!((created.status, created.header("location")), (201, "/1.0/projects/%C3%A9"));
    assert_eq!(created.body()["metadata"], Value::Null);
    let url = "/1.0/projects/%C3%A9";
    let shown = server.send_line(&format!("GET {url}")).await;
    let on = json!({
        "features.images": "true", "features.profiles": "true", "features.storage.volumes": "true",
    });
    let own = "/1.0/profiles/default?project=%C3%A9";
    let expected = json!({"config": on, "description": "d", "name": "é", "used_by": [own]});
    assert_eq!(shown.metadata(), expected);

    let stale = server.change_if(url, "abc").await;
    let tag = shown.header("etag").trim_matches('"');
    assert_eq!(stale.error(), (412, format!("ETag doesn't match: {tag} vs abc")));
    let patch = format!(r#"PATCH {url} {{"config":{{"user.a":"1","features.images":"0"}}}}"#);
    assert_eq!(server.send_line(&patch).await.metadata(), json!({}));
    let shown = server.send_line(&format!("GET {url}")).await.metadata();
    let mut config = on.clone();
    (config["user.a"], config["features.images"]) = (json!("1"), json!("0"));
    assert_eq!((&shown["config"], &shown["description"]), (&config, &json!("d")));

    let renamed = server.send_line(&format!(r#"POST {url} {{"name":"q"}}"#)).await;
    assert_eq!(
        (renamed.status, &renamed.metadata()["description"]),
        (202, &json!("Renaming project"))
    );
    let operation = renamed.header("location").to_owned();
    let ended = server.send_line(&format!("GET {operation}/wait")).await.metadata();
    assert_eq!((&ended["status"], &ended["location"]), (&json!("Success"), &json!("none")));
    assert_eq!(server.send_line(&format!("GET {url}")).await.status, 404);
    let shown = server.send_line("GET /1.0/profiles/default?project=q").await.metadata();
    assert_eq!(shown["description"], "Default LXD profile for project é");
    assert_eq!(server.send_line("DELETE /1.0/projects/q").await.metadata(), json!({}));
    let left = server.send_line("GET /1.0/projects").await.metadata();
    assert_eq!(left, json!(["/1.0/projects/default"]));
    for action in ["project-created", "project-updated"] {
        let event = events.next().await.unwrap();
        let received = (&event.metadata["action"], &event.metadata["source"]);
        assert_eq!(received, (&json!(action), &json!(url)));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rename_event_belongs_to_the_new_project() {
    let server = server().await;
    server.send_line(r#"POST /1.0/projects {"name":"a"}"#).await;
    let filter = Filter { kinds: vec![Kind::Lifecycle], project: Some("b".to_owned()) };
    let mut events = server.ctx.events.subscribe(filter);
    server.send_line(r#"POST /1.0/projects/a {"name":"b"}"#).await;
    let event = events.next().await.unwrap();
    let expected = json!({
        "action": "project-renamed", "source": "/1.0/projects/b", "context": {"old_name": "a"},
        "requestor": {"username": "root", "protocol": "unix", "address": "@"},
    });
    assert_eq!(event.metadata, expected);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn projects_without_features_profiles_use_the_default_project() {
    let server = server().await;
    let body = r#"{"name":"p","config":{"features.profiles":"","user.x":"","user.y":"1"}}"#;
    assert_eq!(server.send_line(&format!("POST /1.0/projects {body}")).await.status, 201);
    let shown = server.send_line("GET /1.0/projects/p").await;
    let tag = "\"50a9dacc40591f6b0725fb280390633256fe9a4f98d59f6272983453585e7d88\"";
    assert_eq!((shown.header("etag"), &shown.metadata()["used_by"]), (tag, &json!([])));
    let created = server.send_line(r#"POST /1.0/profiles?project=p {"name":"w"}"#).await;
    assert_eq!(created.header("location"), "/1.0/profiles/w");
    let both = json!(["/1.0/profiles/default", "/1.0/profiles/w"]);
    for url in ["/1.0/profiles", "/1.0/profiles?project=p"] {
        assert_eq!(server.send_line(&format!("GET {url}")).await.metadata(), both);
    }

    let on = r#"PATCH /1.0/projects/p {"config":{"features.profiles":"true"}}"#;
    assert_eq!(server.send_line(on).await.status, 200);
    let own = json!(["/1.0/profiles/default?project=p"]);
    assert_eq!(server.send_line("GET /1.0/profiles?project=p").await.metadata(), own);
    assert_eq!(server.send_line("GET /1.0/profiles").await.metadata(), both);
    let device = r#"{"devices":{"d":{"type":"none"}}}"#;
    server.send_line(&format!("PUT /1.0/profiles/default?project=p {device}")).await;
    let off = r#"PATCH /1.0/projects/p {"config":{"features.profiles":"false"}}"#;
    let rejected = server.send_line(off).await.error();
    assert!(rejected.1.ends_with(": its profile \"default\" has keys or devices"), "{rejected:?}");
    server.send_line("PUT /1.0/profiles/default?project=p {}").await;
    assert_eq!(server.send_line(off).await.status, 200);
    assert_eq!(server.send_line("GET /1.0/profiles?project=p").await.metadata(), both);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_clients_only_access_their_projects() {
    let (server, client) = with_restricted_client().await;
    let names = server.get(&client, "/1.0/projects").await.metadata();
    assert_eq!(names, json!(["/1.0/projects/mine", "/1.0/projects/shared"]));
    // The client's projects: one with separate profiles and one with those of `default`; then projects of others.
    for (project, read, change) in [
        ("mine", 200, true),
        ("shared", 200, false),
        ("other", 403, false),
        ("default", 403, false),
    ] {
        for (method, path, body, status) in [
            (Method::GET, "/1.0/profiles", "", 200),
            (Method::GET, "/1.0/profiles?recursion=1", "", 200),
            (Method::GET, "/1.0/profiles/default", "", 200),
            (Method::POST, "/1.0/profiles", r#"{"name":"new"}"#, 201),
            (Method::PUT, "/1.0/profiles/default", r#"{"description":"x"}"#, 200),
            (Method::PATCH, "/1.0/profiles/default", r#"{"description":"x"}"#, 200),
            (Method::POST, "/1.0/profiles/new", r#"{"name":"newer"}"#, 201),
            (Method::DELETE, "/1.0/profiles/newer", "", 200),
        ] {
            let expected = match method == Method::GET {
                true => read,
                false if change => status,
                false => 403,
            };
            let url =
                format!("{path}{}project={project}", if path.contains('?') { '&' } else { '?' });
            let response = server.send(&client, method.clone(), &url, body).await;
            assert_eq!(response.status, expected, "{method} {url}");
            assert!(!response.text.contains("secret"), "{method} {url}: {}", response.text);
        }
    }
    let left = server.send_line("GET /1.0/profiles").await.metadata();
    assert_eq!(left, json!(["/1.0/profiles/default"]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn used_by_of_a_pool_hides_other_projects() {
    let (server, client) = with_restricted_client().await;
    server.send_line(r#"POST /1.0/storage-pools {"name":"d","driver":"dir"}"#).await;
    let body = r#"{"devices":{"root":{"type":"disk","path":"/","pool":"d"}}}"#;
    for url in ["default?project=mine", "w?project=other", "default"] {
        assert_eq!(server.send_line(&format!("PUT /1.0/profiles/{url} {body}")).await.status, 200);
    }
    let all = server.send_line("GET /1.0/storage-pools/d").await.metadata();
    assert_eq!(all["used_by"].as_array().map(Vec::len), Some(3));
    for url in ["/1.0/storage-pools/d", "/1.0/storage-pools?recursion=1"] {
        let shown = server.get(&client, url).await.metadata();
        let pool = shown.get(0).unwrap_or(&shown);
        assert_eq!(pool["used_by"], json!(["/1.0/profiles/default?project=mine"]), "{url}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_follows_a_renamed_project() {
    let (server, client) = with_restricted_client().await;
    let read = async |project: &str| {
        server.get(&client, &format!("/1.0/profiles?project={project}")).await.status
    };
    server.send_line(r#"POST /1.0/projects/mine {"name":"renamed"}"#).await;
    assert_eq!((read("renamed").await, read("mine").await), (200, 403));
    for project in ["renamed", "shared"] {
        assert_eq!(server.send_line(&format!("DELETE /1.0/projects/{project}")).await.status, 200);
    }
    // A new project with the same name is a different one.
    server.send_line(r#"POST /1.0/projects {"name":"renamed"}"#).await;
    assert_eq!(server.get(&client, "/1.0/projects").await.metadata(), json!([]));
    assert_eq!((read("renamed").await, read("default").await), (403, 403));
    let entry = server.get(&client, "/1.0/certificates?recursion=1").await.metadata();
    assert_eq!((&entry[0]["projects"], &entry[0]["restricted"]), (&json!([]), &json!(true)));
    server.stop().await;
}

/// Creates three projects and a client that is restricted to `mine` and `shared`. `shared` uses the profiles of
/// `default`.
async fn with_restricted_client() -> (Server, Peer) {
    let server = server().await;
    for body in [
        r#"{"name":"mine"}"#,
        r#"{"name":"other"}"#,
        r#"{"name":"shared","config":{"features.profiles":"false"}}"#,
    ] {
        assert_eq!(server.send_line(&format!("POST /1.0/projects {body}")).await.status, 201);
    }
    server
        .send_line(r#"POST /1.0/profiles?project=other {"name":"w","description":"secret"}"#)
        .await;
    let key_pair = KeyPair::generate("restricted", &[]).unwrap();
    let body = json!({
        "type": "client", "restricted": true, "projects": ["mine", "shared"],
        "certificate": trust::base64(&key_pair),
    });
    assert_eq!(server.send_line(&format!("POST /1.0/certificates {body}")).await.status, 201);
    (server, remote(Some(&key_pair)))
}
