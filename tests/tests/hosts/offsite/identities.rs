//! Backups follow their instances and volumes, whatever names and places these have.

use anyhow::{Result, ensure};
use tests::{failover::Driver, offsite};

use super::{
    scene::{Scene, failure},
    schedules::{SCHEDULED, pass_time, run_due},
};

#[test]
fn backups_and_protection_follow_renamed_moved_and_restored_instances() -> Result<()> {
    let scene = Scene::form("renames", 1, Driver::Btrfs)?;
    let run = |lines: &str| scene.run(0, lines);
    back_up(&scene, "shop", "old")?;
    back_up(&scene, "next", "new")?;
    run(
        "lxc rename shop retired; lxc rename next shop; lxc config set shop backups.target=offsite",
    )?;

    let output = run("lxc backup restore offsite shop --replace 2>&1")?;
    ensure!(run("lxc file pull shop/word -")? == "new\n");
    ensure!(output.contains("of instance \"next\", taken at"), "{output}");
    let listed = run("lxc backup list offsite retired --format csv")?;
    ensure!(listed.lines().count() == 1 && listed.ends_with(",shop\n"), "{listed}");

    run("lxc copy retired shop --refresh")?;
    ensure!(run("lxc config get shop backups.target")? == "offsite\n");

    run("lxc copy retired next")?;
    failure(run("lxc backup restore offsite next --replace"), "now instance \"shop\"")?;

    run("lxc project create p -c features.profiles=false; lxc move retired --target-project p")?;
    ensure!(run("lxc backup restore offsite retired --project p --file /word -")? == "old\n");
    run("lxc backup test offsite retired --project p")?;

    run("lxc delete shop next; lxc backup restore offsite next; lxc rename next again")?;
    ensure!(run("lxc backup restore offsite again --file /word -")? == "new\n");
    scene.finish()
}

#[test]
fn a_namesake_in_another_cluster_is_only_restored_on_request() -> Result<()> {
    let scene = Scene::form("own", 1, Driver::Dir)?;
    let other = Scene::form("other", 1, Driver::Dir)?;
    other.run(0, "lxc backup target remove offsite")?;
    offsite::add_target(other.host(0), "offsite", &scene.repository.url(), "")?;
    back_up(&scene, "shop", "ours")?;
    back_up(&other, "shop", "theirs")?;

    let read = "lxc backup restore offsite shop --file /word -";
    ensure!(scene.run(0, read)? == "ours\n");
    let cluster = &scene.backups(0, "shop")?[1]["cluster"];
    ensure!(scene.run(0, &format!("{read} --cluster {cluster}"))? == "theirs\n");

    scene.run(0, "lxc delete shop; lxc backup restore offsite shop")?;
    ensure!(scene.run(0, "lxc file pull shop/word -")? == "ours\n");
    other.finish()?;
    scene.finish()
}

#[test]
fn a_moved_volume_keeps_its_backups_its_status_and_its_keep_rules() -> Result<()> {
    let scene = Scene::form("moved", 1, Driver::Btrfs)?;
    let run = |lines: &str| scene.run(0, lines);
    run(&format!("lxc storage volume create fast data {SCHEDULED} backups.keep=last=1"))?;
    run_due(&scene, &[0])?;

    run("lxc storage volume move fast/data local/moved")?;
    run_due(&scene, &[0])?;
    ensure!(scene.backups(0, "moved")?.is_empty(), "the move has lost the record of the backup");

    run(
        "lxc backup restore offsite --volume local/moved --replace; lxc backup create offsite --database",
    )?;
    let plan = run("lxc backup restore offsite --all --dry-run")?;
    ensure!(plan.contains("Kept the existing volume \"local/moved\""), "{plan}");

    pass_time(&scene, 0)?;
    run_due(&scene, &[0])?;
    run("lxc backup target set offsite keep.minimum=last=2; lxc backup prune offsite")?;
    ensure!(scene.backups(0, "data")?.len() == 1, "the minimum of the target was ignored");

    run("lxc backup target unset offsite keep.minimum; lxc backup prune offsite")?;
    ensure!(scene.backups(0, "data")?.is_empty() && scene.backups(0, "moved")?.len() == 1);
    scene.finish()
}

#[test]
fn a_replacement_spares_a_volume_that_has_only_taken_the_name_of_the_saved_one() -> Result<()> {
    let scene = Scene::form("namesake", 1, Driver::Btrfs)?;
    scene.launch("web", Driver::Btrfs)?;
    scene.run(
        0,
        "lxc backup create offsite web; lxc config device remove web data
        lxc storage volume rename fast web-data retired; lxc storage volume create fast web-data
        lxc storage volume attach fast web-data web data /srv",
    )?;
    scene.set_phase("web", "two")?;

    scene.run(0, "lxc backup restore offsite web --replace")?;
    ensure!(scene.phase("web")? == "one");
    let spared = format!("cat {}/custom/default_web-data/phase", Driver::Btrfs.directory());
    ensure!(scene.run(0, &spared)? == "two\n");
    scene.finish()
}

/// Creates an instance with a word in the file `/word`, and backs it up.
fn back_up(scene: &Scene, name: &str, word: &str) -> Result<()> {
    let create = format!("lxc init busybox {name}; echo {word} | lxc file push - {name}/word");
    scene.run(0, &format!("{create}; lxc backup create offsite {name}")).map(drop)
}
