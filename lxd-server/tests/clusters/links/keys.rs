//! The completeness of the list of links.

use super::*;
use shared_api::config::{Key, Type, Usage, tables};
use std::collections::BTreeSet;

/// The keys that accept a name, but not that of an object in the database.
const PLAIN: &str = "
    acme.domain acme.eab.hmac acme.eab.kid acme.provider acme.provider.resolvers
    backups.test.command bridge.external_interfaces btrfs.mount_options ceph.cluster_name
    ceph.osd.data_pool_name ceph.osd.pool_name ceph.user.name cephfs.cluster_name cephfs.path cephfs.user.name
    cloud-init.ssh-keys.* cloud-init.user-data cloud-init.vendor-data cluster.https_address core.dns_address
    core.https_address core.https_allowed_headers core.https_allowed_methods core.https_allowed_origin
    core.metrics_address core.proxy_http core.proxy_https core.proxy_ignore_hosts core.trust_password
    dns.aliases oci.dns.interface
    dns.domain dns.nameservers dns.search environment.* gputype host_name id image.* limits.egress
    limits.ingress limits.kernel.* limits.max limits.read limits.write linux.kernel_modules linux.sysctl.*
    lvm.thinpool_name lvm.vg_name name network.ovn.integration_bridge nictype path raw.apparmor raw.dnsmasq
    raw.mount.options restricted.networks.zones s3.region security.syscalls.blacklist security.syscalls.deny
    oidc.audience oidc.claim oidc.client.id oidc.client.secret oidc.device.client.id oidc.groups.claim oidc.scopes
    floating.parent io.bus raw.qemu restricted.images.servers
    serial snapshots.pattern source source.type target_address user.* volatile.*.host_name volatile.*.name
    volatile.base_image volatile.cloud-init.instance-id volatile.initial_source volatile.member_id
    volatile.uuid volume.block.mount_options volume.snapshots.pattern zfs.pool_name
    io.cache volatile.attached_volumes volatile.hardware.cpu volatile.uuid.generation
    volatile.addresses volatile.hardware.cpu.amd volatile.hardware.cpu.intel
    healthcheck.command oci.command oci.dns.domain oci.dns.search oci.entrypoint oci.gid oci.hostname oci.uid
    backups.before.command oci.groups oci.post_start oci.pre_stop
    access.service.headers entrypoints headers.request.* headers.response.* restricted.ingress.domains
    from headers label password server template to token url username
";

/// The keys that name a cluster link. It cannot be renamed while they do, but its deletion has to revoke it at any time.
const CLUSTER_LINKS: [&str; 2] = ["cluster", "replica.cluster"];

/// Returns whether a key with an effect accepts the name of an object.
fn accepts_name(key: &Key) -> bool {
    let Type::Text(check) = key.kind else { return false };
    let names = ["name", "pool/name", "name:192.0.2.0/24"];
    key.usage != Usage::Ignored && names.into_iter().any(|name| check(name).is_ok())
}

/// Returns whether all objects that can have a key of a table are listed as its holders.
fn is_link(table: &str, key: &str) -> bool {
    let holders: &[Referrer] = match table.split(' ').next().unwrap() {
        "device" => &[Referrer::Instance, Referrer::Profile, Referrer::Snapshot],
        "instance" if key.starts_with("volatile.") => &[Referrer::Instance],
        "instance"
            if ["boot.depends_on", "oci.network", "security.blocked_instances"].contains(&key) =>
        {
            &[Referrer::Instance, Referrer::Snapshot]
        }
        "instance" => &[Referrer::Instance, Referrer::Profile],
        "network" => &[Referrer::Network],
        "notification" => &[Referrer::NotificationTarget],
        "project" | "restrictions" => &[Referrer::Project],
        "server" => &[Referrer::Server],
        "volume" => &[Referrer::Volume],
        _ => return false,
    };

    // The pool of a disk in a snapshot is that of its instance or volume.
    let mut holders =
        holders.iter().filter(|holder| **holder != Referrer::Snapshot || key != "pool");
    holders.all(|holder| LINKS.iter().any(|link| link.holder == *holder && link.field == key))
}

#[test]
fn each_key_that_accepts_a_name_is_a_link_or_plain_text() {
    let mut unknown = BTreeSet::new();
    for table in tables() {
        let names = table.keys.iter().filter(|key| accepts_name(key)).map(|key| key.name);
        unknown.extend(names.filter(|name| !is_link(&table.object, name)));
    }

    unknown.retain(|name| !PLAIN.split_whitespace().any(|plain| plain == *name));
    unknown.retain(|name| !CLUSTER_LINKS.contains(name));
    assert!(unknown.is_empty(), "add these keys to LINKS or to PLAIN: {unknown:?}");
}
