//! Backups of a group whose instances write to their root disks and to a shared volume.

use anyhow::{Context, Result, ensure};
use tests::{daemon::Daemon, failover::Driver};

use super::scene::{Scene, failure};

/// `first` and `second` take turns. Each copies the other's number from the shared volume to its root disk, and passes the
/// next one on.
const RELAY: &str = r#"trap "" HUP; while :; do
    read number </srv/$1 && [ "$number" -gt "$(cat /seen)" ] || continue
    echo $number 1<>/seen; echo $((number + 1)) 1<>/srv/$2
done </dev/null >/dev/null 2>&1 &"#;

#[test]
fn a_group_in_directories_is_saved_and_restored_at_one_moment() -> Result<()> {
    save_and_restore(Driver::Dir)
}

#[test]
fn a_group_in_btrfs_is_saved_and_restored_at_one_moment() -> Result<()> {
    save_and_restore(Driver::Btrfs)
}

#[test]
fn the_restore_of_a_group_spares_instances_that_only_have_its_names() -> Result<()> {
    let scene = Scene::form("group-names", 1, Driver::Dir)?;
    let run = |lines: &str| scene.run(0, lines);
    run("lxc placement-group create pair policy=compact rigor=strict together=true
        for name in first second; do lxc init busybox $name -c placement.group=pair; done
        lxc backup create offsite first; lxc delete second; lxc init busybox second")?;

    let restore = |name: &str| run(&format!("lxc backup restore offsite {name} --group --replace"));
    failure(restore("first"), "\"second\" is not the one that was saved")?;
    run("lxc delete second; lxc rename first second")?;
    failure(restore("second"), "has the former name of another instance")?;

    run("lxc rename second first; lxc init busybox second -c placement.group=pair")?;
    restore("first")?;
    scene.finish()
}

#[test]
fn a_disk_that_cannot_be_resized_does_not_divide_its_group() -> Result<()> {
    let mut scene = Scene::form("group-resize", 1, Driver::Dir)?;
    // Without emulation, only a host with KVM accepts virtual machines.
    scene.site.daemons[0].take().context("The daemon does not run")?.stop()?;
    scene.site.rack.hosts[0].emulate_machines();
    scene.site.daemons[0] = Some(Daemon::start_ready(scene.site.host(0))?);
    let run = |lines: &str| scene.run(0, lines);

    // Without a generation, which machines of 0.4 lack, a restore changes no key.
    run("lxc placement-group create pair policy=compact rigor=strict together=true
        lxc profile copy default large; lxc profile device set large root size=8MiB
        lxc init --empty --vm first -p large -c placement.group=pair
        lxc config unset first volatile.uuid.generation
        lxc init busybox second -c placement.group=pair
        lxc init --empty --vm third -p large -c placement.group=pair
        echo old | lxc file push - second/seen
        lxc snapshot first old --disk-volumes group; lxc backup create offsite first
        echo new | lxc file push - second/seen")?;

    // No file can have the largest size, which is rounded up to whole blocks.
    run(&format!(
        "lxc profile copy large small; lxc profile assign first small; lxc profile assign third small
        lxc profile device set large root size={}",
        i64::MAX
    ))?;

    let restored = run("lxc restore second old --disk-volumes group");
    let error = format!("{:#}", restored.err().context("The restore has succeeded")?);
    for name in ["first", "third"] {
        let cause = format!("\"{name}\": The root disk was replaced, but not resized");
        ensure!(error.contains(&cause), "{error}");
    }
    ensure!(run("lxc file pull second/seen -")?.trim() == "old");

    run("lxc profile assign first small")?;
    failure(run("lxc backup restore offsite first --group --replace"), "not resized")?;
    failure(run("lxc start second"), "only partly restored")?;
    scene.finish()
}

fn save_and_restore(driver: Driver) -> Result<()> {
    let scene = Scene::form(&format!("group-{}", driver.name()), 1, driver)?;
    let pool = driver.pool();
    let run = |lines: &str| scene.run(0, lines);
    run(&format!(
        "lxc placement-group create pair policy=compact rigor=strict together=true
        lxc storage volume create {pool} shared
        for name in first second; do
            lxc init busybox $name -c placement.group=pair
            lxc storage volume attach {pool} shared $name data /srv; lxc start $name
            lxc exec $name -- sh -c 'echo 0 >/seen; echo 0 >/srv/second; echo 1 >/srv/first'
        done"
    ))?;
    for [own, other] in [["first", "second"], ["second", "first"]] {
        scene.host(0).lxc(&["exec", own, "--", "sh", "-c", RELAY, "relay", own, other])?;
    }

    run("lxc backup create offsite second")?;
    let restore = "lxc backup restore offsite first --group --replace --start";
    failure(run(restore), "stop all instances of the group first")?;
    run(&format!("lxc stop --force first second; {restore}"))?;
    let saved = numbers(&scene)?;

    run(&format!(
        "lxc delete --force first second; lxc storage volume delete {pool} shared
        lxc backup restore offsite second --group --start"
    ))?;
    ensure!(numbers(&scene)? == saved);
    scene.finish()
}

/// Returns the numbers in both root disks and the volume, which must be from one turn.
fn numbers(scene: &Scene) -> Result<Vec<u64>> {
    let script = "lxc exec first -- cat /seen /srv/first; lxc exec second -- cat /seen /srv/second";
    let text = scene.run(0, script)?;
    let numbers = text.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()?;

    let least = numbers.iter().min().context("read the numbers")?;
    ensure!(*least > 0 && numbers.iter().all(|number| number - least <= 2), "{numbers:?}");
    Ok(numbers)
}
