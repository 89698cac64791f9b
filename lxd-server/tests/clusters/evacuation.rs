//! The plan of an evacuation, the evacuation itself, and the restoration of a member.

use super::replicas::{holders, replicated};
use super::*;
use lxd_member::db::tables::instances;
use lxd_resources::model::locks::instance_lock;

pub(super) fn change(client: &Client, member: &str, action: &str, mode: &str) -> Outcome {
    let url = format!("/1.0/cluster/members/{member}/state");
    client.post(&url, json!({"action": action, "mode": mode})).map(drop)
}

/// Returns the name, action, target and reason of each step of a plan.
pub(super) fn plan(client: &Client, member: &str, mode: &str) -> Outcome<Vec<String>> {
    let steps = client.get(&format!("/1.0/cluster/members/{member}/evacuation?mode={mode}"))?;
    let describe = |step: &Value| {
        assert_eq!(step["size"].is_u64(), step["action"] != "keep-replica", "{step}");
        let words = ["name", "action", "target", "reason"].map(|key| step[key].as_str().unwrap());
        Vec::from_iter(words.into_iter().filter(|word| !word.is_empty())).join(" ")
    };
    Ok(steps.as_array().unwrap().iter().map(describe).collect())
}

/// Returns the status and the message of a member.
fn shown(client: &Client, member: &str) -> Value {
    let member = client.get(&format!("/1.0/cluster/members/{member}")).unwrap();
    json!([member["status"], member["message"]])
}

#[test]
fn an_ephemeral_instance_survives_an_evacuation_if_it_ends_at_the_time_limit() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({"ephemeral": true}))?;
    two.containers.set_fault(Some(Fault::LateHalt));
    change(&one, "node2", "evacuate", "stop")?;
    change(&one, "node2", "restore", "")?;
    assert_eq!(one.places(), "web Running node2");
    Ok(())
}

#[test]
fn instances_leave_an_evacuated_member_and_return() -> Outcome {
    let [one, mut two, _three] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    one.on("node2").launch("pinned", config("cluster.evacuate", "stop"))?;
    one.on("node2").init("idle", json!({}))?;
    let before = one.places();
    change(&one, "node2", "evacuate", "")?;
    assert_eq!(one.get("/1.0/cluster/members/node2")?["status"], "Evacuated");
    let away = "idle Stopped node1, pinned Stopped node2, web Running node3";
    assert_eq!(one.places(), away);
    rejected(one.on("node2").init("new", json!({})), "Cluster member is evacuated");
    // A reboot of the host starts nothing.
    two.reset();
    assert_eq!(two.places(), away);
    change(&two, "node2", "restore", "")?;
    wait_until_eq(|| one.places(), before);
    assert_eq!(two.key("web", "volatile.evacuate.origin")?, "");
    Ok(())
}

#[test]
fn an_evacuation_moves_one_instance_to_each_member_at_a_time() -> Outcome {
    let [one, two, _three] = cluster()?;
    for name in ["a", "b", "c", "d"] {
        one.on("node2").init(name, json!({}))?;
    }
    let first = two.block_on(two.ctx().db.read(|tx| instances::by_name(tx, "default", "a")));
    let locked = two.block_on(two.ctx().jobs.lock([instance_lock(first.unwrap().unwrap().id)]));
    let operation =
        two.begin("POST", "/1.0/cluster/members/node2/state", json!({"action": "evacuate"}))?;
    let waiting = "a Stopped node2, b Stopped node3, c Stopped node2, d Stopped node2";
    wait_until_eq(|| two.places(), waiting);
    drop(locked);
    two.wait(operation)?;
    assert_eq!(two.places(), "a Stopped node1, b Stopped node3, c Stopped node1, d Stopped node3");
    Ok(())
}

/// The evacuated member is the leader.
#[test]
fn an_evacuation_follows_its_plan_and_reports_instances_that_cannot_move() -> Outcome {
    let [one, two, _three] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let mut stuck = disk("data");
    stuck["config"] = json!({"cluster.evacuate": "migrate"});
    let pinned = config("cluster.evacuate", "stop");
    one.post(LOCAL, json!({"name": "own"}))?;
    for (name, request) in
        [("local", disk("data")), ("pinned", pinned), ("stuck", stuck), ("web", disk("own"))]
    {
        two.on("node1").launch(name, request)?;
    }
    let before = two.places();
    let expected = [
        "local stop Uses the device \"data\" of this member",
        "pinned stop The evacuation mode is \"stop\"",
        "stuck none No suitable cluster member could be found",
        "web migrate node2",
    ];
    assert_eq!(plan(&two, "node1", "")?, expected);
    assert_eq!(plan(&two, "node1", "migrate")?[1], "pinned migrate node2");
    let live = plan(&two, "node1", "live-migrate")?;
    assert!(live[3].starts_with("web none Unable to perform container live migration"), "{live:?}");
    rejected(plan(&two, "node1", "fly"), "Invalid evacuation mode");
    assert_eq!(two.places(), before);

    let text = "Repeat the command to continue. stuck: No suitable cluster member could be found";
    rejected(change(&two, "node1", "evacuate", ""), text);
    let after = "local Stopped node1, pinned Stopped node1, stuck Running node1, web Running node2";
    assert_eq!(two.places(), after);
    assert_eq!(two.get(&format!("{LOCAL}/own"))?["location"], "node2");
    wait_until_eq(|| one.ctx().db.status().leads(), false);
    rejected(change(&two, "node3", "evacuate", ""), "no majority");
    change(&two, "node1", "restore", "")?;
    assert_eq!(two.places(), before);
    assert_eq!(two.get(&format!("{LOCAL}/own"))?["location"], "node1");
    change(&two, "node1", "evacuate", "stop")?;
    assert_eq!(two.places(), before.replace("Running", "Stopped"));
    Ok(())
}

#[test]
fn a_repeated_evacuation_moves_the_instances_that_did_not_start_elsewhere() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    one.containers.set_fault(Some(Fault::Start));
    rejected(change(&one, "node2", "evacuate", ""), "does not start at its new place");
    assert_eq!(one.places(), "web Running node2");
    wait_until_eq(
        || shown(&one, "node2"),
        json!(["Evacuated", "Partly evacuated (running instances: 1)"]),
    );

    one.containers.set_fault(None);
    change(&one, "node2", "evacuate", "")?;
    assert_eq!(shown(&one, "node2"), json!(["Evacuated", "Unavailable due to maintenance"]));
    assert_eq!(one.places(), "web Running node1");
    change(&one, "node2", "restore", "")?;
    assert_eq!(one.places(), "web Running node2");
    Ok(())
}

#[test]
fn the_plan_warns_about_instances_that_would_not_start_elsewhere() -> Outcome {
    let [one, _two] = cluster()?;
    let device =
        json!({"type": "proxy", "listen": "tcp:127.0.0.1:8080", "connect": "tcp:127.0.0.1:80"});
    let proxy = json!({"devices": {"http": device}});
    one.on("node1").launch("other", proxy.clone())?;
    one.on("node2").launch("web", proxy)?;
    one.on("node2").launch("raw", config("raw.lxc", "lxc.signal.halt = SIGTERM"))?;

    let expected = [
        "raw migrate node1 Only a start shows whether \"raw.lxc\" works on another member",
        "web migrate node1 It would not start on \"node1\": \
         Device \"http\" listens on tcp:127.0.0.1:8080, which another instance uses",
    ];
    assert_eq!(plan(&one, "node2", "")?, expected);

    one.act("other", "stop")?;
    assert_eq!(plan(&one, "node2", "")?[1], "web migrate node1");
    Ok(())
}

#[test]
fn the_plan_names_the_replicas_that_stay_on_the_member() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "manual"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);

    let kept =
        |owner| format!("This member keeps a replica, which can start here if \"{owner}\" fails");
    assert_eq!(plan(&one, "node2", "")?, [format!("web keep-replica {}", kept("node1"))]);
    assert_eq!(plan(&one, "node1", "")?, [format!("web migrate node2 {}", kept("node2"))]);

    change(&one, "node1", "evacuate", "")?;
    wait_until_eq(|| holders(&one, "web"), ["node1"]);
    Ok(())
}

#[test]
fn an_evacuation_fails_if_a_stopped_instance_runs_again_at_its_end() -> Outcome {
    let [_one, two] = cluster()?;
    for name in ["a", "b"] {
        two.on("node2").launch(name, json!({}))?;
    }
    let last = two.containers.instance("b").unwrap().id;
    let locked = two.block_on(two.ctx().jobs.lock([instance_lock(last)]));

    let request = json!({"action": "evacuate", "mode": "stop"});
    let operation = two.begin("POST", "/1.0/cluster/members/node2/state", request)?;
    wait_until_eq(|| two.places(), "a Stopped node2, b Running node2");
    two.act("a", "start")?;
    drop(locked);

    let text = "only partly evacuated. Repeat the command to continue. a: It was started";
    rejected(two.wait(operation), text);
    Ok(())
}
