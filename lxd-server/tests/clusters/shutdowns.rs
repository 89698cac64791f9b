//! The status, the roles and the pools of a member after `lxd shutdown`.

use super::*;
use lxd_resources::pools;
use lxd_server::daemon::StopReason;

#[test]
fn a_member_is_shown_as_shut_down_and_is_no_standby_until_it_returns() -> Outcome {
    let [one, mut two] = cluster()?;
    let shown = || {
        let member = one.get("/1.0/cluster/members/node2").unwrap_or_default();
        json!([member["status"], member["message"], member["database"], member["roles"]])
    };
    let running = json!(["Online", "Fully operational", true, ["database-standby"]]);
    wait_until_eq(shown, running.clone());
    wait_until_eq(|| two.ctx().db.status().quorum, true);

    two.stop(StopReason::Shutdown);
    wait_until_eq(|| one.block_on(one.ctx().tasks.run_once("control-loop")).is_ok(), true);
    wait_until_eq(shown, json!(["Offline", "Shut down", false, []]));

    two.start();
    wait_until_eq(shown, running);
    Ok(())
}

#[test]
fn work_that_outlasts_a_shutdown_cannot_mount_a_pool_again() -> Outcome {
    let [mut one] = cluster()?;
    let ctx = one.ctx().clone();
    let pool = one.block_on(pools::find_on_host(&ctx, "local")).unwrap().unwrap();

    one.stop(StopReason::Shutdown);

    let mounted = tokio::runtime::Runtime::new().unwrap().block_on(pools::mount(&ctx, &pool));
    assert_eq!(mounted.unwrap_err().chain(), "The daemon is stopping");
    Ok(())
}
