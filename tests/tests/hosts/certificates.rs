//! Replaces the cluster certificate, with running members, stopped members and clients.

use std::fs;

use anyhow::{Context, Result, ensure};
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

#[test]
fn all_members_use_the_new_certificate() -> Result<()> {
    let mut rack = Rack::new("certificate", Flavour::under_test(), 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.add(Flavour::under_test())?;
    let [first, second, third, client] = &rack.hosts[..] else { anyhow::bail!("there are four") };
    let _client = Daemon::start_ready(client)?;
    let client_token = first.lxc(&["config", "trust", "add", "--name", "laptop"])?;
    let client_token = client_token.lines().last().context("a token")?;
    client.lxc(&["remote", "add", "c", client_token])?;
    first.lxc(&["config", "trust", "add", "--name", "phone"])?;
    let token = cluster::token(second, "node4")?;
    let before = certificate_of(first)?;

    // Invalid pairs change nothing.
    let one = pair(first, "one")?;
    let other = pair(first, "other")?;
    for (certificate, key) in [(&one.0, &other.1), (&one.1, &one.0)] {
        let update = ["cluster", "update-certificate", certificate, key];
        refused(first.lxc(&update), "The cluster certificate cannot be replaced")?;
    }
    ensure!(
        certificate_of(third)? == before && !client.lxc(&["cluster", "list", "c:"])?.is_empty()
    );

    cluster.daemons.pop().context("there are three")?.stop()?;
    for (flavour, (certificate, key)) in [(Flavour::Debian, &one), (Flavour::Ours, &other)] {
        let update = ["cluster", "update-certificate", certificate, key];
        let output = first.capture(&mut first.client(flavour, &update)?, "")?;
        let stdout = String::from_utf8(output.stdout)?;
        let stderr = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{stdout}{stderr}");
        println!("{flavour:?}: {stdout}{stderr}");
        let now = certificate_of(first)?;
        ensure!(
            now != before && certificate_of(second)? == now,
            "members still use the previous certificate"
        );
        // Tokens contain the fingerprint of the previous certificate, so they are invalid.
        refused(cluster::join(client, &token), "Certificate fingerprint mismatch")?;
        ensure!(first.lxc(&["cluster", "list-tokens", "-f", "csv"])?.is_empty());
        ensure!(first.lxc(&["config", "trust", "list-tokens", "-f", "csv"])?.is_empty());
        refused(
            client.lxc(&["cluster", "list", "c:"]),
            "Another certificate than the accepted one",
        )?;
    }
    // Members still trust each other.
    ensure!(second.lxc(&["query", "/1.0?target=node1"])?.contains("node1"));

    cluster.daemons.push(Daemon::start_ready(third)?);
    let now = certificate_of(first)?;
    wait_until("the stopped member uses the new certificate", LIMIT, || {
        (certificate_of(third).ok()? == now).then_some(())
    })?;
    cluster::wait_online(first, 3)?;
    cluster::join(client, &cluster::token(third, "node4")?)?;
    cluster::wait_online(client, 4)?;
    ensure!(certificate_of(client)? == now);
    let mut restarted = Vec::new();
    for (daemon, host) in cluster.daemons.into_iter().zip(&rack.hosts) {
        daemon.kill()?;
        restarted.push(Daemon::start_ready(host)?);
        wait_until("a member uses the new certificate after SIGKILL", LIMIT, || {
            (certificate_of(host).ok()? == now).then_some(())
        })?;
    }
    cluster::wait_online(third, 4)?;
    rack.finish()
}

#[test]
fn all_members_use_the_new_certificate_if_the_replacing_member_is_killed() -> Result<()> {
    let rack = Rack::new("certificate-killed", Flavour::under_test(), 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let [first, second, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let before = certificate_of(first)?;
    cluster.daemons.remove(1).stop()?;
    let mut failing = Daemon::start_failing(second, "certificate: replaced")?;
    cluster::wait_online(second, 3)?;

    let (certificate, key) = pair(second, "new")?;
    ensure!(second.lxc(&["cluster", "update-certificate", &certificate, &key]).is_err());
    failing.wait_end()?;
    for host in [first, third] {
        wait_until("the member uses the new certificate without a notification", LIMIT, || {
            (certificate_of(host).ok()? != before).then_some(())
        })?;
    }
    cluster.daemons.insert(1, Daemon::start_ready(second)?);
    let now = certificate_of(first)?;
    wait_until("the killed member uses the new certificate", LIMIT, || {
        (certificate_of(second).ok()? == now).then_some(())
    })?;
    cluster::wait_online(third, 3)?;
    ensure!(third.lxc(&["query", "/1.0?target=node2"])?.contains("node2"));
    rack.finish()
}

#[test]
fn members_return_to_an_earlier_backup_when_the_certificate_is_replaced_again() -> Result<()> {
    let rack = Rack::new("certificate-restored", Flavour::Ours, 2)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let first = &rack.hosts[0];
    let second = &rack.hosts[1];
    first.lxc(&["cluster", "backup", "/run/cluster.db"])?;
    let (certificate, key) = pair(first, "new")?;
    let update = || first.lxc(&["cluster", "update-certificate", &certificate, &key]);
    update()?;
    daemons.drain(..).try_for_each(Daemon::kill)?;
    first.lxd(&["cluster", "restore", "/run/cluster.db"], "yes\n")?;
    let _daemons = [Daemon::start_ready(first)?, Daemon::start(second)?];
    // node2 only asks its own address after the request to node1 has failed.
    let rejected = "/internal/cluster/rejoin";
    wait_until("node2 rejects the certificate", LIMIT, || daemon::log(second).find(rejected))?;
    update()?;
    cluster::wait_write(second, "restored")?;
    rack.finish()
}

/// Returns the certificate that a member uses, which its API and its data directory must both contain.
fn certificate_of(host: &Host) -> Result<String> {
    let server = Api::of(host).get("/1.0")?["environment"]["certificate"].clone();
    let file = fs::read_to_string(host.data().join("cluster.crt"))?;
    ensure!(server == file.as_str(), "{}: the file differs", host.name);
    Ok(file)
}

/// Creates a certificate and its key in files that the host can read.
fn pair(host: &Host, name: &str) -> Result<(String, String)> {
    let generated = rcgen::generate_simple_self_signed([name.to_owned()])?;
    let certificate = format!("/run/{name}.crt");
    let key = format!("/run/{name}.key");
    for (path, text) in
        [(&certificate, generated.cert.pem()), (&key, generated.signing_key.serialize_pem())]
    {
        let mut write = host.command("/bin/sh")?;
        host.stdout(write.args(["-c", &format!("cat > {path}")]), &text)?;
    }
    Ok((certificate, key))
}
