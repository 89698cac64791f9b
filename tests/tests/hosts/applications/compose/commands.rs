//! The commands of Docker's users, and commands that meet each other. The steps are in `commands.sh`.

use anyhow::Result;

use super::Scene;

fn run(scene: &Scene, steps: &str) -> Result<()> {
    scene.run(&format!(r#". "$0/commands.sh"; {steps}"#))
}

fn on_one_host(name: &str, steps: &str) -> Result<()> {
    let scene = Scene::new(name, 1)?;
    run(&scene, steps)?;
    scene.finish()
}

#[test]
fn concurrent_commands_take_turns() -> Result<()> {
    on_one_host("compose-turns", "take_turns")
}

#[test]
fn many_services_are_changed_at_once() -> Result<()> {
    on_one_host("compose-many", "many_services")
}

#[test]
fn a_killed_command_is_continued_at_once() -> Result<()> {
    on_one_host("compose-killed", "continue_after_kill")
}

#[test]
fn a_paused_command_loses_the_lock_and_changes_nothing_more() -> Result<()> {
    on_one_host("compose-paused", "lose_lock")
}

#[test]
fn a_stack_belongs_to_its_directory() -> Result<()> {
    on_one_host("compose-origin", "keep_directories_apart")
}

#[test]
fn a_failed_update_leaves_no_snapshot_and_quotes_no_earlier_run() -> Result<()> {
    on_one_host("compose-failed", "fail_cleanly")
}

#[test]
fn named_services_start_restart_and_stop() -> Result<()> {
    on_one_host("compose-named", "change_named_services")
}

#[test]
fn commands_run_and_files_are_copied_as_with_docker() -> Result<()> {
    on_one_host("compose-inside", "execute; run_once; copy_files; observe")
}

#[test]
fn down_with_volumes_keeps_the_data_of_local_paths() -> Result<()> {
    on_one_host("compose-local", "keep_local_data")
}

#[test]
fn only_a_pull_follows_a_tag_and_a_prune_keeps_used_images() -> Result<()> {
    let scene = Scene::new("compose-tags", 1)?;
    run(&scene, "before_new_tag")?;
    scene.push_version("2")?;
    run(&scene, "after_new_tag; prune_images")?;
    scene.finish()
}
