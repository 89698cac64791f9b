//! The status and the roles of a member after `lxd shutdown`.

use super::*;
use crate::daemon::StopReason;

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
