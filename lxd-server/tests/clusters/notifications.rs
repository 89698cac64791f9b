//! Notification targets and their queues, with a webhook in the process of the test.

use super::*;
use axum::http::{StatusCode, Uri};
use axum::response::IntoResponse;
use lxd_member::db::tables::{notification_targets, notifications};
use parking_lot::Mutex;
use shared_api::health::{Affected, Code};
use shared_api::notifications::{Alert, Message};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

pub(super) const TARGETS: &str = "/1.0/notification-targets";
const OPS: &str = "/1.0/notification-targets/ops";

/// A web server that records the bodies of all requests. At `/up`, it accepts those without the word `huge`. At
/// `/recovering`, it rejects the first three. `/short` accepts 2,000 bytes, and `/busy` asks the first client to wait.
/// Other paths fail.
pub(super) struct Webhook {
    address: String,
    bodies: Arc<Mutex<Vec<Value>>>,
    _threads: Runtime,
}

impl Webhook {
    pub(super) fn start() -> Self {
        let bodies = Arc::<Mutex<Vec<Value>>>::default();
        let record = Arc::clone(&bodies);
        let handler = move |uri: Uri, body: String| async move {
            let mut bodies = record.lock();
            bodies.push(serde_json::from_str(&body).unwrap_or_default());

            let status = match uri.path() {
                "/busy" if bodies.len() == 1 => {
                    return (StatusCode::TOO_MANY_REQUESTS, [("Retry-After", "4")]).into_response();
                }
                "/short" if body.len() > 2000 => StatusCode::BAD_REQUEST,
                "/up" if body.contains("huge") => StatusCode::PAYLOAD_TOO_LARGE,
                "/recovering" if bodies.len() <= 3 => StatusCode::BAD_REQUEST,
                "/up" | "/recovering" | "/short" | "/busy" => StatusCode::OK,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            };
            (status, format!("No channel\nat {uri}")).into_response()
        };

        let address = loopback();
        let threads = Runtime::new().unwrap();
        let listener = threads.block_on(TcpListener::bind(&address)).unwrap();
        threads.spawn(axum::serve(listener, axum::Router::new().fallback(handler)).into_future());
        Self { address, bodies, _threads: threads }
    }

    /// Returns the request that creates or changes the target `ops`.
    pub(super) fn target(&self, path: &str) -> Value {
        let config = json!({"url": self.url(path), "delay": "0", "projects": "default"});
        json!({"name": "ops", "type": "webhook", "config": config})
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.address)
    }

    /// Returns one field of all requests so far.
    pub(super) fn received(&self, field: &str) -> Vec<Value> {
        self.bodies.lock().iter().map(|body| body[field].clone()).collect()
    }

    /// Returns the ids of all requests so far, and `notice` for those that report a rejection.
    fn sequence(&self) -> Vec<Value> {
        let name = |body: &Value| match body["alerts"][0]["type"] == "Notification rejected" {
            true => json!("notice"),
            false => body["id"].clone(),
        };
        self.bodies.lock().iter().map(name).collect()
    }
}

fn message(id: &str) -> Message {
    Message { id: id.to_owned(), ..Message::default() }
}

fn enqueue(member: &Member, message: &Message) {
    let written = member.ctx().db.write_idempotent(|tx| {
        let target = notification_targets::list(tx)?[0].id;
        notifications::enqueue(tx, target, message)
    });
    member.block_on(written).unwrap();
}

fn field(client: &Client, name: &str) -> Value {
    client.get(OPS).map(|mut target| target[name].take()).unwrap_or_default()
}

#[test]
fn invalid_targets_are_rejected_without_repeating_their_secrets() -> Outcome {
    let [one] = cluster()?;
    for (kind, keys, cause) in [
        ("pager", "", "must be one of smtp, webhook"),
        ("smtp", "server=localhost", "\"to\": Required"),
        ("smtp", "server=localhost to=ops", "\"to\": Expected a mail address"),
        ("smtp", "server=smtp://a:s3cret@localhost to=a@b", "\"server\": Expected HOST"),
        ("smtp", "server=localhost to=a@b password=s3cret", "Set both"),
        ("smtp", "server=localhost to=a@b username=a password=s3cret tls=none", "unencrypted"),
        ("webhook", "url=localhost/s3cret", "\"url\": Expected a URL"),
        ("webhook", "url=http://localhost token=s3cret\x07", "one line"),
        ("webhook", "url=http://localhost template=\"{{text}}\"", "without quotes"),
        ("webhook", "url=http://localhost template={{txet}}", "undefined"),
        ("webhook", "url=http://localhost headers=s3cret", "NAME: VALUE"),
        ("webhook", "url=http://localhost headers=Key:s3cret\x07", "NAME: VALUE"),
        ("webhook", "url=http://localhost headers=Content-Length:1", "cannot be set"),
        ("webhook", "url=http://localhost format=xml", "\"format\""),
        ("webhook", "url=http://localhost projects=nil", "Project \"nil\" not found"),
        ("heartbeat", "url=http://localhost interval=0", "between 1 and"),
        ("heartbeat", "url=http://localhost severity=high", "Invalid option \"severity\""),
    ] {
        let request = json!({"name": "ops", "type": kind, "config": network_rows::map(keys)});
        let error = one.post(TARGETS, request).unwrap_err();
        assert!(error.status == 400 && !format!("{error:?}").contains("s3cret"), "{error:?}");
        rejected::<()>(Err(error), cause);
    }
    assert_eq!(one.get(TARGETS)?, json!([]));
    Ok(())
}

#[test]
fn a_message_outlasts_a_failing_receiver_and_its_leader() -> Outcome {
    let webhook = Webhook::start();
    let mut members = cluster::<3>()?;
    wait_until_eq(|| members.iter().all(|member| member.ctx().db.status().voters.len() == 3), true);
    members.sort_by_cached_key(|member| !member.ctx().db.status().leads());
    let [mut leader, other, _third] = members;

    leader.post(TARGETS, webhook.target("s3cret"))?;
    rejected(leader.post(TARGETS, webhook.target("up")), "already exists");
    let name = other.get("/1.0/cluster")?["server_name"].take();
    other.on(name.as_str().unwrap()).launch("web", json!({}))?;
    other.containers.set_fault(Some(Fault::Start));
    rejected(other.act("web", "restart"), "the host has a fault");

    wait_until_eq(|| field(&other, "status"), "failing");
    assert_eq!(field(&other, "queued"), 1);
    assert!(!other.get(OPS)?.to_string().contains("s3cret"));
    wait_until_eq(|| protection_status::warned(&leader, Code::NotificationFailing), [OPS]);

    leader.power_off();
    wait_until_eq(|| other.put(OPS, webhook.target("up")).is_ok(), true);
    wait_until_eq(|| field(&other, "status"), "working");
    assert_eq!(field(&other, "queued"), 0);

    let ids = webhook.received("id");
    assert!(ids.len() > 1 && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    assert_eq!(webhook.received("alerts")[0][0]["entity_url"], "/1.0/instances/web");
    Ok(())
}

#[test]
fn the_receiver_learns_of_messages_that_were_displaced_or_rejected() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, webhook.target("up"))?;

    let filled = one.ctx().db.write_idempotent(|tx| {
        let target = notification_targets::list(tx)?[0].id;
        for id in ["old"; 101].into_iter().chain(["huge", "new"]) {
            notifications::enqueue(tx, target, &message(id))?;
        }
        assert_eq!(notifications::count(tx, target)?, 100);
        assert_eq!(notifications::first(tx, target)?.unwrap().message.dropped, 3);

        notifications::dequeue(tx, target, 100)
    });
    one.block_on(filled).unwrap();

    wait_until_eq(|| field(&one, "queued"), 0);
    assert_eq!(webhook.sequence(), ["old", "huge", "notice", "huge", "new"]);
    assert!(webhook.received("text")[2].to_string().contains("has answered with 413"));
    Ok(())
}

#[test]
fn a_receiver_that_rejects_everything_for_a_while_gets_all_messages() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, webhook.target("recovering"))?;

    let filled = one.ctx().db.write_idempotent(|tx| {
        let target = notification_targets::list(tx)?[0].id;
        notifications::enqueue(tx, target, &message("old"))?;
        notifications::enqueue(tx, target, &message("new"))
    });
    one.block_on(filled).unwrap();

    wait_until_eq(|| field(&one, "status"), "working");
    assert_eq!(webhook.sequence(), ["old", "notice", "old", "notice", "old", "new"]);
    Ok(())
}

#[test]
fn a_receiver_of_short_texts_gets_the_advice_and_the_instances_that_are_down() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    let mut target = webhook.target("short");
    target["config"]["template"] = json!(r#"{"content": {{ text }}}"#);
    one.post(TARGETS, target)?;

    let instance = |number| Affected {
        project: "default".to_owned(),
        name: format!("web{number}"),
        failed_over_to: (number < 45).then(|| "node2".to_owned()),
        outcome: "outcome ".repeat(8),
        ..Affected::default()
    };
    let instances = (1..=45).map(instance).collect();
    let alert = Alert { instances, advice: vec!["Start node3".to_owned()], ..Alert::default() };
    enqueue(&one, &Message { alerts: vec![alert], ..message("loss") });

    wait_until_eq(|| field(&one, "status"), "working");
    let text = webhook.received("content").pop().unwrap();
    let text = text.as_str().unwrap();
    assert!(text.contains("What to do:\n- Start node3\n\nInstances:\n- web45: "), "{text}");
    assert!(text.contains(&format!("- {} more.", 45 - text.matches("- web").count())), "{text}");
    Ok(())
}

#[test]
fn a_delivery_is_not_repeated_before_retry_after() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, webhook.target("busy"))?;

    let start = Instant::now();
    enqueue(&one, &message("first"));
    wait_until_eq(|| webhook.sequence(), ["first", "first"]);
    // A busy machine cannot break a lower bound.
    assert!(start.elapsed() >= Duration::from_secs(4));
    Ok(())
}

#[test]
fn the_explanation_of_a_receiver_is_shown_without_secrets() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, webhook.target("s3cret"))?;

    let explained = "503 Service Unavailable: No channel at (hidden)";
    rejected(one.post(&format!("{OPS}/test"), json!({})), explained);
    assert!(field(&one, "error").as_str().unwrap().ends_with(explained));
    Ok(())
}

#[test]
fn a_restored_heartbeat_begins_when_it_has_its_secret() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, json!({"name": "ops", "type": "heartbeat", "config": {"url": "(hidden)"}}))?;
    assert_eq!(field(&one, "status"), "failing");
    rejected(one.post(&format!("{OPS}/test"), json!({})), "The secret \"url\" is missing");

    one.put(OPS, config("url", &webhook.url("up")))?;
    one.put(OPS, json!({"config": {"url": "(hidden)", "interval": "1"}}))?;
    wait_until_eq(|| webhook.received("id").len() > 2, true);
    assert_eq!(field(&one, "status"), "working");
    Ok(())
}

#[test]
fn the_loss_and_the_return_of_the_quorum_are_reported() -> Outcome {
    let webhook = Webhook::start();
    let [one, mut two, mut three] = cluster()?;
    wait_until_eq(|| one.ctx().db.status().voters.len(), 3);
    one.post(TARGETS, webhook.target("up"))?;

    two.power_off();
    three.power_off();
    wait_until_eq(|| webhook.received("subject"), ["[lxd] Member node1 has no quorum"]);
    let text = webhook.received("text")[0].to_string();
    assert!(text.contains("does not reach node2, node3") && !text.contains("nstances"), "{text}");

    two.start();
    let end = json!("[lxd] Resolved: Member node1 has no quorum");
    wait_until_eq(|| webhook.received("subject").contains(&end), true);
    Ok(())
}
