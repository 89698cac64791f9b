//! Events of all members, received by a listener at one member.

use std::{
    fs::{self, File},
    process::Stdio,
};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use reqwest::{Method, Upgraded};
use serde_json::{Value, json};
use tests::{
    api::{Api, run_at},
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    wait::wait_until,
};
use tokio_tungstenite::WebSocketStream;

use crate::commands::refused;

const LIFECYCLE: &str = "/1.0/events?type=lifecycle";

#[test]
fn a_listener_receives_the_events_of_all_members_once() -> Result<()> {
    let rack = Rack::new("events", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let apis: Vec<_> = rack.hosts.iter().map(Api::of).collect();
    run_at(&rack.hosts[0], async || {
        // An event that was delivered twice would appear in the next round.
        let mut permanent = apis[0].websocket(LIFECYCLE).await?;
        for round in 0..10 {
            let mut new = apis[1].websocket(LIFECYCLE).await?;
            for (member, api) in apis.iter().enumerate() {
                create(api, &format!("p{round}-{member}"), "default").await?;
            }
            for listener in [&mut permanent, &mut new] {
                let mut seen = Vec::new();
                while seen.len() < apis.len() {
                    seen.push(source(&next(listener).await?));
                }
                seen.sort();
                let expected = [0, 1, 2].map(|member| {
                    (format!("node{}", member + 1), format!("/1.0/profiles/p{round}-{member}"))
                });
                ensure!(seen == expected, "{seen:?}");
            }
        }
        Ok(())
    })?;
    rack.finish()
}

#[test]
fn clients_receive_events_of_other_members_only_in_their_projects() -> Result<()> {
    let rack = Rack::new("events-restricted", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let [first, second] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    let other = Api::of(second);
    for project in ["web", "secret"] {
        other.post("/1.0/projects", &json!({"name": project}))?;
    }
    let entry = json!({"type": "client", "name": "web", "restricted": true, "projects": ["web"]});
    let client = Api::trusted(first, second, entry)?;
    run_at(first, async || {
        let mut listener = client.websocket("/1.0/events?project=web").await?;
        create(&other, "hidden", "secret").await?;
        create(&other, "shown", "web").await?;
        let seen = source(&next(&mut listener).await?);
        let expected = ("node2".to_owned(), "/1.0/profiles/shown?project=web".to_owned());
        ensure!(seen == expected, "{seen:?}");
        let rejected = client.websocket("/1.0/events?project=secret").await;
        refused(rejected, "403")
    })?;
    rack.finish()
}

#[test]
fn listeners_receive_events_of_a_restarted_member() -> Result<()> {
    let rack = Rack::new("events-restart", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let [first, second, _] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let log = first.folder.join("monitor.log");
    let mut monitor =
        first.client(Flavour::Debian, &["monitor", "--format=json", "--type=lifecycle"])?;
    monitor.stdout(File::create(&log)?).stderr(Stdio::null());
    let mut monitor = first.spawn(&mut monitor)?;
    let wait_for_events = |round: &str| {
        let mut count = 0;
        wait_until("the monitor shows events of node2", LIMIT, || {
            count += 1;
            let profile = json!({"name": format!("{round}{count}")});
            Api::of(second).post("/1.0/profiles", &profile).ok()?;
            let shown = fs::read_to_string(&log).ok()?;
            let mut lines = shown.lines();
            let source = format!("/1.0/profiles/{round}");
            lines.any(|line| line.contains(&source) && line.contains("node2")).then_some(())
        })
    };
    wait_for_events("before")?;
    cluster.daemons.remove(1).kill()?;
    cluster.daemons.insert(1, Daemon::start_ready(second)?);
    wait_for_events("after")?;
    monitor.kill()?;
    rack.finish()
}

async fn create(api: &Api, name: &str, project: &str) -> Result<()> {
    let path = format!("/1.0/profiles?project={project}");
    let body = json!({"name": name});
    api.send(Method::POST, &path, Some(&body)).await?.metadata().map(drop)
}

/// Returns the next event of a listener.
async fn next(listener: &mut WebSocketStream<Upgraded>) -> Result<Value> {
    loop {
        let message = tokio::time::timeout(LIMIT, listener.next()).await.context("no event")?;
        let message = message.context("the stream has ended")??;
        if message.is_text() {
            return Ok(serde_json::from_str(message.to_text()?)?);
        }
    }
}

/// Returns the member and the object of a lifecycle event.
fn source(event: &Value) -> (String, String) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (text(&event["location"]), text(&event["metadata"]["source"]))
}
