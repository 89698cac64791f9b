//! Restrictions of projects: the profiles that each kind of client may write.

use super::*;

/// Parts of profiles that allow root in an instance to compromise the host, with LXD's reason for rejecting them.
const DANGEROUS: &[(&str, &str)] = &[
    (r#""config":{"security.privileged":"true"}"#, "Privileged containers are forbidden"),
    (r#""config":{"security.nesting":"true"}"#, "Container nesting is forbidden"),
    (
        r#""config":{"security.syscalls.intercept.mknod":"true"}"#,
        "Container syscall interception is forbidden",
    ),
    (r#""config":{"raw.lxc":"lxc.mount.entry=/ x none bind"}"#, "is forbidden"),
    (r#""config":{"raw.idmap":"both 0 0"}"#, "is forbidden"),
    (r#""config":{"raw.apparmor":"x"}"#, "is forbidden"),
    (r#""config":{"linux.kernel_modules":"x"}"#, "is forbidden"),
    (r#""config":{"security.idmap.base":"0"}"#, "is forbidden"),
    (
        r#""devices":{"d":{"type":"disk","path":"/x","source":"/"}}"#,
        "Attaching disks not backed by a pool is forbidden",
    ),
    (
        r#""devices":{"d":{"type":"nic","nictype":"physical","parent":"eth0"}}"#,
        "Only managed network devices are allowed",
    ),
    (
        r#""devices":{"d":{"type":"proxy","listen":"tcp:0.0.0.0:80","connect":"unix:/x"}}"#,
        "Proxy devices are forbidden",
    ),
    (r#""devices":{"d":{"type":"unix-char","path":"/dev/mem"}}"#, "devices are forbidden"),
    (r#""devices":{"d":{"type":"unix-block","path":"/dev/vda"}}"#, "devices are forbidden"),
    (r#""devices":{"d":{"type":"unix-hotplug","vendorid":"12ab"}}"#, "devices are forbidden"),
    (r#""devices":{"d":{"type":"gpu"}}"#, "GPU devices are forbidden"),
    (r#""devices":{"d":{"type":"usb"}}"#, "USB devices are forbidden"),
    (r#""devices":{"d":{"type":"pci","address":"00:01.0"}}"#, "PCI devices are forbidden"),
    (
        r#""devices":{"d":{"type":"infiniband","nictype":"sriov","parent":"x"}}"#,
        "Infiniband devices are forbidden",
    ),
];
const HARMLESS: &str = r#""config":{"limits.cpu":"2"},
    "devices":{"root":{"type":"disk","path":"/","pool":"local"}}"#;

#[tokio::test(flavor = "multi_thread")]
async fn only_administrators_may_use_dangerous_options_and_only_in_unrestricted_projects() {
    let (server, callers) = with_callers().await;
    server.send_line(r#"POST /1.0/storage-pools {"name":"local","driver":"dir"}"#).await;
    for (project, restricted) in [("open", false), ("closed", true)] {
        for (caller, peer, admin) in &callers {
            let url = format!("/1.0/profiles?project={project}");
            let create = async |name: &str, parts: &str| {
                let body = format!(r#"{{"name":"{name}",{parts}}}"#);
                server.send(peer, Method::POST, &url, &body).await
            };
            let harmless = create(caller, HARMLESS).await;
            assert_eq!(harmless.status, 201, "{caller} in {project}: {}", harmless.text);
            for (index, (parts, reason)) in DANGEROUS.iter().enumerate() {
                let response = create(&format!("{caller}{index}"), parts).await;
                let (status, text) = response.error();
                if *admin && !restricted {
                    assert_eq!(status, 201, "{caller} in {project}: {parts}: {text}");
                } else {
                    assert_eq!(status, 403, "{caller} in {project}: {parts}: {text}");
                    assert!(text.ends_with(reason), "{text}");
                }
            }
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn profile_updates_are_checked() {
    let (server, callers) = with_callers().await;
    let (_, client, _) = &callers[2];
    let url = "/1.0/profiles/default?project=open";
    let text = "Failed checking if profile update allowed: Invalid value \"true\" for config \
                \"security.privileged\" on profile \"default\" of project \"open\": Privileged \
                containers are forbidden";
    let body = r#"{"config":{"security.privileged":"true"}}"#;
    for method in [Method::PUT, Method::PATCH] {
        let rejected = server.send(client, method, url, body).await;
        assert_eq!(rejected.error(), (403, text.to_owned()));
    }
    // Restricted clients cannot change a profile with a dangerous key either.
    assert_eq!(server.send_line(&format!("PUT {url} {body}")).await.status, 200);
    let rejected = server.send(client, Method::PATCH, url, r#"{"config":{"user.x":"1"}}"#).await;
    assert_eq!(rejected.error(), (403, text.to_owned()));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restrictions_that_conflict_with_profiles_are_rejected() {
    let server = server().await;
    server.send_line(r#"POST /1.0/projects {"name":"p"}"#).await;
    let privileged = r#"{"config":{"security.privileged":"true"}}"#;
    let change = async |config: &str| {
        server
            .send_line(&format!(r#"PATCH /1.0/projects/p {{"config":{{{config}}}}}"#))
            .await
            .error()
    };
    let conflict = |key: &str| {
        let text = format!(
            "Conflict detected when changing \"{key}\" in project \"p\": Invalid value \"true\" for \
             config \"security.privileged\" on profile \"default\" of project \"p\": Privileged \
             containers are forbidden"
        );
        (400, text)
    };
    let done = (200, String::new());
    server.send_line(&format!("PUT /1.0/profiles/default?project=p {privileged}")).await;
    assert_eq!(change(r#""restricted":"true""#).await, conflict("restricted"));
    let shown = server.send_line("GET /1.0/projects/p").await.metadata();
    assert_eq!(shown["config"]["restricted"], Value::Null);
    let allow = r#""restricted":"true","restricted.containers.privilege":"allow""#;
    assert_eq!(change(allow).await, done);
    let block = r#""restricted.containers.privilege":"""#;
    assert_eq!(change(block).await, conflict("restricted.containers.privilege"));
    server.send_line("PUT /1.0/profiles/default?project=p {}").await;
    assert_eq!(change(block).await, done);
    let rejected =
        server.send_line(&format!("PUT /1.0/profiles/default?project=p {privileged}")).await;
    assert_eq!(rejected.status, 403);
    // The restrictions of a project without separate profiles could not be enforced.
    let no_profiles = (400, "Projects without their own profiles cannot be restricted".to_owned());
    assert_eq!(change(r#""features.profiles":"false""#).await, no_profiles);
    let body = r#"{"name":"q","config":{"restricted":"true","features.profiles":"false"}}"#;
    assert_eq!(server.send_line(&format!("POST /1.0/projects {body}")).await.error(), no_profiles);
    server.stop().await;
}

/// Creates a restricted and an unrestricted project, and returns two administrators and a restricted client of both
/// projects. The last value is true for administrators.
async fn with_callers() -> (Server, [(&'static str, Peer, bool); 3]) {
    let server = server().await;
    for body in [r#"{"name":"open"}"#, r#"{"name":"closed","config":{"restricted":"true"}}"#] {
        assert_eq!(server.send_line(&format!("POST /1.0/projects {body}")).await.status, 201);
    }
    let trust = async |restricted: bool| {
        let key_pair = KeyPair::generate("client", &[]).unwrap();
        let projects: &[&str] = if restricted { &["open", "closed"] } else { &[] };
        let body = json!({
            "type": "client", "restricted": restricted, "projects": projects,
            "certificate": trust::base64(&key_pair),
        });
        assert_eq!(server.send_line(&format!("POST /1.0/certificates {body}")).await.status, 201);
        remote(Some(&key_pair))
    };
    let client = trust(false).await;
    let restricted = trust(true).await;
    let callers =
        [("socket", SOCKET, true), ("client", client, true), ("restricted", restricted, false)];
    (server, callers)
}
