//! The requests of remedies have the effects of their commands, which the suite `remedies` runs on hosts. That suite
//! also sends the requests for a lost host, because each of them waits for a lease.

use super::failover::wait_until_guarded;
use super::incidents::{lose, send};
use super::notifications::{TARGETS, Webhook};
use super::pool_disks::{unplug, wait_for_verdict};
use super::protection_status::warned;
use super::replicas::{WEB, replicated};
use super::*;
use host::instance::Control;
use lxd_member::error::Result;
use lxd_member::tasks::{Stage, Task};
use lxd_resources::model::host_parts::OnHost;
use shared_api::health::{Code, Finding, Remedy};
use shared_api::paths::{CLUSTER_DOCTOR, IMAGES, INSTANCES, PROTECTION_SUSPEND};
use shared_api::warnings::{Status, Warning};

/// Waits for the new warning with a code.
fn warning(member: &Member, code: Code) -> Warning {
    wait_until_eq(|| warned(member, code).len(), 1);

    let all: Vec<Warning> =
        serde_json::from_value(member.get("/1.0/warnings?recursion=1").unwrap()).unwrap();
    all.into_iter().find(|warning| warning.code() == code && warning.status == Status::New).unwrap()
}

/// Sends the request of a warning, and waits for the end of the warning.
fn solve(member: &Member, code: Code) -> Outcome {
    send(member, &warning(member, code).finding().remedies[0])?;
    wait_until_eq(|| warned(member, code).len(), 0);
    Ok(())
}

/// Waits until the doctor has a remedy with this command.
#[track_caller]
fn of_doctor(client: &Client, command: &str) -> Remedy {
    let find = || {
        let findings: Vec<Finding> =
            serde_json::from_value(client.get(CLUSTER_DOCTOR).ok()?).ok()?;
        findings
            .into_iter()
            .flat_map(|finding| finding.remedies)
            .find(|remedy| remedy.command == command)
    };

    wait_until_eq(|| find().map(|remedy| remedy.command), Some(command.to_owned()));
    find().unwrap()
}

#[test]
fn requests_start_and_restart_instances_of_other_projects() -> Outcome {
    let [one] = cluster()?;
    let shop = one.create_project("shop", json!({}))?;
    shop.launch("web", json!({}))?;
    let id = one.containers.instance("web").unwrap().id;
    one.block_on(one.ctx().runtime().control(id, Control::Kill)).unwrap();

    let crash = warning(&one, Code::InstanceCrashed);
    solve(&one, Code::InstanceCrashed)?;
    assert_eq!(one.containers.take_calls(), ["start web", "start web"]);

    // The warning about an interface only has the project in its URL.
    let kind = Code::NetworkUnavailable.title().to_owned();
    send(&one, &Warning { kind, project: String::new(), ..crash }.finding().remedies[0])?;
    assert_eq!(one.containers.take_calls(), ["halt web", "start web"]);

    machine_sizes::create(&shop, "guest", json!({}))?;
    shop.act("guest", "start")?;
    one.containers.set_fault(Some(Fault::FullDisk));
    let paused = warning(&one, Code::InstancePaused);

    one.containers.set_fault(None);
    send(&one, &paused.finding().remedies[0])?;
    assert_eq!(one.containers.take_calls(), ["start guest", "start guest"]);
    Ok(())
}

#[test]
fn requests_change_the_keys_of_instances_of_other_projects() -> Outcome {
    let [one] = cluster()?;
    let shop = one.create_project("shop", json!({}))?;
    let rule = json!({"policy": "spread", "rigor": "strict"});
    shop.post("/1.0/placement-groups", json!({"name": "apart", "config": rule}))?;
    shop.init("web", json!({"config": {"placement.group": "apart", "limits.disk.priority": "1"}}))?;

    let file = shop.export(WEB, "saved")?;
    shop.delete(WEB)?;
    shop.delete("/1.0/placement-groups/apart")?;
    shop.import(INSTANCES, "web", &file)?;
    solve(&one, Code::PlacementGroupMissing)?;
    solve(&one, Code::KeyWithoutEffect)?;

    let tied = json!({"type": "disk", "source": "/srv", "path": "/srv"});
    shop.patch(WEB, json!({"config": {"replicas.count": "1"}, "devices": {"host": tied}}))?;
    send(&one, &of_doctor(&one, "lxc config set web replicas.count=0 --project shop"))?;

    let keys = ["placement.group", "replicas.count", "limits.disk.priority"];
    assert_eq!(keys.map(|key| shop.key("web", key).unwrap()), ["", "0", "1"]);
    Ok(())
}

#[test]
fn requests_test_a_target_resume_failovers_and_replace_a_disk() -> Outcome {
    let webhook = Webhook::start();
    let [one] = cluster()?;
    one.post(TARGETS, webhook.target("recovering"))?;
    for _ in 0..3 {
        rejected(one.post(&format!("{TARGETS}/ops/test"), json!({})), "400");
    }
    solve(&one, Code::NotificationFailing)?;

    one.post(PROTECTION_SUSPEND, json!({"duration": 3600}))?;
    solve(&one, Code::FailoverSuspended)?;

    unplug(&one);
    wait_for_verdict(&one, Some("is missing or empty"));
    solve(&one, Code::PoolUnavailable)?;
    one.post(LOCAL, json!({"name": "new"})).map(drop)
}

#[test]
fn requests_restore_a_member_and_delete_a_lost_image() -> Outcome {
    let [one, _two, mut three] = cluster()?;
    one.patch("/1.0", config("cluster.images_minimal_replica", "1"))?;
    one.on("node3").init("web", json!({}))?;
    three.write("local/containers/web/rootfs", "unique");

    one.post("/1.0/cluster/members/node3/state", json!({"action": "evacuate"}))?;
    send(&one, &of_doctor(&one, "lxc cluster restore node3"))?;
    assert_eq!(one.places(), "web Stopped node3");

    let images = one.get(IMAGES)?;
    three.post(IMAGES, json!({"source": {"type": "instance", "name": "web"}}))?;
    lose(&mut three, &one);
    solve(&one, Code::ImageUnavailable)?;
    assert_eq!(one.get(IMAGES)?, images);
    Ok(())
}

#[test]
fn the_remedy_for_a_lost_image_names_its_project() -> Outcome {
    let [one, _two, mut three] = cluster()?;
    one.patch("/1.0", config("cluster.images_minimal_replica", "1"))?;
    one.post("/1.0/projects", json!({"name": "shop"}))?;
    let shop = three.project("shop");
    shop.add_root_disk()?;
    shop.on("node3").post(INSTANCES, json!({"name": "web", "source": {"type": "none"}}))?;
    let metadata = three.path("local/containers/shop_web/metadata.yaml");
    std::fs::write(metadata, "{architecture: x86_64, creation_date: 1}").unwrap();
    shop.post(IMAGES, json!({"source": {"type": "instance", "name": "web"}}))?;
    lose(&mut three, &one);

    let finding = warning(&one, Code::ImageUnavailable).finding();
    assert!(finding.remedies[0].command.ends_with("--project shop"), "{finding}");
    solve(&one, Code::ImageUnavailable)
}

#[test]
fn a_request_keeps_instances_running_without_a_quorum() -> Outcome {
    let [one, mut two, mut three] = cluster()?;
    one.patch("/1.0", config("cluster.failover_time", "5"))?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    let is_running = || one.containers.instance("web").is_some();

    two.power_off();
    three.power_off();
    wait_until_eq(is_running, false);

    send(&one, &of_doctor(&one, "lxc protect keep-running"))?;
    wait_until_eq(is_running, true);
    Ok(())
}

#[test]
fn a_restart_clears_the_panic_of_a_task() -> Outcome {
    let [mut one] = cluster()?;
    one.block_on(async {
        one.ctx().tasks.add(&(), Stage::Serving, "broken", |_| Broken);
        let error = one.ctx().tasks.run_once("broken").await.unwrap_err();
        assert_eq!(error.message, "The task panicked: a bug");
    });
    of_doctor(&one, "systemctl restart lxd");

    one.restart();
    assert!(!one.get(CLUSTER_DOCTOR)?.to_string().contains("task-panicked"));
    Ok(())
}

struct Broken;

impl Task<()> for Broken {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, _: &()) -> Result<()> {
        panic!("a bug")
    }
}
