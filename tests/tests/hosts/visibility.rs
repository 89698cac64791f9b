//! The history, roles, replication lag and metrics of all members, requested at another member.

use anyhow::{Result, ensure};
use reqwest::Method;
use serde_json::json;
use tests::{
    api::{Api, run_at},
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

#[test]
fn any_member_reports_on_all_members() -> Result<()> {
    let rack = Rack::new("visibility", Flavour::Ours, 4)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let [first, second, _, last] = &rack.hosts[..] else { anyhow::bail!("there are four") };
    let standby = "node4,database-standby,default,Is not needed as a voter: cluster.max_voters is 3. Stands by";
    wait_for(second, "lxc cluster role explain -f csv", standby)?;
    wait_for(second, "lxc cluster list role=database-standby -c nLe -f csv", "node4,0,20")?;
    check_metrics(last, &rack.hosts[cluster::leader(&rack, first)?])?;

    let laptop = Api::trusted(last, first, json!({"name": "laptop", "type": "client"}))?;
    let profile = json!({"name": "p", "config": {"user.password": "sekret"}});
    run_at(first, async || {
        laptop.send(Method::POST, "/1.0/profiles", Some(&profile)).await?.metadata()
    })?;
    daemons.remove(3).stop()?;
    first.lxc(&["profile", "delete", "p"])?;
    let lag = second.sh("lxc cluster list node4 -c L -f csv")?;
    ensure!(lag.trim() != "0", "node4 has missed a change");
    let history = "lxc cluster history --search profiles/p -f csv 2>&1";
    wait_for(second, history, "The changes of node4 are missing")?;
    Daemon::start_ready(last)?;
    let complete = wait_for(second, history, ",node4,tls/laptop (")?;
    ensure!(complete.ends_with(",node1,root,profile-deleted,/1.0/profiles/p,\n"), "{complete}");
    let log = tests::daemon::log(first);
    let line = r#"INFO Audit action="profile-deleted" source="/1.0/profiles/p" user="root""#;
    ensure!(log.contains(line), "{log}");

    second.lxc(&["cluster", "remove", "node4"])?;
    ensure!(first.sh(history)? == complete, "the changes of the removed member are kept");
    ensure!(last.sh("cat $LXD_DIR/history.jsonl")?.is_empty());
    let latest = first.sh("lxc cluster history -n 1 -f csv | cut -d, -f4")?;
    ensure!(latest == "cluster-member-removed\n", "{latest}");
    let all = first.sh("lxc cluster history -f json")?;
    ensure!(all.matches("cluster-member-added").count() == 3 && !all.contains("sekret"), "{all}");
    ensure!(Api::of(first).call(Method::GET, "/1.0/cluster/history?limit=-1", None)?.status == 400);
    rack.finish()
}

/// Checks that a metrics certificate receives the values of the leader from another member.
fn check_metrics(host: &Host, leader: &Host) -> Result<()> {
    let prometheus = Api::trusted(host, host, json!({"name": "prometheus", "type": "metrics"}))?;
    let request = prometheus.request(Method::GET, &format!("/1.0/metrics?target={}", leader.name));
    let text = run_at(host, async || Ok(request.send().await?.text().await?))?;
    ensure!(text.contains("\nlxd_database_leader 1\n"), "{text}");
    Ok(())
}

/// Waits until the output of a command contains a text, and returns it.
fn wait_for(host: &Host, command: &str, text: &str) -> Result<String> {
    wait_until(text, LIMIT, || host.sh(command).ok().filter(|output| output.contains(text)))
}
