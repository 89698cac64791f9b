//! Clusters without a majority: clear errors, optional stale reads, and automatic recovery.

use anyhow::{Context, Result, ensure};
use reqwest::{Method, header::HeaderMap};
use serde_json::json;
use tests::{
    api::{Api, block_on, run_at, runtime},
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

/// Internal terms that must not appear in error messages.
const INTERNAL: [&str; 6] = ["raft", "EOF", "forward", "linearizable", "changeset", "learner"];

#[test]
fn the_last_of_three_members_explains_the_missing_majority() -> Result<()> {
    let rack = Rack::new("killed-majority", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    Api::of(host).post("/1.0/profiles", &json!({"name": "before", "config": {}}))?;
    cluster.daemons.pop().context("node3 runs")?.kill()?;
    cluster::wait_write(host, "between")?;
    cluster.daemons.pop().context("node2 runs")?.kill()?;
    let texts = errors(&[host])?;
    for text in &texts {
        for part in [
            "The cluster has no majority, so ",
            "node2 (10.0.0.2:8443, unreachable since 20",
            "node3 (10.0.0.3:8443, unreachable since 20",
            "systemctl start lxd",
            "\"lxc cluster list\"",
        ] {
            ensure!(text.contains(part), "no {part:?} in {text:?}");
        }
    }
    ensure!(Api::of(host).get("/1.0")?["auth"] == "trusted", "GET /1.0 works without a majority");
    check_stale_reads(host)?;
    check_stale_lists(host)?;

    cluster.daemons.push(Daemon::start_ready(&rack.hosts[1])?);
    cluster::wait_write(host, "after")?;
    let current = send(host, "/1.0/profiles", "max-stale")?;
    ensure!(current.status == 200 && current.headers.get("age").is_none(), "{current:?}");
    cluster.daemons.push(Daemon::start_ready(&rack.hosts[2])?);
    cluster::wait_online(host, 3)?;
    cluster::check_tables(&rack)?;
    rack.finish()
}

#[test]
fn an_isolated_member_rejects_changes_of_clients() -> Result<()> {
    let rack = Rack::new("revoked-client", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let [first, _, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let client = Api::trusted(third, first, json!({"type": "client", "name": "laptop"}))?;
    let body = json!({"any": "change"});
    let status = |method: Method, path: &str| {
        let body = (method == Method::POST).then_some(&body);
        run_at(third, async || Ok(client.send(method.clone(), path, body).await?.status))
    };
    ensure!(status(Method::POST, "/internal/test/echo")? == 200, "an administrator is rejected");
    rack.isolate(2)?;
    wait_until("the isolated member rejects changes of clients", LIMIT, || {
        status(Method::POST, "/internal/test/echo").is_ok_and(|status| status == 503).then_some(())
    })?;
    // Reads accept an older trust list.
    ensure!(status(Method::GET, "/1.0")? == 200, "reads are rejected");
    rack.restore_links()?;
    wait_until("changes are accepted again", LIMIT, || {
        status(Method::POST, "/internal/test/echo").is_ok_and(|status| status == 200).then_some(())
    })?;
    rack.finish()
}

#[test]
fn isolated_members_explain_the_missing_majority() -> Result<()> {
    let rack = Rack::new("cut-majority", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    rack.isolate(1)?;
    rack.isolate(2)?;
    let hosts: Vec<&Host> = rack.hosts.iter().collect();
    for text in errors(&hosts)? {
        ensure!(text.contains("this member is cut off from them"), "{text}");
    }
    for host in hosts {
        check_stale_reads(host)?;
    }
    rack.restore_links()?;
    for (index, host) in rack.hosts.iter().enumerate() {
        cluster::wait_write(host, &format!("after{index}"))?;
        cluster::wait_online(host, 3)?;
    }
    cluster::check_tables(&rack)?;
    rack.finish()
}

#[test]
fn a_member_started_alone_serves_stale_reads() -> Result<()> {
    let rack = Rack::new("started-alone", Flavour::Ours, 3)?;
    let cluster = Cluster::form(&rack)?;
    for daemon in cluster.daemons {
        daemon.kill()?;
    }
    let host = &rack.hosts[2];
    let _daemon = Daemon::start(host)?;
    let api = Api::of(host);
    wait_until("lxd answers", LIMIT, || api.get("/1.0").ok())?;
    let response = wait_until("a stale answer", LIMIT, || {
        send(host, "/1.0/profiles", "max-stale").ok().filter(|response| response.status == 200)
    })?;
    // The member does not know how long it was stopped.
    ensure!(response.headers.get("age").is_none() && response.stale(), "{response:?}");
    let limited = send(host, "/1.0/profiles", "max-stale=3600")?;
    ensure!(limited.status == 503 && limited.error.contains("of unknown age"), "{limited:?}");
    let listed = host.capture(&mut host.client(Flavour::Ours, &["cluster", "list"])?, "")?;
    let note = String::from_utf8(listed.stderr)?;
    ensure!(note.ends_with("the member's own copy, whose age is unknown.\n"), "{note}");
    let table = String::from_utf8(listed.stdout)?;
    ensure!(table.contains("No heartbeat since lxd was started on this member"), "{table}");
    rack.finish()
}

#[test]
fn an_unreachable_host_does_not_delay_the_others() -> Result<()> {
    let rack = Rack::new("powerless", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    for member in &rack.hosts {
        host.lxc(&["network", "create", "br1", "--target", &member.name])?;
    }
    // The request must not wait until the host is OFFLINE.
    host.lxc(&["config", "set", "cluster.offline_threshold=3600"])?;
    rack.isolate(2)?;
    host.lxc(&["network", "create", "br1", "ipv4.address=10.9.0.1/24", "ipv6.address=none"])?;
    ensure!(rack.hosts[1].sh("ip -brief address show br1")?.contains("10.9.0.1/24"));
    // The bridge on that host cannot be deleted yet.
    let deleted = host.lxc(&["network", "delete", "br1"]);
    ensure!(deleted.is_err_and(|error| format!("{error:?}").contains("failed to notify peer")));
    rack.restore_links()?;
    wait_until("node3 has created the bridge", LIMIT, || {
        rack.hosts[2].sh("ip -brief address show br1").ok()?.contains("10.9.0.1/24").then_some(())
    })?;
    rack.finish()
}

/// Sends reads and writes to each host and returns their errors. The first ones arrive before the host knows that
/// the majority is lost, and the second ones afterwards.
fn errors(hosts: &[&Host]) -> Result<Vec<String>> {
    let send_both = |host: &&Host| {
        let api = Api::of(host);
        let profile = json!({"name": format!("lost-{}", host.name), "config": {}});
        let send = async move |method: Method, path: &str| {
            let body = (method == Method::POST).then_some(&profile);
            let reply = api.send(method, path, body).await?;
            anyhow::Ok((reply.status, reply.error().to_owned()))
        };
        runtime().spawn(async move {
            let write = send(Method::POST, "/1.0/profiles");
            let read = send(Method::GET, "/1.0/cluster/members?recursion=1");
            let (write, read) = tokio::join!(write, read);
            anyhow::Ok([write?, read?])
        })
    };
    let mut texts = Vec::new();
    for _ in 0..2 {
        let responses: Vec<_> = hosts.iter().map(send_both).collect();
        for answers in responses {
            for (status, text) in block_on(answers)?? {
                ensure!(status == 503, "{status} {text}");
                let word = INTERNAL.iter().find(|word| text.contains(**word));
                ensure!(word.is_none(), "{word:?} in {text}");
                texts.push(text);
            }
        }
    }
    Ok(texts)
}

/// Checks that stale reads can be requested by header or parameter, and are rejected if the data is too old.
fn check_stale_reads(host: &Host) -> Result<()> {
    for (path, header) in [
        ("/1.0/profiles?recursion=1", "max-stale"),
        ("/1.0/profiles?recursion=1&max-stale", ""),
        ("/1.0/storage-pools/local?max-stale=600", ""),
        ("/1.0/networks/lxdbr0", "max-stale=600"),
        ("/1.0/cluster/members", "max-stale"),
        ("/1.0/certificates?recursion=1", "max-stale"),
        ("/1.0/operations", "max-stale"),
    ] {
        let response = send(host, path, header)?;
        let age =
            response.headers.get("age").and_then(|age| age.to_str().ok()?.parse::<u64>().ok());
        ensure!(response.status == 200 && response.stale(), "{path}: {response:?}");
        ensure!(age.is_some_and(|age| (1..600).contains(&age)), "{path}: {response:?}");
    }
    for (path, header) in [("/1.0/profiles?max-stale=0", ""), ("/1.0/profiles", "max-stale=0")] {
        let response = send(host, path, header)?;
        ensure!(
            response.status == 503 && response.error.ends_with("more than allowed."),
            "{response:?}"
        );
    }
    Ok(())
}

/// Checks that our client lists the members from the replica of this member, with a warning, and that Debian's client
/// prints the reason for the error.
fn check_stale_lists(host: &Host) -> Result<()> {
    let arguments = ["cluster", "list", "-f", "csv"];
    let listed = host.capture(&mut host.client(Flavour::Ours, &arguments)?, "")?;
    let table = String::from_utf8(listed.stdout)?;
    let note = String::from_utf8(listed.stderr)?;
    ensure!(listed.status.success(), "{note}");
    let row = |name: &str| table.lines().find(|line| line.starts_with(name)).unwrap_or_default();
    ensure!(row("node1,").ends_with(",ONLINE,The cluster has no majority"), "{table}");
    for name in ["node2,", "node3,"] {
        ensure!(row(name).contains(",OFFLINE,No heartbeat for "), "{table}");
    }
    let is_expected =
        note.starts_with("The cluster has no majority: this is the member's own copy from ");
    ensure!(is_expected && note.lines().count() == 1, "{note:?}");
    let changed =
        host.capture(&mut host.client(Flavour::Ours, &["profile", "create", "x"])?, "")?;
    let error = String::from_utf8(changed.stderr)?;
    ensure!(error.starts_with("Error: The cluster has no majority, so nothing"), "{error:?}");
    if let Ok(mut debian) = host.client(Flavour::Debian, &arguments) {
        let listed = host.capture(&mut debian, "")?;
        let error = String::from_utf8(listed.stderr)?;
        ensure!(!listed.status.success(), "{error}");
        // The first run of this client prints a hint about containers.
        let is_expected =
            |line: &str| line.starts_with("Error: The cluster has no majority, so current data");
        ensure!(error.lines().any(is_expected), "{error:?}");
    }
    Ok(())
}

#[derive(Debug)]
struct TestResponse {
    status: u16,
    headers: HeaderMap,
    error: String,
}

impl TestResponse {
    fn stale(&self) -> bool {
        let warning = self.headers.get("warning").and_then(|warning| warning.to_str().ok());
        warning.is_some_and(|warning| warning.starts_with("110 lxd \"The cluster has no majority"))
    }
}

/// Sends a GET with this `Cache-Control`.
fn send(host: &Host, path: &str, cache_control: &str) -> Result<TestResponse> {
    let client = reqwest::Client::builder().unix_socket(host.data().join("unix.socket")).no_proxy();
    let client = client.tls_certs_only([]).build().context("prepare a client")?;
    let request = client.get(format!("http://lxd{path}")).header("Cache-Control", cache_control);
    block_on(async {
        let response = request.send().await?;
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let body: serde_json::Value = response.json().await?;
        let error = body["error"].as_str().unwrap_or_default().to_owned();
        Ok(TestResponse { status, headers, error })
    })
}
