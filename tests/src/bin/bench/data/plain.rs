//! The plain tools that set the limits of the commands. They flush the same results as the commands.

use std::path::Path;

use anyhow::Result;
use tests::host::Host;

use super::{
    files::Census,
    stage::{Stage, outside, pool, volume},
    subject::Subject,
};

/// Measures a snapshot and `btrfs send | btrfs receive` into the pool of the next member, for one instance after the
/// other and without a network.
pub(super) fn send(stage: &Stage, from: &Host, instances: &[String]) -> Result<f64> {
    let to = stage.next(from);
    let copies = format!("{}/plain", pool());
    let [sender, receiver] = [from, to]
        .map(|host| format!("nsenter --mount --pid --target {}", host.namespace().init()));
    let on_both = |line: String| [from, to].iter().try_for_each(|host| host.sh(&line).map(drop));
    let transfer = |instance: &String| {
        let volume = volume(instance);
        format!(
            "{sender} btrfs subvolume snapshot -r {volume} {copies}
            {sender} btrfs send {copies}/{instance} | {receiver} btrfs receive {copies}
            {receiver} sync --file-system {copies}\n"
        )
    };
    on_both(format!("mkdir {copies}"))?;
    let seconds = stage.seconds_outside(&instances.iter().map(transfer).collect::<String>())?;
    Census::of(&outside(from, &copies))?.check(&outside(to, &copies))?;
    on_both(format!("btrfs subvolume delete {copies}/* && rmdir {copies}"))?;
    Ok(seconds)
}

/// Measures `tar | zstd -T0` of the container's volume into a new file.
pub(super) fn pack(subject: &Subject, archive: &Path) -> Result<f64> {
    let host = subject.evict()?;
    let archive = archive.display();
    host.sh(&format!("rm -f {archive}"))?;
    let tar = format!("tar --create --directory {} .", volume("web"));
    subject.stage.seconds(host, &format!("{tar} | zstd -T0 >{archive}"))
}

/// Measures `tar -xz` of an export into a new subvolume.
pub(super) fn unpack(subject: &Subject, export: &Path) -> Result<f64> {
    let host = subject.owner()?;
    let copy = format!("{}/plain", pool());
    host.sh(&format!("btrfs subvolume create {copy}"))?;
    let tar = format!("tar -xz --numeric-owner --file {} --directory {copy}", export.display());
    let seconds = subject.stage.seconds(host, &format!("{tar}; sync --file-system {copy}"))?;
    subject.check(host, &format!("{copy}/backup/container"))?;
    host.sh(&format!("btrfs subvolume delete {copy}"))?;
    Ok(seconds)
}
