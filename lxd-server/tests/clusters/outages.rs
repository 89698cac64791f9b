//! Instances that should run and do not.

use super::protection_status::warned;
use super::replicas::{WEB, status};
use super::*;
use host::instance::{Control, Ending};
use lxd_resources::model::host_parts::OnHost;
use shared_api::health::Code;

#[test]
fn only_a_crash_is_reported_until_a_client_reacts() -> Outcome {
    let [mut one] = cluster()?;
    for name in ["forced", "halted", "web"] {
        one.launch(name, json!({}))?;
    }
    one.put("/1.0/instances/forced/state", json!({"action": "stop", "force": true}))?;
    one.containers.exit("halted", Ending::Stop);
    let id = one.containers.instance("web").unwrap().id;
    one.block_on(one.ctx().runtime().control(id, Control::Kill)).unwrap();
    let reason = "Its first process was killed by signal 9";
    wait_until_eq(|| status(&one, "web")["outage"].take(), reason);

    one.restart();
    assert_eq!(warned(&one, Code::InstanceCrashed), [WEB]);
    assert!(!one.get("/1.0/warnings?recursion=1")?.to_string().contains("instances/forced"));
    assert!(one.containers.instance("web").is_none());

    one.act("web", "stop")?;
    assert_eq!(warned(&one, Code::InstanceCrashed), [""; 0]);
    rejected(one.act("web", "stop"), "already stopped");
    Ok(())
}

#[test]
fn failed_starts_are_repeated_unless_a_client_stops_the_instance() -> Outcome {
    let [mut one] = cluster()?;
    for name in ["booted", "given-up", "inside", "restarted"] {
        one.launch(name, json!({}))?;
    }
    one.containers.set_fault(Some(Fault::Start));
    one.containers.exit("booted", Ending::Reboot);
    wait_until_eq(|| warned(&one, Code::InstanceStartFailed).len(), 1);
    one.restart();

    one.containers.exit("given-up", Ending::Reboot);
    one.containers.exit("inside", Ending::Reboot);
    rejected(one.act("restarted", "restart"), "the host has a fault");
    wait_until_eq(|| warned(&one, Code::InstanceStartFailed).len(), 4);

    one.act("given-up", "stop")?;
    one.containers.set_fault(None);
    wait_until_eq(|| warned(&one, Code::InstanceStartFailed).len(), 0);
    let states = "booted Running, given-up Stopped, inside Running, restarted Running";
    assert_eq!(one.places().replace(" node1", ""), states);
    Ok(())
}

#[test]
fn a_restart_that_would_fail_leaves_the_instance_running() -> Outcome {
    let [one] = cluster()?;
    one.launch("web", config("limits.cpu", "1"))?;
    one.containers.set_fault(Some(Fault::Check("limits.cpu")));
    rejected(one.act("web", "restart"), "would not start again: The host rejects limits.cpu");
    assert_eq!(one.containers.take_calls(), ["start web"]);
    Ok(())
}

/// Ends the container of `web` as a crash does.
fn crash(member: &Member) {
    let id = member.containers.instance("web").unwrap().id;
    member.block_on(member.ctx().runtime().control(id, Control::Kill)).unwrap();
}

#[test]
fn autorestart_repeats_starts_with_one_warning_until_a_client_stops_the_instance() -> Outcome {
    let [one] = cluster()?;
    one.launch("web", config("boot.autorestart", "true"))?;
    crash(&one);
    wait_until_eq(|| one.places(), "web Running node1");
    assert_eq!(warned(&one, Code::InstanceRestarted), [WEB]);

    one.containers.exit("web", Ending::Stop);
    let text = "from inside. It keeps ending, so its start is delayed by 5 seconds";
    wait_until_eq(
        || one.get("/1.0/warnings?recursion=1").unwrap().to_string().contains(text),
        true,
    );
    assert_eq!(warned(&one, Code::InstanceRestarted), [WEB]);

    one.act("web", "stop")?;
    assert_eq!(warned(&one, Code::InstanceRestarted), [""; 0]);
    assert!(status(&one, "web")["outage"].is_null());

    one.act("web", "start")?;
    crash(&one);
    wait_until_eq(|| one.places(), "web Running node1");
    Ok(())
}

#[test]
fn autorestart_respects_a_forced_stop_and_one_that_has_timed_out() -> Outcome {
    let [mut one] = cluster()?;
    for name in ["forced", "web"] {
        one.launch(name, config("boot.autorestart", "true"))?;
    }
    one.put("/1.0/instances/forced/state", json!({"action": "stop", "force": true}))?;

    one.containers.set_fault(Some(Fault::Halt));
    let stop = json!({"action": "stop", "timeout": 1});
    rejected(one.put("/1.0/instances/web/state", stop), "Failed shutting down");
    one.restart();
    crash(&one);

    wait_until_eq(|| warned(&one, Code::InstanceCrashed), [WEB]);
    assert_eq!(one.places(), "forced Stopped node1, web Stopped node1");
    Ok(())
}

#[test]
fn a_forced_deletion_wins_against_a_restart_and_a_stop_that_hangs() -> Outcome {
    let [one] = cluster()?;
    let forced = format!("{WEB}?force=1");
    one.launch("web", config("boot.autorestart", "true"))?;
    crash(&one);
    one.delete(&forced)?;

    one.containers.set_fault(Some(Fault::Halt));
    for is_ephemeral in [false, true] {
        one.launch("web", json!({"ephemeral": is_ephemeral}))?;
        one.begin("PUT", &format!("{WEB}/state"), json!({"action": "stop", "timeout": -1}))?;
        wait_until_eq(|| one.containers.take_calls().contains(&"halt web".to_owned()), true);
        one.delete(&forced)?;
        assert_eq!(one.places(), "");
    }
    assert!(one.containers.instance("web").is_none());
    Ok(())
}
