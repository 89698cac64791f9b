//! The findings of the doctor in the API.

use super::*;
use crate::daemon::StopReason;
use shared_api::paths::CLUSTER_DOCTOR;

#[test]
fn the_doctor_names_lost_members_and_their_instances_without_a_quorum() -> Outcome {
    let [one, mut two, mut three] = cluster()?;
    one.on("node2").init("web", json!({}))?;
    let findings = one.get(CLUSTER_DOCTOR)?.to_string();
    assert!(!findings.contains("respond"), "{findings}");

    two.stop(StopReason::Restart);
    three.stop(StopReason::Restart);
    let findings = one.get(CLUSTER_DOCTOR)?.to_string();
    for text in ["has no majority", "node3 does not respond", "Its instances: web"] {
        assert!(findings.contains(text), "{text} in {findings}");
    }
    Ok(())
}
