//! Updates of stacks, and services with several copies. The steps are the functions of `updates.sh`.

use anyhow::Result;
use serde_json::json;
use tests::{
    cluster,
    failover::protection,
    flavour,
    ingress::{Outcome, Scene, web},
    registry::Application,
};

const URL: &str = "http://shop.example.com/";

#[test]
fn a_stand_in_serves_during_an_update_and_a_broken_version_gets_no_request() -> Result<()> {
    let scene = scene("updates-stand-in", 1)?;
    run(&scene, "without_data")?;

    let outcome = unnoticed(&scene, "update_through_stand_in; reject_broken_version")?;
    assert_eq!(Vec::from_iter(&outcome.versions), ["1", "2"]);
    assert_eq!(Vec::from_iter(&outcome.instances), ["web", "web-next"]);

    unnoticed(&scene, "reject_closed_port; return_code_through_stand_in")?;
    scene.finish()
}

#[test]
fn a_killed_update_keeps_serving_and_can_be_repeated() -> Result<()> {
    let scene = scene("updates-killed", 1)?;
    run(&scene, "alone")?;
    unnoticed(&scene, "kill_updates")?;
    run(&scene, "stop_after_killed_update")?;
    scene.finish()
}

#[test]
fn an_update_continues_after_a_failover_without_its_stand_in() -> Result<()> {
    let mut scene = scene("updates-failover", 3)?;
    run(&scene, "protected")?;
    cluster::wait_voters(scene.member(0), 3)?;
    run(&scene, "interrupt_before_failover")?;
    protection::wait_guarded(scene.member(0), "web&project=shop")?;

    scene.site.power_off(2)?;
    scene.wait_for(URL, "instance=web\n")?;
    run(&scene, "repeat_after_failover")?;
    scene.wait_for(URL, "version=2")?;

    scene.power_on(2)?;
    run(&scene, "remove_returned_stand_in")?;
    scene.finish()
}

#[test]
fn a_service_with_data_never_runs_twice_and_only_its_code_returns() -> Result<()> {
    let scene = scene("updates-data", 1)?;
    run(&scene, "with_data")?;

    let outcome = unnoticed(&scene, "update_in_place; return_code_and_keep_data")?;
    assert_eq!(Vec::from_iter(&outcome.instances), ["web"]);
    assert_eq!(web::field(&scene.curl(URL)?, "posts")?, outcome.posts.to_string());

    scene.registry.push("state", &Application::busybox(json!({"Volumes": {"/state": {}}}))?)?;
    run(&scene, "roll_back_only_on_request; reject_copies_with_data")?;
    scene.finish()
}

#[test]
fn copies_are_spread_and_roll_until_one_is_broken() -> Result<()> {
    let scene = scene("updates-copies", 3)?;
    run(&scene, "with_copies")?;

    let outcome = unnoticed(&scene, "roll_copies; scale_copies")?;
    assert!(["web", "web-2", "web-3"].iter().all(|name| outcome.instances.contains(*name)));
    assert_eq!(Vec::from_iter(&outcome.versions), ["1", "2"]);

    run(&scene, "roll_back_and_delete_copies")?;
    scene.finish()
}

#[test]
fn an_update_reports_the_copy_of_an_offline_member_and_changes_the_others() -> Result<()> {
    let mut scene = scene("updates-offline", 3)?;
    run(&scene, "alone 3")?;
    cluster::wait_voters(scene.member(0), 3)?;

    scene.site.power_off(2)?;
    run(&scene, "update_without_a_copy")?;
    scene.power_on(2)?;
    run(&scene, "update_returned_copy")?;
    scene.finish()
}

#[test]
fn a_tenant_has_stand_ins_and_copies() -> Result<()> {
    let scene = scene("updates-tenant", 2)?;
    run(&scene, "as_tenant")?;
    scene.finish()
}

/// Returns a cluster whose registry has the versions of `web` as tags.
fn scene(name: &str, members: u8) -> Result<Scene> {
    let scene = Scene::new(name, members)?;
    for version in ["1", "2", web::BROKEN] {
        scene.push(&format!("web:{version}"), version)?;
    }
    Ok(scene)
}

/// Takes steps during which no request may fail.
fn unnoticed(scene: &Scene, steps: &str) -> Result<Outcome> {
    let ((), outcome) = scene.traffic(URL).during(|| run(scene, steps))?;
    outcome.check().map(|()| outcome)
}

fn run(scene: &Scene, steps: &str) -> Result<()> {
    let host = scene.member(0);
    let mut bash = host.command("/bin/bash")?;
    bash.args(["-c", &format!(r#". "$0/updates.sh"; {steps}"#)]);
    bash.arg(flavour::workspace().join("tests/tests/hosts/ingress"));
    host.stdout(bash.env("REGISTRY", scene.registry.url()), "").map(drop)
}
