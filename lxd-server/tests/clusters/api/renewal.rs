//! The replacement of the certificate in an entry of the trust list.

use super::access::callers;
use super::*;

fn url(peer: &Peer) -> String {
    let Peer::Tls { certificate: Some(certificate), .. } = peer else { panic!("{peer:?}") };
    format!("/1.0/certificates/{}", certificate.fingerprint)
}

#[tokio::test(flavor = "multi_thread")]
async fn administrators_replace_certificates_and_keep_their_restrictions() {
    let server = server().await;
    let [_, _, (_, mut old), (_, full)] = callers(&server).await;
    let used = server.get(&SOCKET, &url(&full)).await.metadata()["certificate"].clone();
    for (certificate, text) in [
        (json!("junk"), "Invalid certificate material: x509: malformed certificate"),
        (used, "Certificate already in trust store"),
    ] {
        let body = json!({"certificate": certificate, "name": "changed"}).to_string();
        let rejected = server.send(&SOCKET, Method::PATCH, &url(&old), &body).await;
        assert_eq!(rejected.error(), (400, text.to_owned()));
    }
    let forms: [fn(&KeyPair) -> String; 3] = [
        |new| new.certificate.clone(),
        |new| format!("\u{feff}{}", new.certificate.replace('\n', "\r\n")),
        super::trust::base64,
    ];
    for (method, form) in [Method::PUT, Method::PATCH, Method::PATCH].into_iter().zip(forms) {
        let key_pair = KeyPair::generate("new", &[]).unwrap();
        let mut entry = server.get(&SOCKET, &url(&old)).await.metadata();
        entry["certificate"] = form(&key_pair).into();
        assert_eq!(server.send(&SOCKET, method, &url(&old), &entry.to_string()).await.status, 200);
        let new = remote(Some(&key_pair));
        let shown = server.get(&new, &url(&new)).await.metadata();
        assert_eq!(
            [&shown["name"], &shown["projects"]],
            [&json!("root@restricted"), &json!(["default"])]
        );
        assert_eq!(server.get(&old, "/1.0/profiles").await.status, 403);
        old = new;
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_clients_only_replace_their_own_certificate() {
    let server = server().await;
    let [_, _, (_, old), (_, full)] = callers(&server).await;
    let key_pair = KeyPair::generate("new", &[]).unwrap();
    let patch = async |url: &str, mut body: Value| {
        body["certificate"] = key_pair.certificate.clone().into();
        server.send(&old, Method::PATCH, url, &body.to_string()).await.error()
    };
    for other in [&*url(&full), "/1.0/certificates/missing"] {
        assert_eq!(patch(other, json!({})).await, (403, "not authorized".to_owned()));
    }
    for body in [json!({"restricted": false}), json!({"projects": ["a"]}), json!({"name": "a"})] {
        let rejected = (403, "Only the certificate can be changed".to_owned());
        assert_eq!(patch(&url(&old), body).await, rejected);
    }
    assert_eq!(patch(&url(&old), json!({"restricted": true})).await.0, 200);
    let new = remote(Some(&key_pair));
    assert_eq!(server.get(&new, "/1.0/profiles").await.status, 200);
    assert_eq!(server.get(&new, "/1.0/warnings").await.status, 403);
    server.stop().await;
}
