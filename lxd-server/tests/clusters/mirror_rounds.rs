//! The data of a machine with a synchronous replica that does not pass through its disks.

use std::fs;

use super::mirrors::{ROOT, current, launch, synchronous};
use super::replicas::{DATA, WEB};
use super::*;
use lxd_member::db::tables::replicas;

#[test]
fn a_snapshot_starts_a_round() -> Outcome {
    let [one, _two] = cluster()?;
    launch(&one, synchronous())?;
    wait_until_eq(|| current(&one), ["node2"]);

    let held = || {
        let all = one.block_on(one.ctx().db.read(replicas::list)).unwrap();
        let volumes = &all[0].complete().unwrap().volumes;
        Vec::from_iter(volumes.iter().map(|volume| volume.snapshots.len()))
    };
    one.snapshot(WEB, "first")?;
    wait_until_eq(held, [1, 0]);

    one.snapshot(DATA, "first")?;
    wait_until_eq(held, [1, 1]);
    Ok(())
}

#[test]
fn a_change_of_the_tpm_or_the_firmware_starts_a_round() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, synchronous())?;
    wait_until_eq(|| current(&one), ["node2"]);

    fs::create_dir(one.path(ROOT).join("tpm.chip")).unwrap();
    for (directory, name) in [("tpm.chip", "tpm2-00.permall"), (".", "qemu.nvram")] {
        fs::write(one.path(ROOT).join(directory).join(name), "secret").unwrap();
        wait_until_eq(|| two.count_files("storage-pools/local/.replicas", name), 1);
    }
    Ok(())
}
