//! Random operations with crashes and foreign directories. After each one, all files are where the model has them.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    history::random::Random,
    rack::Rack,
    wait::wait_until,
};

use super::model::{Kind, Marker, Model, Place, Step};
use super::script;

const STEPS: usize = 50;
const SNAPSHOTS: [&str; 2] = ["s", "t"];
/// Prints each volume, snapshot and temporary directory with its marker.
const FILES: &str = "cd /run/lxd/storage-pools
    for path in */containers/* */custom/* */containers-snapshots/*/* */custom-snapshots/*/* */*-snapshots/*/.new* */.new/*; do
        if [ -d $path ]; then echo $path $(cat $path/marker $path/rootfs/marker 2>/dev/null); fi
    done";
const ROWS: &str = "WITH all_volumes (id, line) AS (
        SELECT v.id, nodes.name || ' ' || p.name || ' ' || v.type || ' ' || v.name FROM storage_volumes v
        JOIN nodes ON nodes.id = v.node_id JOIN storage_pools p ON p.id = v.storage_pool_id)
    SELECT line FROM all_volumes UNION ALL
    SELECT line || ' ' || name FROM all_volumes JOIN storage_volumes_snapshots ON storage_volume_id = all_volumes.id";

#[test]
fn files_of_instances_stay_where_the_model_has_them() -> Result<()> {
    run(Kind::Instance, 1)
}

#[test]
fn files_of_custom_volumes_stay_where_the_model_has_them() -> Result<()> {
    run(Kind::Custom, 2)
}

/// A cluster whose first member only receives the requests, and its model.
struct Run<'a> {
    rack: &'a Rack,
    cluster: Cluster,
    kind: Kind,
    random: Random,
    model: Model,
}

fn run(kind: Kind, seed: u64) -> Result<()> {
    #[allow(clippy::disallowed_methods, reason = "a switch for authors of tests")]
    let seed = std::env::var("MODEL_SEED").map_or(Ok(seed), |seed| seed.parse())?;
    let rack = Rack::new(&format!("model-{kind:?}"), Flavour::Ours, 3)?;
    let cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let pool = "for n in 1 2 3; do lxc storage create fast btrfs size=300MiB --target node$n; done
        lxc storage create fast btrfs";
    script(&rack.hosts[0], pool)?;
    let mut run = Run { rack: &rack, cluster, kind, random: Random(seed), model: Model::default() };
    for number in 1..=STEPS {
        run.disturb(number + STEPS)?;
        // Steps that would fail are usually replaced by others, unless foreign data is the reason.
        let candidates = [(); 3].map(|()| run.choose());
        let known = run.model.without_foreign();
        let possible = candidates.into_iter().find(|step| known.after(*step).is_some());
        let step = possible.unwrap_or(candidates[0]);
        run.take(step, number).with_context(|| format!("seed {seed}, step {number}: {step:?}"))?;
    }
    rack.finish()
}

impl Run<'_> {
    /// Takes a step, now and then with a crash, and writes a new marker to the volume that it has named.
    fn take(&mut self, step: Step, marker: Marker) -> Result<()> {
        let next = self.model.after(step);
        let crash = crash(step).filter(|_| next.is_some() && self.random.below(6) == 0);
        if let Some(Crash { member, point, .. }) = crash {
            self.cluster.daemons.remove(member).stop()?;
            self.cluster
                .daemons
                .insert(member, Daemon::start_failing(&self.rack.hosts[member], point)?);
            cluster::wait_online(&self.rack.hosts[0], 3)?;
        }
        let result = script(&self.rack.hosts[0], &command(step));
        match crash {
            Some(Crash { member, .. }) => {
                self.cluster.daemons[member].wait_end()?;
                self.cluster.daemons[member] = Daemon::start_ready(&self.rack.hosts[member])?;
                cluster::wait_online(&self.rack.hosts[0], 3)?;
            }
            None => ensure!(result.is_ok() == next.is_some(), "{result:?}"),
        }
        if let Some(next) = next.filter(|_| crash.is_none_or(|crash| crash.is_completed)) {
            self.model = next;
            if let Step::Create(at) | Step::Snapshot(at, _) = step {
                self.write(at, None, marker)?;
                self.model.volumes.entry(at).or_default().marker = marker;
            }
        }
        // Members delete temporary copies after they have answered.
        let mut compared = Ok(());
        let is_equal = || {
            compared = self.compare();
            compared.is_ok().then_some(())
        };
        let _ = wait_until("the cluster matches the model", LIMIT, is_equal);
        compared.with_context(|| format!("{crash:?}, {result:?}"))
    }

    /// Now and then adds or removes a foreign directory.
    fn disturb(&mut self, marker: Marker) -> Result<()> {
        let place = self.place();
        let snapshot = self.random.pick(&SNAPSHOTS);
        match (self.random.below(4), self.model.volumes.get_mut(&place)) {
            (0, None) if self.model.foreign.remove(&place).is_some() => self.remove(place, None),
            (0, None) => {
                self.model.foreign.insert(place, marker);
                self.write(place, None, marker)
            }
            (0 | 1, Some(volume)) if volume.foreign.contains_key(snapshot) => {
                volume.foreign.remove(snapshot);
                self.remove(place, Some(snapshot))
            }
            (0 | 1, Some(volume)) if !volume.has(snapshot) => {
                volume.foreign.insert(snapshot, marker);
                self.write(place, Some(snapshot), marker)
            }
            _ => Ok(()),
        }
    }

    /// Returns a step. Names are unique in the cluster, so that commands need not name the member of a volume.
    fn choose(&mut self) -> Step {
        let all = Vec::from_iter(self.model.volumes.keys().copied());
        let named = |place: Place| all.iter().copied().find(|other| other.name == place.name);
        let anywhere = self.place();
        let new = named(anywhere).unwrap_or(anywhere);
        if all.is_empty() {
            return Step::Create(new);
        }
        let at = self.random.pick(&all);
        let other = self.random.pick(&all);
        let [one, two] = [(); 2].map(|()| self.random.pick(&SNAPSHOTS));
        let moved = Place { name: at.name, ..anywhere };
        let renamed = Place { name: new.name, ..at };
        match self.random.below(15) {
            0 => Step::Create(new),
            1..=3 => Step::Snapshot(at, one),
            4 => Step::RenameSnapshot(at, one, two),
            5 => Step::DeleteSnapshot(at, one),
            6 => Step::Restore(at, one),
            7 if named(renamed).is_none() => Step::Rename(at, renamed),
            8 => Step::Copy(at, new),
            9 | 10 if other != at => Step::Refresh(at, other),
            11 | 12 if moved != at => Step::Move(at, moved),
            13 => Step::Import(at, new),
            14 => Step::Delete(at),
            _ => self.choose(),
        }
    }

    fn place(&mut self) -> Place {
        let member = self.random.pick(&[1, 2]);
        let pool = self.random.pick(&["local", "fast"]);
        Place { kind: self.kind, member, pool, name: self.random.pick(&["a", "b", "c", "d"]) }
    }

    fn write(&self, place: Place, snapshot: Option<&str>, marker: Marker) -> Result<()> {
        let inside = if place.kind == Kind::Instance { "/rootfs" } else { "" };
        let path = format!("/run/lxd/storage-pools/{}{inside}", place.path(snapshot));
        let line = format!("mkdir -p {path} && echo {marker} >{path}/marker");
        self.rack.hosts[place.member].sh(&line).map(drop)
    }

    fn remove(&self, place: Place, snapshot: Option<&str>) -> Result<()> {
        let line = format!("rm -r /run/lxd/storage-pools/{}", place.path(snapshot));
        self.rack.hosts[place.member].sh(&line).map(drop)
    }

    fn compare(&self) -> Result<()> {
        for member in [1, 2] {
            let found = self.rack.hosts[member].sh(FILES)?;
            let found = lines(&found);
            let expected = self.model.files(member);
            ensure!(found == expected, "member {member} has {found:#?}, not {expected:#?}");
        }
        let query = format!("SELECT * FROM ({ROWS})");
        let mut rows = lines(&self.rack.hosts[0].lxd(&["sql", "global", &query], "")?);
        rows.retain(|row| row.starts_with("node"));
        ensure!(
            rows == self.model.rows(),
            "the database has {rows:#?}, not {:#?}",
            self.model.rows()
        );
        Ok(())
    }
}

/// The death of a daemon during a step.
#[derive(Clone, Copy, Debug)]
struct Crash {
    member: usize,
    point: &'static str,
    /// Whether the restarted daemon completes the step instead of rolling it back.
    is_completed: bool,
}

fn crash(step: Step) -> Option<Crash> {
    let created = [Some("instance: volume created"), Some("volume: filled")];
    let (at, points, is_completed) = match step {
        Step::Create(to) | Step::Copy(_, to) | Step::Import(_, to) => (to, created, false),
        Step::Snapshot(at, _) => (at, [Some("snapshot: copied"), None], false),
        Step::Refresh(_, to) => (to, [Some("refresh: copied"); 2], false),
        Step::Move(_, to) => (to, [Some("move: received"), Some("volume: filled")], false),
        Step::DeleteSnapshot(at, _) => (at, [Some("snapshot: forgotten"); 2], true),
        Step::Restore(at, _) => (at, [Some("snapshot: restored"), Some("volume: restored")], true),
        Step::Rename(at, _) => (at, [Some("instance: renamed"), Some("volume: renamed")], true),
        Step::Delete(at) => (at, [Some("instance: hidden"), Some("volume: hidden")], true),
        Step::RenameSnapshot(..) => return None,
    };
    Some(Crash { member: at.member, point: points[at.kind as usize]?, is_completed })
}

/// Returns the commands of a step.
fn command(step: Step) -> String {
    let node = |place: Place| format!("node{}", place.member + 1);
    let placed = |to: Place| format!("--storage {} --target {}", to.pool, node(to));
    let path = |at: Place| format!("{}/{}", at.pool, at.name);
    let sent = |from, to| format!("{} {} --destination-target {}", path(from), path(to), node(to));
    let (at, [instance, volume]) = match step {
        Step::Create(to @ Place { pool, name, .. }) => (
            to,
            [
                format!("init demo:busybox {name} {}", placed(to)),
                format!("create {pool} {name} --target {}", node(to)),
            ],
        ),
        Step::Snapshot(at, one) => (at, both(at, "snapshot", &format!(" {one}"))),
        Step::RenameSnapshot(at, old, new) => {
            (at, both(at, "rename", &format!("/{old} {}/{new}", at.name)))
        }
        Step::DeleteSnapshot(at, one) => (at, both(at, "delete", &format!("/{one}"))),
        Step::Restore(at, one) => (at, both(at, "restore", &format!(" {one}"))),
        Step::Rename(at, to) => (at, both(at, "rename", &format!(" {}", to.name))),
        Step::Delete(at) => (at, both(at, "delete", "")),
        Step::Copy(at, to) => (
            at,
            [
                format!("copy {} {} {}", at.name, to.name, placed(to)),
                format!("copy {}", sent(at, to)),
            ],
        ),
        Step::Refresh(at, to) => (
            at,
            [
                format!("copy {} {} --refresh", at.name, to.name),
                format!("copy {} --refresh", sent(at, to)),
            ],
        ),
        Step::Move(at, to) => {
            (at, [format!("move {} {}", at.name, placed(to)), format!("move {}", sent(at, to))])
        }
        Step::Import(at, to @ Place { pool, name, .. }) => {
            let [instance, volume] = both(at, "export", " file --compression none");
            let import = format!("import {pool} file {name} --target {}", node(to));
            let instance = format!("{instance}; lxc import file {name} {}", placed(to));
            (at, [instance, format!("{volume}; lxc storage volume {import}")])
        }
    };
    match at.kind {
        Kind::Instance => format!("lxc {instance}"),
        Kind::Custom => format!("lxc storage volume {volume}"),
    }
}

/// Returns a command for an instance and for a volume. `rest` follows the name.
fn both(Place { pool, name, .. }: Place, verb: &str, rest: &str) -> [String; 2] {
    [format!("{verb} {name}{rest}"), format!("{verb} {pool} {name}{rest}")]
}

/// Returns the lines of an output, without the borders of tables.
fn lines(text: &str) -> BTreeSet<String> {
    text.lines().map(|line| line.trim_matches(['|', ' ']).to_owned()).collect()
}
