//! Upgrades of clusters that run the programs of a release.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Release, lxc, objects::Objects, protected, published, requests, teams, three_hosts};
use crate::{
    api::Api,
    cluster::{self, BRIDGE, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    image,
    load::Load,
    program,
    rack::Rack,
    reach::{self, Parties},
    wait::wait_until,
};

/// A test with the programs of a release.
pub type Scenario = fn(Release) -> Result<()>;

/// The scenarios for the preceding release, which serves beside the present one, with their names.
const PRECEDING: [(&str, Scenario); 6] = [
    ("one-by-one", one_by_one),
    ("all-at-once", all_at_once),
    ("boundary", boundary),
    ("removals", removals),
    ("interrupted-joins", interrupted_joins),
    ("versions", versions),
];

/// The scenarios for all earlier releases.
const EARLIER: [(&str, Scenario); 3] =
    [("all-at-once", all_at_once), ("interrupted-joins", interrupted_joins), ("skipped", skipped)];

/// The last release without the boundary of restricted projects, whose bridges were open to the LAN.
const WITHOUT_BOUNDARY: &str = "9b6dd496";

/// Objects that the stored data directories lack, because they are large.
const BTRFS: &str = "
    storage create fast btrfs size=256MiB --target MEMBER
    storage create fast btrfs
";
const CONTAINERS: &str = "
    launch busybox running-MEMBER --target MEMBER
    launch busybox mover --target node1 --storage fast
    file push /run/marker mover/etc/marker
    snapshot mover first
    storage volume create local moved --target node1
    storage volume snapshot local moved first
";

/// Failpoints of a joining server in any release, and whether the server is a member afterwards.
const JOINS: [(&str, bool); 4] = [
    ("join: networks made", false),
    ("join: active", true),
    ("join: networks created", false),
    ("join: activated", true),
];

/// Returns the scenarios for a release, with their names.
pub fn of(release: Release) -> Result<Vec<(&'static str, Scenario)>> {
    if release.is_preceding()? {
        return Ok(PRECEDING.to_vec());
    }

    let mut all = EARLIER.to_vec();
    if release.to_string() == WITHOUT_BOUNDARY {
        all.push(("boundary", boundary));
    }
    Ok(all)
}

/// A cluster of three with every kind of object, and with running containers if its release has them.
struct Filled {
    rack: Rack,
    daemons: Vec<Daemon>,
    objects: Objects,
    former: Flavour,
    /// The process ids of the containers that must keep running.
    inits: Vec<Value>,
}

impl Filled {
    fn new(name: &str, release: Release) -> Result<Self> {
        let former = Flavour::Released(release);
        let rack = three_hosts(&format!("{name}-{release}"), former)?;
        let daemons = Cluster::form(&rack)?.daemons;
        let first = &rack.hosts[0];
        let objects = Objects::create(&rack)?;
        lxc(first, former, BTRFS)?;
        let mut inits = Vec::new();
        if objects.have_instances() {
            let image = image::busybox()?;
            let files = [image.metadata(), image.rootfs()].map(|file| file.display().to_string());
            first.lxc(&["image", "import", &files[0], &files[1], "--alias", "busybox"])?;
            lxc(first, former, CONTAINERS)?;
            inits = running_inits(first)?;
        }
        Ok(Self { rack, daemons, objects, former, inits })
    }

    /// Checks the objects and the hosts, and sends all requests to every member with this client.
    fn check(&self, stage: &str, client: Flavour) -> Result<()> {
        let first = &self.rack.hosts[0];
        cluster::wait_online(first, 3)?;
        self.objects.check(first)?;
        requests::repeat_everywhere(&self.rack.hosts, stage)?;
        for host in &self.rack.hosts {
            cluster::check_host(host)?;
            host.sh("mountpoint /run/lxd/storage-pools/fast")?;
            let round = requests::begin_round(host, client)?;
            requests::end_round(host, client, round)?;
            if self.objects.have_instances() {
                requests::use_instances(host, client)?;
            }
            if self.objects.have_protection() {
                protected::use_objects(host, client)?;
            }
            if self.objects.have_teams() {
                teams::use_objects(host, client)?;
            }
            if self.objects.have_ingresses() {
                published::use_objects(host, client)?;
            }
        }
        if self.objects.have_instances() {
            requests::move_around(first, client)?;
            ensure!(running_inits(first)? == self.inits, "a container has restarted");
        }
        Ok(())
    }

    /// Checks that the schema is upgraded, and that the features of the present release work.
    fn finish(self) -> Result<()> {
        self.rack.hosts[2].lxc(&["network", "acl", "create", "upgraded"])?;
        self.objects.change(&self.rack.hosts[0])?;
        cluster::check_tables(&self.rack)?;
        self.rack.finish()
    }
}

/// Replaces one daemon after another. Only the socket of the stopped daemon may be unavailable.
fn one_by_one(release: Release) -> Result<()> {
    let mut filled = Filled::new("one-by-one", release)?;
    let all = BTreeSet::from([0, 1, 2]);
    // The leader is last, so that it replays the transactions of newer members.
    let leader = cluster::leader(&filled.rack, &filled.rack.hosts[0])?;
    for index in [1, 2, 3].map(|offset| (leader + offset) % 3) {
        let load = Load::with_clients(&filled.rack, 1);
        load.wait_for(&all, 5, load.time())?;
        replace(&mut filled.rack, &mut filled.daemons, index)?;
        load.wait_for(&all, 5, load.time())?;
        for event in load.stop()? {
            let is_expected = event.failure().is_none_or(|failure| match failure.status {
                None => event.member == index,
                // The load does not expect other profiles than its own in a list.
                Some(200) => true,
                Some(_) => failure.text.ends_with("The profile already exists"),
            });
            ensure!(is_expected, "{event}");
        }
        let stage = format!("upgraded-node{}", index + 1);
        filled.check(&stage, filled.former).context(stage)?;
    }
    filled.finish()
}

/// Stops all daemons, and then starts the present one on each host.
fn all_at_once(release: Release) -> Result<()> {
    let mut filled = Filled::new("all-at-once", release)?;
    replace_all(&mut filled.rack.hosts, &mut filled.daemons)?;
    filled.check("upgraded", Flavour::Ours)?;
    filled.finish()
}

/// Checks that running instances end up inside the boundary, and that their LAN keeps the access that it had.
fn boundary(release: Release) -> Result<()> {
    let mut rack = Rack::new(&format!("boundary-{release}"), Flavour::Released(release), 2)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    image::busybox()?.import(&rack.hosts[0])?;
    rack.add(Flavour::Ours)?;
    let parties = Parties::create(&rack)?;
    if release.is_preceding()? {
        (0..2).try_for_each(|index| replace(&mut rack, &mut daemons, index))?;
    } else {
        replace_all(&mut rack.hosts[..2], &mut daemons)?;
    }

    let mut matrix = parties.by_default();
    if release.to_string() == WITHOUT_BOUNDARY {
        reach::allow(&mut matrix, reach::LAN, &["c1", "c2", "d1", "d2"]);
    }
    parties.expect(&rack, &matrix)?;
    rack.finish()
}

/// Lets members of each release remove one of the other. The removal of the last old member ends the upgrade.
fn removals(release: Release) -> Result<()> {
    let mut rack = Rack::new(&format!("removals-{release}"), Flavour::Released(release), 4)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    [2, 3].into_iter().try_for_each(|index| replace(&mut rack, &mut daemons, index))?;
    for (member, removed) in [(3, 1), (0, 2), (3, 0)] {
        let member = &rack.hosts[member];
        let removed = &rack.hosts[removed];
        member.lxc(&["cluster", "remove", &removed.name])?;
        wait_for_membership(removed, false)?;
    }
    rack.hosts[3].lxd(&["waitready", "--timeout", "60"], "")?;
    rack.hosts[3].lxc(&["network", "acl", "create", "upgraded"])?;
    rack.finish()
}

/// Kills a joining daemon of the release, and upgrades both servers. The join is then completed or rolled back.
fn interrupted_joins(release: Release) -> Result<()> {
    let former = Flavour::Released(release);
    let mut count = 0;
    for (failpoint, is_member) in JOINS {
        let mut grep = program::command("grep");
        grep.args(["--quiet", "--fixed-strings", failpoint]).arg(former.program("lxd")?);
        if !grep.status()?.success() {
            continue;
        }

        count += 1;
        let mut rack = Rack::new(&format!("interrupted-join{count}-{release}"), former, 1)?;
        let mut daemons = Cluster::form(&rack)?.daemons;
        rack.add(former)?;
        let [first, joiner] = &mut rack.hosts[..] else { unreachable!("a host was added") };
        let mut daemon = Daemon::start_failing(joiner, failpoint)?;
        let joined = cluster::join(joiner, &cluster::token(first, &joiner.name)?);
        ensure!(joined.is_err(), "the daemon has not reached {failpoint:?}");
        daemon.wait_end()?;

        if !release.is_preceding()? {
            daemons.remove(0).stop()?;
            first.flavour = Flavour::Ours;
            daemons.push(Daemon::start(first)?);
        }
        joiner.flavour = Flavour::Ours;
        Daemon::start_ready(joiner)?;
        wait_for_membership(joiner, is_member).context(failpoint)?;
        cluster::wait_online(first, 1 + usize::from(is_member))?;
        rack.finish()?;
    }
    ensure!(count == 2, "JOINS lacks the failpoints of {release}");
    Ok(())
}

/// Upgrades one member although the others are too old for it, and returns it to its release.
fn skipped(release: Release) -> Result<()> {
    let mut filled = Filled::new("skipped", release)?;
    filled.daemons.remove(2).stop()?;
    let host = &mut filled.rack.hosts[2];
    host.flavour = Flavour::Ours;
    let daemon = Daemon::start(host)?;
    check_waits(host)?;
    daemon.stop()?;

    // The first release does not open the upgraded `local.db`.
    if Release::all()?[0] != release {
        host.flavour = filled.former;
        filled.daemons.push(Daemon::start_ready(host)?);
        filled.check("returned", filled.former)?;
    }
    filled.rack.finish()
}

/// Checks that a member that has skipped a release says so, and rejects changes.
pub fn check_waits(host: &Host) -> Result<()> {
    let says_so = |outcome: Result<String>| {
        format!("{outcome:?}").contains("waiting for the upgrade of all members")
    };
    wait_until("the member names the skipped release", LIMIT, || {
        says_so(host.lxd(&["waitready", "--timeout=1"], "")).then_some(())
    })?;
    ensure!(says_so(host.lxc(&["profile", "create", "early"])), "a change was not rejected");
    Ok(())
}

/// Checks that members compare their own versions, and not that of LXD's API. A join needs the same release.
fn versions(release: Release) -> Result<()> {
    let former = Flavour::Released(release);
    let mut rack = Rack::new(&format!("versions-{release}"), former, 2)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    rack.add(Flavour::Ours)?;

    // The present code may still have the schema and the extensions of the latest release, so it acts as its successor.
    let own = format!("{}.1", env!("CARGO_PKG_VERSION"));
    for host in &mut rack.hosts[1..] {
        host.environment.push(("LXD_NEXT_RELEASE".to_owned(), "1".to_owned()));
    }

    let [first, _, joiner] = &rack.hosts[..] else { unreachable!("a host was added") };
    let _joiner = Daemon::start_ready(joiner)?;
    let joined = cluster::join(joiner, &cluster::token(first, &joiner.name)?);
    let error = format!("{:#}", joined.err().context("a server has joined an older schema")?);
    ensure!(error.contains("version doesn't match"), "{error}");
    replace(&mut rack, &mut daemons, 1)?;
    let upgraded = &rack.hosts[1];
    cluster::wait_online(upgraded, 2)?;
    let status = Api::of(upgraded).get("/1.0/cluster/upgrade")?;
    let outdated = [0, 1].map(|index| status["members"][index]["outdated"] == true);
    ensure!(outdated == [true, false] && status["members"][1]["version"] == own, "{status}");
    let both = format!("Server version: 5.0.2\nServer release: {own}\n");
    ensure!(lxc(upgraded, Flavour::Ours, "version")?.ends_with(&both));
    ensure!(lxc(upgraded, former, "version")?.ends_with(&both));
    ensure!(lxc(&rack.hosts[0], Flavour::Ours, "version")?.contains("release"));

    rack.finish()
}

/// Stops the daemon of a host, starts the present one, and waits until it is ready.
fn replace(rack: &mut Rack, daemons: &mut Vec<Daemon>, index: usize) -> Result<()> {
    daemons.remove(index).stop()?;
    rack.hosts[index].flavour = Flavour::Ours;
    daemons.insert(index, Daemon::start_ready(&rack.hosts[index])?);
    Ok(())
}

/// Stops the daemons of all hosts, starts the present ones, and waits until they are ready.
fn replace_all(hosts: &mut [Host], daemons: &mut Vec<Daemon>) -> Result<()> {
    daemons.drain(..).try_for_each(|daemon| daemon.stop().map(drop))?;
    for host in &mut *hosts {
        host.flavour = Flavour::Ours;
        daemons.push(Daemon::start(host)?);
    }
    for (daemon, host) in daemons.iter_mut().zip(&*hosts) {
        daemon.wait_ready(host)?;
    }
    Ok(())
}

/// Waits until a server is a member with the pool and the bridge of the cluster, or standalone without them.
fn wait_for_membership(host: &Host, is_member: bool) -> Result<()> {
    wait_until(&format!("membership of {} is {is_member}", host.name), LIMIT, || {
        let found = [
            Api::of(host).get("/1.0/cluster").ok()?["enabled"] == true,
            host.data().join("storage-pools").join(cluster::POOL).exists(),
            host.sh(&format!("ip link show {BRIDGE}")).is_ok(),
        ];
        (found == [is_member; 3]).then_some(())
    })
}

fn running_inits(host: &Host) -> Result<Vec<Value>> {
    let init = |number| {
        let state = Api::of(host).get(&format!("/1.0/instances/running-node{number}/state"))?;
        ensure!(state["status"] == "Running", "{state}");
        Ok(state["pid"].clone())
    };
    (1..=3).map(init).collect()
}
