//! Fills a cluster with instances and networks. The stopped instances and the networks are inserted with SQL, because the
//! API would need too long while all members share one machine.

use std::{fs, path::PathBuf, time::Duration};

use anyhow::{Context, Result};
use tests::{
    cluster::{self, BRIDGE, Cluster, POOL},
    daemon::Daemon,
    host::Host,
    image,
    rack::Rack,
    wait::wait_until,
};

/// One in this many networks has addresses, NAT, DHCP, DNS and a tunnel between all members. The others are bare bridges,
/// because one kernel has too few inotify instances for 5,000 dnsmasq processes, and needs minutes for as many tunnels.
const SERVED_EVERY: u32 = 10;
/// Number of daemons that start at once. The first three are the voters.
const STARTS_AT_ONCE: usize = 3;
/// Number of instances in one transaction. After a much larger one, each member would read all instances again.
const BATCH: usize = 50;
/// The instance whose configuration the stopped ones have.
const TEMPLATE: &str = "running1";
/// Timeout for the work of all members in the background.
const LIMIT: Duration = Duration::from_secs(600);
/// Largest number of members.
const MEMBERS_MAX: u32 = 50;
/// Largest number of bridges on all hosts together, which limits the dnsmasq processes and the tunnels of the kernel.
const BRIDGES_MAX: u32 = 5000;

/// The numbers of objects in a cluster.
#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) members: u8,
    running: u32,
    stopped: u32,
    /// Including the bridge of the instances.
    networks: u32,
}

impl Size {
    /// Returns the size with 100 instances for each member, 4 of them running, and 8 networks for each 100 instances.
    /// The members and networks have upper limits, so 10,000 instances get 50 members and 100 networks.
    pub(super) fn of(instances: u32) -> Result<Self> {
        let members = instances.div_ceil(100).clamp(3, MEMBERS_MAX);
        let running = instances.div_ceil(25);
        let networks = (2 * running).min(BRIDGES_MAX / members);

        let members = members.try_into().context("count the members")?;
        Ok(Self { members, running, stopped: instances - running, networks })
    }

    /// Returns this size with as many stopped instances as it needs for this total.
    pub(super) fn with_instances(self, instances: u32) -> Self {
        Self { stopped: instances - self.running, ..self }
    }
}

/// Returns a cluster of this size whose members have completed their work. All instances use the default profile.
pub(super) fn cluster(rack: &Rack, size: Size) -> Result<Cluster> {
    let cluster = Cluster::form(rack)?;
    let first = &rack.hosts[0];
    image::busybox()?.import(first)?;
    first.lxc(&["network", "set", BRIDGE, "ipv4.address=10.158.0.1/16"])?;
    let running = size.running;
    first
        .sh(&format!("seq {running} | xargs -P4 -I{{}} lxc launch --quiet busybox running{{}}"))?;
    for (host, start) in rack.hosts.iter().zip(0..) {
        let numbers = Vec::from_iter((start..size.stopped).step_by(rack.hosts.len()));
        for number in &numbers {
            let root = volumes(host).join(format!("stopped{number}/rootfs"));
            fs::create_dir_all(root).context("create the volume of an instance")?;
        }
        for batch in numbers.chunks(BATCH) {
            insert(first, &instances(&host.name, batch))?;
        }
    }
    insert(first, &networks(size.networks - 1))?;
    let cluster = restart(rack, cluster)?;
    rack.hosts.iter().try_for_each(|host| wait_networks(host, size.networks))?;
    wait_described(rack, "")?;
    Ok(cluster)
}

/// Waits until the description of each instance contains a text.
pub(super) fn wait_described(rack: &Rack, text: &str) -> Result<()> {
    for host in &rack.hosts {
        let entries = fs::read_dir(volumes(host)).context("list the volumes")?.flatten();
        let mut left = Vec::from_iter(entries.map(|entry| entry.path().join("backup.yaml")));
        wait_until(&format!("{} has described its volumes", host.name), LIMIT, || {
            left.retain(|file| !fs::read_to_string(file).is_ok_and(|found| found.contains(text)));
            left.is_empty().then_some(())
        })?;
    }
    Ok(())
}

/// Runs statements when the members leave enough of the shared processors for the time limit of a transaction.
fn insert(host: &Host, sql: &str) -> Result<()> {
    wait_until("the rows are inserted", LIMIT, || match host.lxd(&["sql", "global", "-"], sql) {
        Err(error) if format!("{error:#}").contains("took too long") => None,
        inserted => Some(inserted.map(drop)),
    })?
}

/// Restarts all daemons, because a starting daemon creates its bridges together, and a running one each separately.
fn restart(rack: &Rack, cluster: Cluster) -> Result<Cluster> {
    // A read that a majority has confirmed brings the replica of a member up to date.
    rack.hosts.iter().try_for_each(|host| host.lxc(&["query", "/1.0/profiles"]).map(drop))?;
    cluster.daemons.into_iter().try_for_each(Daemon::kill)?;
    let mut daemons = Vec::new();
    for hosts in rack.hosts.chunks(STARTS_AT_ONCE) {
        let started = hosts.iter().map(Daemon::start).collect::<Result<Vec<_>>>()?;
        for (mut daemon, host) in started.into_iter().zip(hosts) {
            daemon.wait_ready(host)?;
            daemons.push(daemon);
        }
    }
    cluster::wait_online(&rack.hosts[0], rack.hosts.len())?;
    Ok(Cluster { daemons })
}

/// Waits until a host has the bridges and the dnsmasq processes of this many networks.
fn wait_networks(host: &Host, count: u32) -> Result<()> {
    let expected = format!("{count} {}", count.div_ceil(SERVED_EVERY));
    let script =
        "echo $(ls -d /sys/class/net/*/bridge | wc -l) $(cat /proc/[0-9]*/comm | grep -c dnsmasq)";
    wait_until(&format!("{} has {expected} bridges and dnsmasq", host.name), LIMIT, || {
        host.sh(script).ok().filter(|found| found.trim() == expected).map(drop)
    })
}

fn volumes(host: &Host) -> PathBuf {
    host.data().join("storage-pools").join(POOL).join("containers")
}

/// Returns SQL that adds stopped instances to a member. They only differ from [`TEMPLATE`] in their identities.
fn instances(member: &str, numbers: &[u32]) -> String {
    let template = format!("(SELECT id FROM instances WHERE name = '{TEMPLATE}')");
    let new = format!("(SELECT value AS n, value + 1 AS new_id FROM json_each('{numbers:?}'))");
    let node = format!("(SELECT id FROM nodes WHERE name = '{member}')");
    format!(
        "INSERT INTO instances (id, project_id, name, node_id, type, architecture, ephemeral, description,
            creation_date, state)
        SELECT new_id, project_id, 'stopped' || n, {node}, type, architecture, 0, '', creation_date, state
            FROM {new}, instances WHERE id = {template};
        INSERT INTO instances_profiles SELECT new_id, apply_order, profile_id
            FROM {new}, instances_profiles WHERE instance_id = {template};
        INSERT INTO instances_config SELECT new_id, key, CASE key
                WHEN 'volatile.uuid' THEN printf('00000000-0000-4000-8000-%012x', n)
                WHEN 'volatile.cloud-init.instance-id' THEN printf('00000000-0000-4000-9000-%012x', n)
                WHEN 'volatile.eth0.hwaddr' THEN printf('00:16:3f:00:%02x:%02x', n / 256, n % 256)
                WHEN 'volatile.eth0.ipv4.address' THEN printf('10.158.%d.%d', 1 + n % 127, 1 + n / 127)
                ELSE value END
            FROM {new}, instances_config WHERE instance_id = {template};
        INSERT INTO storage_volumes (id, storage_pool_id, node_id, project_id, type, name)
        SELECT new_id, storage_pool_id, {node}, project_id, type, 'stopped' || n
            FROM {new}, storage_volumes WHERE id = {template}"
    )
}

/// Returns SQL that adds created bridges.
fn networks(count: u32) -> String {
    let all = format!("json_each('{:?}')", Vec::from_iter(1..=count));
    let served = format!("{all} WHERE value % {SERVED_EVERY} = 0");
    let plain = format!("{all} WHERE value % {SERVED_EVERY} <> 0");
    format!(
        "INSERT INTO networks SELECT value, project_id, 'n' || value, '', state, networks.type
            FROM {all}, networks WHERE name = '{BRIDGE}';
        INSERT INTO networks_nodes SELECT value, nodes.id, 1 FROM {all}, nodes;
        INSERT INTO networks_config
            SELECT value, 0, 'ipv4.address', 'none' FROM {plain}
            UNION ALL SELECT value, 0, 'ipv6.address', 'none' FROM {plain}
            UNION ALL SELECT value, 0, 'tunnel.cluster.protocol', 'none' FROM {plain}
            UNION ALL SELECT value, 0, 'ipv4.address', printf('10.1.%d.1/24', value) FROM {served}
            UNION ALL SELECT value, 0, 'ipv4.nat', 'true' FROM {served}
            UNION ALL SELECT value, 0, 'ipv6.address', printf('fd42:%d::1/64', value) FROM {served}
            UNION ALL SELECT value, 0, 'ipv6.nat', 'true' FROM {served}
            UNION ALL SELECT value, nodes.id, 'volatile.network.ipv4.address',
                printf('10.1.%d.%d', value, 200 + nodes.id) FROM nodes, {served}"
    )
}
