//! DNS zones with the instances of all members, transferred to another DNS server.

use anyhow::{Result, ensure};
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use tests::{
    api::run_at,
    cluster::{BRIDGE, Cluster},
    flavour::Flavour,
    host::Host,
    rack::Rack,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::instances::address;

#[test]
fn zones_contain_the_instances_of_all_members() -> Result<()> {
    let mut rack = Rack::new("zones", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    rack.add(Flavour::Ours)?;
    let [first, second, outside] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    first.lxc(&["launch", "demo:busybox", "web", "--target", &second.name])?;
    let web = address(first, "web")?;
    let peer = format!("peers.ns.address={}", outside.address);
    let reverse: Vec<_> = web.split('.').rev().skip(1).collect();
    let reverse = format!("{}.in-addr.arpa", reverse.join("."));
    for zone in ["lxd.example.net", &reverse] {
        first.lxc(&["network", "zone", "create", zone, &peer])?;
    }
    let keys = ["dns.zone.forward=lxd.example.net", &format!("dns.zone.reverse.ipv4={reverse}")];
    second.lxc(&[&["network", "set", BRIDGE], &keys[..]].concat())?;
    second.lxc(&["network", "zone", "record", "create", "lxd.example.net", "mail"])?;
    let entry = ["network", "zone", "record", "entry", "add", "lxd.example.net", "mail"];
    second.lxc(&[&entry[..], &["MX", "10 mx"]].concat())?;

    first.lxc(&["config", "set", "core.dns_address", &format!("{}:53", first.address)])?;
    let taken = first.lxc(&["config", "set", "core.dns_address", "192.0.2.1"]);
    ensure!(taken.is_err_and(|error| format!("{error:#}").contains("Cannot listen on DNS socket")));
    let zone = transfer(outside, first, "lxd.example.net")?;
    for record in [
        &format!("web.lxd.example.net. 300 IN A {web}"),
        "mail.lxd.example.net. 300 IN MX 10 mx.lxd.example.net.",
    ] {
        ensure!(zone.iter().any(|found| found == record), "{record}: {zone:?}");
    }
    let zone = transfer(outside, first, &reverse)?;
    ensure!(zone.iter().any(|found| found.ends_with("IN PTR web.lxd.example.net.")), "{zone:?}");
    ensure!(transfer(first, first, "lxd.example.net")?.is_empty(), "only peers may copy zones");
    check_keys(outside, first)?;
    let used = first.lxc(&["network", "zone", "delete", &reverse]);
    ensure!(used.is_err_and(|error| format!("{error:#}").contains("in use")));
    rack.finish()
}

/// Checks the reverse zone for IPv6, the name servers, and that subnets with NAT can be left out.
fn check_keys(outside: &Host, member: &Host) -> Result<()> {
    let reverse = "2.4.d.f.ip6.arpa";
    let peer = outside.address;
    member.sh(&format!(
        "lxc network zone create {reverse} peers.ns.address={peer}
        lxc network set {BRIDGE} ipv6.address=fd42::1/64 dns.zone.reverse.ipv6={reverse}
        lxc network zone set lxd.example.net network.nat=false dns.nameservers=ns1.example.org"
    ))?;
    let zone = transfer(outside, member, reverse)?.join("\n");
    ensure!(zone.contains("IN PTR web.lxd.example.net."), "{zone}");
    let zone = transfer(outside, member, "lxd.example.net")?.join("\n");
    ensure!(zone.contains("IN NS ns1.example.org."), "{zone}");
    ensure!(zone.contains("IN AAAA fd42:") && !zone.contains("IN A "), "{zone}");
    Ok(())
}

/// Returns the records that a DNS server on the host `client` receives for a zone.
fn transfer(client: &Host, server: &Host, zone: &str) -> Result<Vec<String>> {
    let mut request = Message::query();
    request.add_query(Query::query(Name::from_ascii(zone)?, RecordType::AXFR));
    let address = server.address;
    let request = request.to_vec()?;
    run_at(client, async move || {
        let mut stream = TcpStream::connect((address, 53)).await?;
        stream.write_u16(u16::try_from(request.len())?).await?;
        stream.write_all(&request).await?;
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        Ok(Message::from_vec(&response)?.answers.iter().map(ToString::to_string).collect())
    })
}
