//! The life of a stack with small images.

use anyhow::{Result, bail};
use tests::{flavour::Flavour, host::Host, rack::Rack};

use super::Scene;

#[test]
fn updates_rollbacks_and_down_keep_the_data() -> Result<()> {
    let scene = Scene::new("compose-life", 1)?;
    scene.run("first_up; update; roll_back")?;
    scene.push_version("2")?;
    scene.run("follow_tag; keep_three_snapshots; remove_service; down")?;
    scene.finish()
}

#[test]
fn a_rollback_keeps_the_services_that_lack_its_snapshot() -> Result<()> {
    let scene = Scene::new("compose-lacking", 1)?;
    scene.run("roll_back_without_a_snapshot")?;
    scene.finish()
}

#[test]
fn external_volumes_and_written_files_are_kept() -> Result<()> {
    let scene = Scene::new("compose-kept", 1)?;
    scene.run("keep_volumes")?;
    scene.finish()
}

#[test]
fn host_paths_and_devices_are_copied_or_tie_the_stack() -> Result<()> {
    let scene = Scene::new("compose-paths", 2)?;
    scene.run(r#". "$0/files.sh"; paths_on_member; paths_in_volumes"#)?;
    scene.finish()
}

#[test]
fn commands_follow_each_start_and_precede_each_stop() -> Result<()> {
    let scene = Scene::new("compose-hooks", 1)?;
    scene.run(r#". "$0/files.sh"; run_hooks"#)?;
    scene.finish()
}

#[test]
fn an_old_unfinished_update_does_not_prevent_a_snapshot() -> Result<()> {
    let scene = Scene::new("compose-unfinished", 1)?;
    scene.run("snapshot_after_old_update")?;
    scene.finish()
}

#[test]
fn a_failed_service_fails_the_command_with_its_output() -> Result<()> {
    let scene = Scene::new("compose-failures", 1)?;
    scene.run("report_failures")?;
    scene.finish()
}

#[test]
fn up_continues_after_an_interruption_at_each_step() -> Result<()> {
    let scene = Scene::new("compose-interrupted", 2)?;
    scene.run("interrupt")?;
    scene.finish()
}

#[test]
fn up_continues_after_repeated_power_failures() -> Result<()> {
    let mut rack = Rack::new("compose-power", Flavour::Ours, 1)?;
    rack.hosts[0].separate_cgroups()?;
    rack.hosts[0].add_disk(Host::DATA_DISK)?;
    let mut scene = Scene::on(rack)?;

    scene.run("write_stack")?;
    up_with_power_failures(&mut scene)?;
    scene.run("change_after_power_failures")?;
    up_with_power_failures(&mut scene)?;
    scene.run("roll_back_after_power_failures")?;
    scene.finish()
}

#[test]
fn a_restricted_client_runs_a_stack_in_a_prepared_project() -> Result<()> {
    let scene = Scene::new("compose-tenant", 2)?;
    scene.run("as_tenant")?;
    scene.finish()
}

#[test]
fn failed_updates_keep_the_last_healthy_snapshot() -> Result<()> {
    let scene = Scene::new("compose-healthy", 1)?;
    scene.run("keep_last_healthy_state")?;
    scene.finish()
}

#[test]
fn an_update_or_a_rollback_in_a_full_pool_stops_no_service() -> Result<()> {
    let scene = Scene::new("compose-full", 1)?;
    scene.run("update_in_full_pool")?;
    scene.finish()
}

#[test]
fn the_volumes_of_snapshots_move_with_their_stack() -> Result<()> {
    let scene = Scene::new("compose-moved", 2)?;
    scene.run("roll_back_after_move")?;
    scene.finish()
}

#[test]
fn a_restore_test_starts_the_stack_and_waits_for_its_health() -> Result<()> {
    let scene = Scene::new("compose-trial", 1)?;
    scene.run("test_backup")?;
    scene.finish()
}

fn up_with_power_failures(scene: &mut Scene) -> Result<()> {
    let mut steps = Vec::new();
    let mut number = 2;
    for _ in 0..50 {
        let step = scene.cut_power_in_step(number)?;
        if step.contains("is up") {
            return Ok(());
        }

        // Concurrent steps begin together, so none of them may have ended.
        number = if steps.contains(&step) { number + 1 } else { 2 };
        steps.push(step);
    }
    bail!("up makes no progress: {steps:?}")
}

#[test]
fn a_scheduled_service_runs_in_its_minute() -> Result<()> {
    let scene = Scene::new("compose-minute", 1)?;
    scene.run(r#". "$0/jobs.sh"; scheduled_minute"#)?;
    scene.finish()
}
