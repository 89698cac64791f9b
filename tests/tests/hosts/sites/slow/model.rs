//! Seeded sequences of commands at the leader. After each round, the standby has the files that the model has.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use tests::{
    history::random::Random,
    host::Host,
    sites::{self, POOL_PATH, in_shop},
};

use crate::sites::rack;

const SEEDS: [u64; 2] = [1, 2];
const STEPS: u32 = 40;
const NAMES: [&str; 2] = ["a", "b"];

/// An instance, whose volume has the name that it had at first.
#[derive(Clone, Debug, Default)]
struct Instance {
    volume: String,
    /// The numbers in the file `state` of the root disk and of the volume.
    markers: [u32; 2],
    is_running: bool,
    /// The name of the newest snapshot at the leader, and the marker of its root disk.
    saved: Option<(String, u32)>,
}

struct Sequence<'a> {
    hosts: &'a [Host],
    random: Random,
    leader: usize,
    instances: BTreeMap<String, Instance>,
}

#[test]
fn the_standby_has_all_data_whenever_its_status_says_so() -> Result<()> {
    for seed in SEEDS {
        let rack = rack("sites-model", 2)?;
        let _daemons = sites::form(&rack, ["dir", "btrfs size=2GiB"])?;
        let mut sequence = Sequence {
            hosts: &rack.hosts,
            random: Random(seed),
            leader: 0,
            instances: BTreeMap::new(),
        };

        for number in 1..=STEPS {
            let checked = sequence.step(number).and_then(|()| sequence.check());
            checked.with_context(|| format!("step {number} of seed {seed}"))?;
        }
        rack.finish()?;
    }
    Ok(())
}

impl Sequence<'_> {
    fn step(&mut self, number: u32) -> Result<()> {
        let new = format!("c{number}");
        if self.instances.len() < 2 {
            return self.create(new, number);
        }

        let names = Vec::from_iter(self.instances.keys().cloned());
        let name = self.random.pick(&names);
        let mut own = self.instances.remove(&name).context("the instance exists")?;
        let stop = if own.is_running { format!("lxc stop {name} --force;") } else { String::new() };
        let kinds = [
            "write", "write", "power", "rename", "snapshot", "rebuild", "delete", "switch", "force",
        ];
        let kind = self.random.pick(&kinds);

        let line = match (kind, own.saved.clone()) {
            ("power", _) => {
                own.is_running = !own.is_running;
                if own.is_running { format!("lxc start {name}") } else { stop }
            }
            ("rename", _) => {
                self.instances.insert(new.clone(), Instance { is_running: false, ..own });
                return self.run(&format!("{stop} lxc rename {name} {new}"));
            }
            ("snapshot", None) => {
                own.saved = Some((new.clone(), own.markers[0]));
                format!("lxc snapshot {name} {new}")
            }
            ("snapshot", Some((snapshot, marker))) => {
                own.markers[0] = marker;
                format!("lxc restore {name} {snapshot} --disk-volumes root")
            }
            ("rebuild", None) => {
                own = Instance { markers: [number, own.markers[1]], is_running: false, ..own };
                format!(
                    "{stop} lxc rebuild demo:busybox {name}; echo {number} | lxc file push - {name}/state"
                )
            }
            ("delete", _) => return self.run(&format!("lxc delete --force {name}")),
            ("switch" | "force", _) => {
                self.instances.insert(name, own);
                return self.change_sites(kind == "force");
            }
            _ => {
                own.markers = [number; 2];
                write(&name, &own)
            }
        };
        self.instances.insert(name, own);
        self.run(&line)
    }

    fn create(&mut self, name: String, number: u32) -> Result<()> {
        let new =
            Instance { volume: name.clone(), markers: [number; 2], is_running: true, saved: None };
        self.run(&format!(
            "lxc launch demo:busybox {name}; lxc storage volume create data {name}
            lxc storage volume attach data {name} {name} data /data; {}",
            write(&name, &new)
        ))?;
        self.instances.insert(name, new);
        Ok(())
    }

    /// Lets the standby lead. A forced promotion loses the changes since the last round.
    fn change_sites(&mut self, is_forced: bool) -> Result<()> {
        let [old, new] = [NAMES[self.leader], NAMES[1 - self.leader]];
        for (name, own) in &mut self.instances {
            let markers = own.markers.map(|marker| marker + 1000);
            in_shop(&self.hosts[self.leader], &write(name, &Instance { markers, ..own.clone() }))?;
            own.markers = if is_forced { own.markers } else { markers };
            own.saved = None;
        }

        self.run(&match is_forced {
            true => format!("lxc project promote-replica {new}:shop --force; lxc project demote-replica {old}:shop"),
            false => format!("lxc project switchover {old}:shop {new}:"),
        })?;
        self.leader = 1 - self.leader;
        Ok(())
    }

    /// Sends a round, and compares both sites with the model.
    fn check(&self) -> Result<()> {
        self.run("lxc replicator run dr; for site in a b; do lxc project replica-status $site:shop; done")?;

        for (index, host) in self.hosts.iter().enumerate() {
            for (name, own) in &self.instances {
                let files =
                    format!("containers/shop_{name}/rootfs/state custom/shop_{}/state", own.volume);
                let found = in_shop(
                    host,
                    &format!("cd {POOL_PATH}; cat {files}; lxc list '^{name}$' -c s -f csv"),
                )?;
                let state =
                    if own.is_running && index == self.leader { "RUNNING" } else { "STOPPED" };
                let [root, volume] = own.markers;
                ensure!(
                    found == format!("{root}\n{volume}\n{state}\n"),
                    "{name} at {}: {found} {own:?}",
                    NAMES[index]
                );
            }
        }
        Ok(())
    }

    fn run(&self, line: &str) -> Result<()> {
        in_shop(&self.hosts[self.leader], line).map(drop)
    }
}

/// Returns the commands that give an instance and its volume their markers.
fn write(name: &str, Instance { volume, markers: [root, attached], .. }: &Instance) -> String {
    format!(
        "echo {root} | lxc file push - {name}/state; echo {attached} >{POOL_PATH}/custom/shop_{volume}/state"
    )
}
