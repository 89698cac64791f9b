//! Leases of other lengths than the default: `cluster.failover_time` and suspensions.

use super::failover::{FAILOVER, wait_until_guarded};
use super::protection_status::warned;
use super::replicas::{replicated, status};
use super::*;
use lxd_server::daemon::StopReason;
use replicated_sqlite::leases::Lengths;
use shared_api::health::Code;
use shared_api::paths::{PROTECTION_RESUME as RESUME, PROTECTION_SUSPEND as SUSPEND};

const KEY: &str = "cluster.failover_time";

/// Returns a cluster whose first member guards `web`.
fn protected() -> Outcome<[Member; 3]> {
    member::keep_real_timers();
    let all = cluster()?;
    all[0].on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&all[0], "web");
    Ok(all)
}

/// Returns the whole seconds of the first member's bound.
fn bound(member: &Member) -> u64 {
    let read = member.ctx().db.read_local(|tx| Ok(Lengths::of(tx, 1)?));
    member.block_on(read).unwrap().bound.as_secs()
}

#[test]
fn the_bound_follows_the_key_a_suspension_and_a_shutdown() -> Outcome {
    let [mut one, two, _three] = protected()?;
    for value in ["4", "301", "-5", "4s", "6m"] {
        rejected(two.patch("/1.0", config(KEY, value)), "between 5 and 300");
    }
    for duration in [0, 86_401, u64::MAX] {
        rejected(two.post(SUSPEND, json!({"duration": duration})), "between 1 second and 24 hours");
    }

    two.patch("/1.0", config(KEY, "300"))?;
    wait_until_eq(|| bound(&one), 270);

    let suspension = two.post(SUSPEND, json!({"duration": 3600}))?;
    assert_eq!(suspension["unconfirmed"], json!({}));
    assert!(bound(&one) > 3600);
    assert_eq!(status(&two, "web")["suspended_until"], suspension["until"]);

    two.post(SUSPEND, json!({"duration": 1}))?;
    wait_until_eq(|| bound(&one), 270);
    assert!(status(&two, "web")["suspended_until"].is_null());
    assert_eq!(one.containers.take_calls(), ["start web"]);

    one.stop(StopReason::Shutdown);
    wait_until_eq(|| bound(&two), 10);
    Ok(())
}

#[test]
fn a_resumed_member_stops_its_instances_without_a_quorum() -> Outcome {
    let [one, mut two, mut three] = protected()?;
    two.post(SUSPEND, json!({"duration": 3600}))?;
    two.patch("/1.0", config(KEY, "5"))?;
    assert_eq!(two.post(RESUME, json!({}))?["unconfirmed"], json!({}));
    assert_eq!(bound(&one), 3);

    // Only the guard can end the container.
    one.containers.set_fault(Some(Fault::Halt));
    two.power_off();
    three.power_off();
    wait_until_eq(|| one.containers.instance("web").is_some(), false);
    Ok(())
}

#[test]
fn a_host_that_is_lost_in_a_suspension_needs_a_forced_failover() -> Outcome {
    let [mut one, two, three] = protected()?;
    two.post(SUSPEND, json!({"duration": 3600}))?;
    one.power_off();
    wait_until_eq(
        || two.get("/1.0/cluster/members/node1").is_ok_and(|member| member["status"] != "Online"),
        true,
    );
    wait_until_eq(
        || [&two, &three].iter().any(|member| warned(member, Code::FailoverSuspended).len() == 1),
        true,
    );

    assert!(two.post(RESUME, json!({}))?["unconfirmed"]["node1"].is_string());
    assert!(status(&two, "web")["problems"].to_string().contains("has a long lease"));
    rejected(two.post(FAILOVER, json!({"member": "node1"})), "has a long lease");

    two.post(FAILOVER, json!({"member": "node1", "force": true}))?;
    wait_until_eq(|| two.places(), "web Running node2");
    Ok(())
}
