//! Orders from pebble. `tests/run acme` installs the programs and runs these tests.

use std::fs;

use anyhow::{Result, bail, ensure};
use serde_json::Value;
use tests::{
    cluster::{self, Cluster},
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    pebble::HMAC,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use super::pebble::Pebble;
use super::{CERTIFICATES, DOMAIN, add_remote, browse, fails, resolve, run, trust_token};
use crate::commands::lacks;

const DAY: u32 = 24 * 3600;
const RENEW: &str = "lxc cluster domain-certificate renew";

/// A DNS provider. lego looks for the record at an authoritative server, which that of pebble is not.
const PROVIDER: &str = r#"#!/bin/sh -e
[ "$1" = present ] || exit 0
[ "$TOKEN" = right-sekret ]
cat /proc/$PPID/cmdline >~/arguments
curl -sf -d "{\"host\":\"$2\",\"value\":\"$3\"}" 10.0.0.2:8055/set-txt
dnsmasq --conf-file=/dev/null --pid-file --no-resolv --auth-server=lxd.example.test,10.0.0.1 --auth-zone=example.test \
    --txt-record="${2%.},$3"
"#;

#[test]
fn a_follower_answers_the_challenge_and_a_new_leader_renews() -> Result<()> {
    let mut rack = Rack::new("acme-renewal", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    cluster::wait_voters(&rack.hosts[0], 3)?;
    rack.add(Flavour::Ours)?;
    let outside = &rack.hosts[3];
    let leader = cluster::leader(&rack, &rack.hosts[0])?;
    let follower = &rack.hosts[(leader + 1) % 3];

    let pebble = Pebble::prepare(&rack, outside)?;
    pebble.start(follower, 45)?;
    pebble.configure(follower, "")?;
    for member in &rack.hosts[..3] {
        wait_trusted(outside, member)?;
        wait_until("port 80 is closed", LIMIT, || lacks(member.sh("ss -ltn"), ":80 ").ok())?;
    }

    let first = state(follower)?["certificate"].take();
    cluster.daemons.remove(leader).kill()?;
    wait_until("the certificate is renewed", LIMIT, || {
        (state(follower).ok()?["certificate"] != first).then_some(())
    })?;

    let returned = &rack.hosts[leader];
    let _daemon = Daemon::start_ready(returned)?;
    wait_until("the former leader presents the new certificate", LIMIT, || {
        let stored = state(follower).ok()?["certificate"]["fingerprint"].take();
        (stored == presented(returned).ok()?).then_some(())
    })?;
    rack.finish()
}

#[test]
fn remotes_and_tokens_survive_orders() -> Result<()> {
    let mut rack = Rack::new("acme-remotes", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.add(Flavour::Ours)?;
    rack.add(Flavour::Debian)?;
    let [member, ours, debian] = &rack.hosts[..] else { bail!("there are three") };
    let pebble = Pebble::prepare(&rack, ours)?;
    pebble.start(member, DAY)?;
    resolve(ours, member)?;
    resolve(debian, member)?;

    add_remote(ours, member, "before")?;
    let token = trust_token(member, "debian")?;
    run(
        debian,
        &format!("lxc remote add before {DOMAIN} --accept-certificate --password {token}"),
    )?;
    let token = trust_token(member, "laptop")?;
    let join_token = cluster::token(member, &ours.name)?;

    pebble.configure(member, "")?;
    wait_trusted(ours, member)?;
    add_remote(ours, member, "after")?;
    let first = presented(member)?;
    run(member, RENEW)?;
    run_task(member, "domain-certificate")?;
    ensure!(presented(member)? != first);

    // Requests for `/` never fail over to the address of the member.
    run(ours, "lxc query before:/; lxc query after:/")?;
    run(debian, "lxc list before:")?;
    run(debian, &format!("export LXD_CONF=~/new; lxc remote add new {token}; lxc list new:"))?;

    let _daemon = Daemon::start_ready(ours)?;
    let mut preseed: Value = cluster::join_preseed(&ours.endpoint(), &join_token).parse()?;
    preseed["cluster"]["cluster_address"] = format!("{DOMAIN}:8443").into();
    ours.lxd(&["init", "--preseed"], &preseed.to_string())?;
    wait_trusted(ours, ours)?;
    rack.finish()
}

#[test]
fn failures_are_reported_and_their_backoff_survives_a_restart() -> Result<()> {
    let rack = Rack::new("acme-failures", Flavour::Ours, 2)?;
    let [server, outside] = &rack.hosts[..] else { bail!("there are two") };
    let pebble = Pebble::prepare(&rack, outside)?;
    let daemon = standalone(server)?;

    pebble.configure(server, "")?;
    wait_until("a warning has the cause", LIMIT, || {
        run(server, "lxc warning list -f yaml | grep refused").ok()
    })?;

    let failed = state(server)?;
    daemon.kill()?;
    pebble.start(server, DAY)?;
    let _daemon = Daemon::start_ready(server)?;
    run_task(server, "acme-orders")?;
    ensure!(state(server)? == failed);

    run(server, "lxc config set acme.http.port=8443")?;
    fails(run(server, RENEW), "address already in use")?;

    run(server, "lxc config unset acme.http.port")?;
    wait_trusted(outside, server)?;
    run_task(server, "warnings")?;
    ensure!(!run(server, "lxc warning list")?.contains("Domain certificate"));
    rack.finish()
}

#[test]
fn an_upload_ends_a_stalled_order_and_stays_until_the_operator_renews() -> Result<()> {
    let rack = Rack::new("acme-stalled", Flavour::Ours, 2)?;
    let [server, outside] = &rack.hosts[..] else { bail!("there are two") };
    let pebble = Pebble::prepare(&rack, outside)?;
    let _daemon = standalone(server)?;
    pebble.start(server, DAY)?;
    run(server, CERTIFICATES)?;

    rack.cut(0, 1)?;
    pebble.configure(server, "")?;
    run(server, "lxc cluster domain-certificate upload chain.crt leaf.key")?;

    rack.restore_links()?;
    run_task(server, "acme-orders")?;
    ensure!(state(server)?["certificate"]["uploaded"] == true);

    run(server, RENEW)?;
    wait_trusted(outside, server)?;
    rack.finish()
}

#[test]
fn lego_proves_the_domain_in_dns_with_hidden_credentials() -> Result<()> {
    let rack = Rack::new("acme-dns", Flavour::Ours, 2)?;
    let [server, outside] = &rack.hosts[..] else { bail!("there are two") };
    let pebble = Pebble::prepare(&rack, outside)?;
    let _daemon = standalone(server)?;
    pebble.start(outside, DAY)?;
    resolve(server, server)?;

    fs::write(server.folder.join("home/provider"), PROVIDER)?;
    run(
        server,
        r"chmod +x provider
        printf '%s\r\n' EXEC_PATH=$PWD/provider TOKEN=right-sekret | lxc config set acme.provider.environment -",
    )?;
    pebble.configure(
        server,
        "acme.challenge=DNS-01 acme.provider=typo acme.provider.resolvers=10.0.0.1",
    )?;
    fails(run(server, RENEW), "unrecognized DNS provider")?;

    run(server, "lxc config show | sed s/typo/exec/ | lxc config edit")?;
    wait_trusted(outside, server)?;

    let shown = run(server, "cat arguments; lxc info; lxd init --dump")? + &daemon::log(server);
    ensure!(shown.contains("--dns") && !shown.contains("sekret"), "{shown}");
    ensure!(run(server, "find $LXD_DIR/lego -type f ! -path '*/accounts/*'")?.is_empty());

    // The next order uses the stored account, and replaces it if the authority does not know it.
    run(server, "sed -i s,my-account/,my-account/ff, $LXD_DIR/lego/*/accounts/*/*/account.json")?;
    fails(run(server, RENEW), "accountDoesNotExist")?;
    ensure!(run(server, "find $LXD_DIR/lego -type f")?.is_empty());
    rack.finish()
}

#[test]
fn a_private_ca_needs_its_root_and_binds_the_account_once() -> Result<()> {
    let rack = Rack::new("acme-private", Flavour::Ours, 2)?;
    let [server, outside] = &rack.hosts[..] else { bail!("there are two") };
    let pebble = Pebble::prepare_private(&rack, outside, server)?;
    let _daemon = standalone(server)?;
    pebble.start(server, DAY)?;

    pebble.configure(server, "")?;
    fails(run(server, RENEW), "UnknownIssuer")?;
    fails(run(server, "sed 3d api.crt | lxc config set acme.ca_cert -"), "Expected certificates")?;
    run(server, "lxc config set acme.ca_cert - <api.crt")?;
    fails(run(server, RENEW), "externalAccountBinding")?;

    fails(run(server, "lxc config set acme.eab.kid=customer"), "needs acme.eab.hmac")?;
    run(server, &format!("echo {HMAC} | lxc config set acme.eab.hmac -"))?;
    run(server, "lxc config show | lxc config edit; lxc config set acme.eab.kid=customer")?;
    wait_trusted(outside, server)?;
    ensure!(!(run(server, "lxc info")? + &daemon::log(server)).contains(HMAC));

    // The renewal would fail if it used the binding again.
    run(server, &format!("lxc config set acme.eab.hmac=AAAA; {RENEW}"))?;
    rack.finish()
}

#[test]
fn lego_5_gets_the_binding_and_the_root_of_a_private_ca() -> Result<()> {
    let rack = Rack::new("acme-lego5", Flavour::Ours, 2)?;
    let [server, outside] = &rack.hosts[..] else { bail!("there are two") };
    let pebble = Pebble::prepare_private(&rack, outside, server)?;
    pebble.start(outside, DAY)?;
    resolve(server, server)?;

    fs::write(server.folder.join("home/provider"), PROVIDER)?;
    fs::write(server.folder.join("home/lego5"), include_str!("lego5.sh"))?;
    run(
        server,
        "chmod +x provider lego5; cp /usr/bin/lego lego4; mount --bind lego5 /usr/bin/lego",
    )?;
    let _daemon = standalone(server)?;
    run(
        server,
        r"lxc config set acme.ca_cert - <api.crt
        lxc config set acme.challenge=DNS-01 acme.provider=typo acme.provider.resolvers=10.0.0.1
        printf '%s\n' EXEC_PATH=$PWD/provider TOKEN=right-sekret | lxc config set acme.provider.environment -",
    )?;

    pebble.configure(server, &format!("acme.eab.kid=customer acme.eab.hmac={HMAC}"))?;
    fails(run(server, RENEW), "lego: unrecognized DNS provider")?;

    run(server, "lxc config set acme.provider=exec")?;
    wait_trusted(outside, server)?;
    rack.finish()
}

fn standalone(host: &Host) -> Result<Daemon> {
    let daemon = Daemon::start_ready(host)?;
    host.lxc(&["config", "set", "core.https_address", &host.endpoint()])?;
    Ok(daemon)
}

fn state(member: &Host) -> Result<Value> {
    Ok(serde_json::from_str(&member.lxc(&["query", "/1.0/cluster/domain-certificate"])?)?)
}

/// Returns the fingerprint of the certificate that a member presents for the domain.
fn presented(member: &Host) -> Result<String> {
    let connect = format!("openssl s_client -connect {} -servername {DOMAIN}", member.endpoint());
    run(member, &format!("{connect} | openssl x509 -outform DER | sha256sum | head -c 64"))
}

fn wait_trusted(client: &Host, member: &Host) -> Result<()> {
    let trusted = wait_until("curl trusts the member", LIMIT, || browse(client, member, "").ok());
    trusted.map(drop).map_err(|error| error.context(format!("{:?}", state(member))))
}
