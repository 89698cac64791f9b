//! Notifications to Debian's aiosmtpd and Alertmanager, and the manual's recipes for chat services.

use anyhow::{Result, ensure};
use serde_json::Value;
use tests::{
    cluster::{self, Cluster},
    daemon::{self, LIMIT},
    flavour::Flavour,
    host::Host,
    mail_server::Mailbox,
    offsite::{self, Repository},
    program,
    rack::{Rack, SWITCH_ADDRESS},
    tasks::run_task,
    wait::wait_until,
};

use crate::manual::{self, Page};

const CREATE_MAIL: &str =
    "lxc notification target create ops smtp server=10.0.0.250 to=ops@example.com";
const PASSWORD: &str = "tr0ub4dor-and-3";

/// Creates the certificate of the mail server and of Alertmanager.
const CERTIFICATE: &str = "
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mail -keyout key -out ca \
        -addext subjectAltName=IP:10.0.0.250,IP:127.0.0.1 -addext basicConstraints=CA:FALSE
    cat key ca >server.pem";

/// Starts an Alertmanager that has neither peers nor receivers. It requires TLS and [`PASSWORD`].
const ALERTMANAGER: &str = "
    echo '{tls_server_config: {cert_file: ca, key_file: key},
        basic_auth_users: {lxd: $2b$04$n8ZWHzRu2f9u2PctGBSSNep3xHEzvdRlDXSQClguwgBYcoq6Nrf9a}}' >web.yml
    echo '{route: {receiver: none}, receivers: [{name: none}]}' >alertmanager.yml
    prometheus-alertmanager --config.file=alertmanager.yml --storage.path=alerts --cluster.listen-address= \
        --web.config.file=web.yml --web.listen-address=127.0.0.1:9093 >alertmanager.log 2>&1 &";

#[test]
fn a_dead_leader_is_one_mail_and_the_loss_of_the_quorum_another() -> Result<()> {
    let mut rack = Rack::new("notifications-loss", Flavour::Ours, 3)?;
    rack.serve_images()?;
    let mailbox = Mailbox::in_folder(&rack.folder);
    mailbox.serve(rack.switch())?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _cluster = Cluster::form(&rack)?;
    cluster::wait_voters(&rack.hosts[0], 3)?;

    let leader = cluster::leader(&rack, &rack.hosts[0])?;
    let name = rack.hosts[leader].name.clone();
    rack.hosts[0].sh(&format!(
        "lxc config set cluster.offline_threshold=11
        lxc launch demo:busybox web --target {name} -c replicas.count=1
        lxc init --empty scratch --target {name}"
    ))?;
    wait_until("web is protected", LIMIT, || {
        rack.hosts[0].sh("lxc protect status web | grep AUTOMATIC").ok()
    })?;
    rack.hosts[0].sh(&format!("{CREATE_MAIL} tls=none delay=1"))?;

    // Recent joins would also excuse missing protection.
    rack.hosts[0]
        .lxd(&["sql", "global", "UPDATE nodes SET heartbeat = '2020-01-01T00:00:00Z'"], "")?;
    rack.hosts[leader].power_off()?;
    let mail = mailbox.wait_for(&format!("Subject: [lxd] Member {name} is offline"))?;
    for text in [
        "- web: Failed over to node",
        "seconds of data were lost",
        "- scratch: Unavailable. It has no replicas",
        &format!("lxc cluster remove --force {name}"),
    ] {
        ensure!(mail.contains(text), "{mail}");
    }

    // The warnings that follow from the loss must not cause a mail before that about the next problem.
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    for task in ["failover-checks", "failover-checks", "warnings"] {
        others.iter().try_for_each(|index| run_task(&rack.hosts[*index], task))?;
    }
    let host = &rack.hosts[others[0]];
    host.sh("lxc warning list | grep 'Instance failed over'")?;
    let findings = host.sh("lxc cluster doctor | grep -v '^ '")?;
    ensure!(findings.starts_with(&format!("{name} does not respond")), "{findings}");
    host.sh("touch $LXD_DIR/database/patch.local.sql")?;
    run_task(host, "warnings")?;
    mailbox.wait_for(&format!("Subject: [lxd] Database patch not applied on {}\n", host.name))?;
    ensure!(mailbox.read().len() == 2, "{:#?}", mailbox.read());

    rack.hosts[others[0]].power_off()?;
    mailbox
        .wait_for(&format!("Subject: [lxd] Member {} has no quorum", rack.hosts[others[1]].name))?;
    rack.finish()
}

#[test]
fn a_failed_backup_reaches_alertmanager_and_a_mail_server_with_tls() -> Result<()> {
    let rack = Rack::new("notifications-backup", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let mailbox = Mailbox::in_folder(&rack.folder);
    let folder = mailbox.folder.display();
    let run = |lines: &str| host.sh(&format!("mkdir -p {folder}; cd {folder}; {lines}"));
    run(&format!("printf {PASSWORD} >password {CERTIFICATE} {ALERTMANAGER}"))?;
    mailbox.serve(rack.switch())?;
    let _cluster = Cluster::form(&rack)?;

    run(&format!("echo wrong | {CREATE_MAIL} delay=0 username=lxd password=-"))?;
    run(
        "echo wrong | lxc notification target create alerts alertmanager url=https://127.0.0.1:9093 \
        delay=0 username=lxd password=-",
    )?;
    wait_for_alerts(host, 0)?;

    for (name, keys, answer) in [
        ("ops", "tls=starttls", "invalid peer certificate"),
        ("ops", "tls.ca=- <ca", "(535)"),
        ("ops", "password=- <password", "has accepted the test"),
        ("ops", "server=10.0.0.250:25", "STARTTLS is not supported"),
        ("ops", "server=10.0.0.250 tls=implicit", "has accepted the test"),
        ("alerts", "label=site", "invalid peer certificate"),
        ("alerts", "tls.ca=- <ca", "401 Unauthorized"),
        ("alerts", "password=- <password", "has accepted the test"),
    ] {
        let output = run(&format!(
            "lxc notification target set {name} {keys}; lxc notification target test {name} 2>&1 || true"
        ))?;
        ensure!(output.contains(answer), "{name} {keys}: {output}");
    }

    let url = Repository::create(&mailbox.folder.join("repository"))?.url();
    offsite::add_target(host, "far", &url, "")?;
    run("mv repository away
        lxc storage volume create local data backups.target=far backups.schedule=@yearly")?;
    run_task(host, "backups")?;
    mailbox.wait_for("Subject: [lxd] Backup or snapshot problem: data on node1")?;
    let labels = &wait_for_alerts(host, 1)?[0]["labels"];
    ensure!(labels["severity"] == "warning" && labels["member"] == "node1", "{labels}");

    run("mv away repository; lxc backup create far --volume local/data")?;
    run_task(host, "warnings")?;
    mailbox.wait_for("Resolved: Backup or snapshot problem")?;
    wait_for_alerts(host, 0)?;

    let shown = run("lxc notification target show ops; lxc cluster history")? + &daemon::log(host);
    ensure!(shown.contains("password: (hidden)") && !shown.contains(PASSWORD), "{shown}");
    rack.finish()
}

#[test]
fn the_recipes_for_chat_services_send_the_documented_requests() -> Result<()> {
    let rack = Rack::new("notifications-chat", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _cluster = Cluster::form(&rack)?;

    let mut receiver = program::command("python3");
    receiver.args(["-c", include_str!("webhook_receiver.py"), SWITCH_ADDRESS]);
    rack.switch().spawn(&mut receiver)?;
    let url = format!("http://{SWITCH_ADDRESS}:8080");
    wait_until("the receiver listens", LIMIT, || host.sh(&format!("curl {url}")).ok())?;

    host.sh(&format!(
        "cd; echo s3cret >gotify-token.txt
        for name in slack discord teams telegram ntfy; do echo {url}/$name >$name-url.txt; done"
    ))?;
    manual::run(rack, Page::named("notifications")?.after("## Send to a chat")?)
}

/// Waits until Alertmanager has this number of active alerts about the project `default`, and returns them.
fn wait_for_alerts(host: &Host, count: usize) -> Result<Vec<Value>> {
    wait_until(&format!("Alertmanager has {count} alerts"), LIMIT, || {
        let url = "https://127.0.0.1:9093/api/v2/alerts?filter=project=default";
        let body =
            host.sh(&format!("curl --fail --insecure --user lxd:{PASSWORD} '{url}'")).ok()?;
        serde_json::from_str(&body).ok().filter(|alerts: &Vec<Value>| alerts.len() == count)
    })
}
