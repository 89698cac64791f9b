//! Requests that are forwarded to another member.

use anyhow::{Context, Result, ensure};
use futures::{SinkExt, StreamExt, channel::mpsc};
use reqwest::{Body, Method};
use serde_json::{Value, json};
use tests::{
    api::{Api, run_at},
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    wait::wait_until,
};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

#[test]
fn forwarded_requests_keep_the_permissions_of_the_caller() -> Result<()> {
    let rack = Rack::new("forwarding", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let [first, _, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let admin = json!({"type": "client", "name": "admin"});
    let restricted =
        json!({"type": "client", "name": "web", "restricted": true, "projects": ["default"]});
    for (name, client, is_admin) in [
        ("socket", Api::of(first), true),
        ("admin", Api::trusted(first, third, admin)?, true),
        ("restricted", Api::trusted(first, third, restricted)?, false),
    ] {
        run_at(first, async || {
            check_caller(&client, is_admin).await?;
            check_streams(&client).await?;
            check_websocket(&client).await?;
            check_disconnect(&client).await
        })
        .context(name)?;
    }
    rack.finish()
}

/// Checks that the owner identifies the same caller as the member that received the request, and applies the same
/// restrictions.
async fn check_caller(client: &Api, is_admin: bool) -> Result<()> {
    let seen = async |target: &str| -> Result<Value> {
        let path = format!("/internal/test/caller?project=secret&target={target}");
        client.send(Method::GET, &path, None).await?.metadata()
    };
    let direct = seen("node1").await?;
    let forwarded = seen("node2").await?;
    ensure!(direct["location"] == "node1" && forwarded["location"] == "node2", "{forwarded}");
    for caller in [&direct, &forwarded] {
        ensure!(caller["is_admin"] == is_admin && caller["may_use_project"] == is_admin);
    }
    let name = |caller: &Value| {
        let requestor = &caller["requestor"];
        (requestor["username"].clone(), requestor["protocol"].clone())
    };
    ensure!(name(&direct) == name(&forwarded), "{direct} {forwarded}");
    let config = json!({"config": {"user.x": "1"}});
    let changed = client.send(Method::PATCH, "/1.0?target=node2", Some(&config)).await?;
    ensure!(changed.status == if is_admin { 200 } else { 403 }, "{}", changed.error());
    Ok(())
}

/// Checks that bodies are streamed in both directions: each part arrives before the next one is sent.
async fn check_streams(client: &Api) -> Result<()> {
    let (mut sender, receiver) = mpsc::channel::<Result<String, std::io::Error>>(1);
    let request = client.request(Method::POST, "/internal/test/echo?target=node2");
    let response = request.body(Body::wrap_stream(receiver)).send().await?;
    let mut response = response.error_for_status()?.bytes_stream();
    for part in ["one".to_owned(), "x".repeat(100_000)] {
        sender.send(Ok(part.clone())).await?;
        let mut received = Vec::new();
        while received.len() < part.len() {
            received.extend_from_slice(&response.next().await.context("the response ended")??);
        }
        ensure!(received == part.as_bytes());
    }
    drop(sender);
    while let Some(part) = response.next().await {
        ensure!(part?.is_empty(), "the response is longer than the request");
    }
    Ok(())
}

async fn check_websocket(client: &Api) -> Result<()> {
    let mut socket = client.websocket("/internal/test/websocket?target=node2").await?;
    for message in [Message::text("hello"), Message::binary(vec![7; 1 << 20])] {
        socket.send(message.clone()).await?;
        ensure!(socket.next().await.context("the connection is closed")?? == message);
    }
    socket.close(None).await?;
    let reply = socket.next().await.context("the close message has no reply")??;
    ensure!(reply.is_close(), "{reply}");
    Ok(())
}

/// Checks that the owner completes a change but cancels a query when the client disconnects.
async fn check_disconnect(client: &Api) -> Result<()> {
    let waiting = async || -> Result<u64> {
        let path = "/internal/test/caller?target=node2";
        let seen = client.send(Method::GET, path, None).await?.metadata()?;
        seen["waiting"].as_u64().context("a number of requests")
    };
    let wait_for = async |count: u64| -> Result<()> {
        let reached = async {
            while waiting().await? != count {}
            anyhow::Ok(())
        };
        timeout(LIMIT, reached).await.with_context(|| format!("{count} requests do not wait"))?
    };
    let start = |method: Method| {
        tokio::spawn(client.request(method, "/internal/test/wait?target=node2").send())
    };
    let before = waiting().await?;
    let change = start(Method::POST);
    wait_for(before + 1).await?;
    change.abort();
    let query = start(Method::GET);
    wait_for(before + 2).await?;
    query.abort();
    wait_for(before + 1).await
}

#[test]
fn an_offline_owner_is_reported_with_the_reason() -> Result<()> {
    let rack = Rack::new("forwarding-offline", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let [first, second, _] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let path = "/1.0?target=node2";
    let api = Api::of(first);
    let error = || -> Result<Option<String>> {
        let reply = api.call(Method::GET, path, None)?;
        Ok((reply.status == 503).then(|| reply.error().to_owned()))
    };
    let expected =
        "This request needs cluster member \"node2\", which cannot be reached at 10.0.0.2:8443: ";

    cluster.daemons.remove(1).stop()?;
    let text = error()?.context("a stopped member answers")?;
    ensure!(text == format!("{expected}nothing listens there"), "{text}");
    cluster.daemons.insert(1, Daemon::start_ready(second)?);
    wait_until("node2 answers again", LIMIT, || api.get(path).ok())?;

    // The connections of earlier requests are still open when the host stops responding.
    rack.isolate(1)?;
    error()?.context("a silent host answers")?;
    let text = error()?.context("a silent host answers")?;
    ensure!(text == format!("{expected}it does not respond in time"), "{text}");
    rack.restore_links()?;
    wait_until("node2 answers again", LIMIT, || api.get(path).ok())?;
    rack.finish()
}

#[test]
fn a_new_certificate_is_accepted_by_all_members_immediately() -> Result<()> {
    let rack = Rack::new("forwarding-trust", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let [first, second, _] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    for _ in 0..10 {
        let client = Api::trusted(first, second, json!({"type": "client", "name": "new"}))?;
        let caller = run_at(first, async || {
            let path = "/internal/test/caller?target=node3";
            client.send(Method::GET, path, None).await?.metadata()
        })?;
        ensure!(caller["location"] == "node3" && caller["is_admin"] == true, "{caller}");
    }
    rack.finish()
}
