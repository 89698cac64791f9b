//! A guest that keeps counting in all of its volumes, and the checks that copies of these have the files of one moment.
//!
//! The guest writes each number to all files in a fixed order. At any moment, the first files therefore have one number,
//! and the others have the number before it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::{history::random::Random, host::Host};

use super::checks::eventually;
use super::model::{Id, Kind, Model, Place, node};
use super::pools;
use super::scene::{MEMBERS, Scene};

/// The numbers of files in a volume. They differ, so that one copy can end in the middle of another.
const SIZES: [usize; 3] = [100, 500, 1500];
/// The name of the first file. All names have the same length, so the shell sorts them by their numbers.
const FIRST: usize = 1000;
/// The folder of these files in a volume.
const FOLDER: &str = "counters";
/// The file with the process id of the writer. It disappears when the container stops.
const PROCESS: &str = "/dev/writer";

/// The process that counts in a running container.
pub(super) struct Writer<'a> {
    scene: &'a Scene,
    instance: Place,
    /// The volumes in the order of the writes.
    volumes: Vec<Counted>,
}

struct Counted {
    id: Id,
    place: Place,
    files: usize,
}

impl<'a> Writer<'a> {
    /// Starts a writer, and waits until it has changed all files.
    pub(super) fn start(
        scene: &'a Scene,
        model: &Model,
        id: Id,
        random: &mut Random,
    ) -> Result<Self> {
        let counted = |id| Counted { id, place: model.place(id), files: random.pick(&SIZES) };
        let volumes = model.volumes_of(id).into_iter().map(counted).collect();
        let writer = Self { scene, instance: model.place(id), volumes };

        let mut script = String::new();
        let mut files = String::new();
        for volume in &writer.volumes {
            let folder = volume.in_guest();
            let last = FIRST + volume.files - 1;
            script += &format!(
                "rm -rf {folder}; mkdir {folder}; for name in $(seq {FIRST} {last}); do echo 0 >{folder}/$name; done\n"
            );
            files += &format!(" {folder}/*");
        }

        // A file is not truncated, so each change is one system call.
        writer.execute(&format!(
            "{script}set --{files}; trap \"\" HUP
            while number=$((${{number:-0}} + 1)); do for file; do echo $number 1<>$file; done; done </dev/null >/dev/null 2>&1 &
            echo $! >{PROCESS}"
        ))?;

        eventually(|| {
            let path = |volume: &Counted| pools::path(&volume.place, None);
            let numbers = writer.read(writer.owner(), path)?;
            ensure!(!numbers.contains(&0), "the guest does not write");
            Ok(())
        })?;
        Ok(writer)
    }

    pub(super) fn stop(self) -> Result<()> {
        self.execute(&format!("[ ! -e {PROCESS} ] || kill -9 $(cat {PROCESS}); rm -f {PROCESS}"))
    }

    /// Follows the instance to another member, and checks the files that have arrived. The move has ended the writer.
    pub(super) fn check_move(&mut self, member: usize) -> Result<()> {
        self.instance.member = member;

        let numbers = self.read(self.owner(), |volume| pools::path(&volume.place, None))?;
        require_one_moment(&numbers).context("moved instance")
    }

    /// Checks the snapshots that only the second model has, and returns their number.
    pub(super) fn check_snapshots(&self, before: &Model, after: &Model) -> Result<usize> {
        let mut count = 0;
        for volume in &self.volumes {
            let names = after.volumes[&volume.id].snapshots.keys();
            for name in
                names.filter(|name| !before.volumes[&volume.id].snapshots.contains_key(*name))
            {
                let path = pools::path(&volume.place, Some(name));
                let numbers = self.owner().namespace().enter(|| volume.read(&path))?;

                require_one_moment(&numbers)
                    .with_context(|| format!("snapshot {}", path.display()))?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Checks the latest points of all replicas, and returns their number. Each has had a round since the start.
    pub(super) fn check_replicas(&self) -> Result<usize> {
        let id = self.scene.instance_id(&self.instance)?;

        let mut count = 0;
        for member in MEMBERS {
            if let Some(numbers) = eventually(|| self.read_replica(id, member))? {
                require_one_moment(&numbers)
                    .with_context(|| format!("replica on {}", node(member)))?;
                count += 1;
            }
        }
        ensure!(count > 0, "the instance has no replica");
        Ok(count)
    }

    /// Checks the newest backup in the repository.
    pub(super) fn check_backup(&self) -> Result<()> {
        let target = self.scene.site.rack.folder.join("restored");
        let text = target.display().to_string();
        self.scene.repository.restic(&[
            "restore",
            "latest",
            "--tag",
            "type=instance",
            "--target",
            &text,
            "--include",
            FOLDER,
        ])?;

        let numbers = self.read(self.owner(), |Counted { place, .. }| match place.kind {
            Kind::Instance => target.join("instance"),
            Kind::Custom => target.join(format!("volumes/{}/{}", place.pool, place.name)),
        })?;
        fs::remove_dir_all(&target)?;
        require_one_moment(&numbers).context("backup")
    }

    /// Returns the numbers in the replica on a member, if it has one. Fails if a round changes it meanwhile.
    fn read_replica(&self, id: i64, member: usize) -> Result<Option<Vec<u64>>> {
        let Some(point) = self.point(id, member)? else { return Ok(None) };
        let holder = self.scene.site.host(member);
        let tree = |volume: &Counted| pools::store(&volume.place, id).join(point.to_string());

        let is_pending = |volume: &Counted| tree(volume).with_extension("journal").exists();
        let is_settled = holder.namespace().enter(|| Ok(!self.volumes.iter().any(is_pending)))?;
        ensure!(is_settled, "the point {point} is not settled");

        // A point only changes after the commit of the next one.
        let numbers = self.read(holder, tree)?;
        ensure!(self.point(id, member)? == Some(point), "the point {point} was replaced");
        Ok(Some(numbers))
    }

    /// Returns the point that the database has committed for the replica on a member.
    fn point(&self, id: i64, member: usize) -> Result<Option<i64>> {
        let rows: Vec<String> = self.scene.select(&format!(
            "SELECT contents FROM replicas r JOIN nodes n ON n.id = r.node_id
            WHERE instance_id = {id} AND n.name = '{}' AND taken != ''",
            node(member)
        ))?;

        let Some(contents) = rows.first() else { return Ok(None) };
        Ok(serde_json::from_str::<Value>(contents)?["point"].as_i64())
    }

    /// Returns the numbers in copies of all volumes, in the order of the writes.
    fn read(&self, host: &Host, copy: impl Fn(&Counted) -> PathBuf + Sync) -> Result<Vec<u64>> {
        host.namespace().enter(|| {
            let mut numbers = Vec::new();
            for volume in &self.volumes {
                numbers.extend(volume.read(&copy(volume))?);
            }
            Ok(numbers)
        })
    }

    fn execute(&self, script: &str) -> Result<()> {
        let exec = self.instance.lxc(&format!("exec {}", self.instance.name));
        self.owner().sh(&format!("{exec} -- sh -ec '{script}'")).map(drop)
    }

    fn owner(&self) -> &Host {
        self.scene.site.host(self.instance.member)
    }
}

impl Counted {
    fn in_guest(&self) -> String {
        match self.place.kind {
            Kind::Instance => format!("/{FOLDER}"),
            Kind::Custom => format!("/mnt/{}/{FOLDER}", self.place.device()),
        }
    }

    /// Returns the numbers in a copy of the volume.
    fn read(&self, copy: &Path) -> Result<Vec<u64>> {
        let top = if self.place.kind == Kind::Instance { "rootfs" } else { "" };
        let number = |name: usize| {
            let path = copy.join(top).join(FOLDER).join(name.to_string());
            let text =
                fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            text.trim().parse::<u64>().with_context(|| format!("parse {}", path.display()))
        };

        (FIRST..FIRST + self.files).map(number).collect()
    }
}

fn require_one_moment(numbers: &[u64]) -> Result<()> {
    let mut runs = numbers.to_vec();
    runs.dedup();

    let is_one = match runs[..] {
        [_] => true,
        [new, old] => new == old + 1,
        _ => false,
    };
    let first = &runs[..runs.len().min(10)];
    ensure!(
        is_one,
        "the files are from different moments, with {} runs of numbers: {first:?}",
        runs.len()
    );
    Ok(())
}
